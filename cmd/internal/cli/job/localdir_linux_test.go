package job

import "testing"

func TestIsExported_MatchesWholeNames(t *testing.T) {
	const table = "/home\t10.0.0.0/24(rw)\n/srv/our\\040data\t*(ro)\n"
	for dir, want := range map[string]bool{"/home": true, "/home/ann": true, "/srv/our data/x": true, "/home2": false, "/srv": false} {
		if got := isExported(dir, table); got != want {
			t.Errorf("%s: got %t, want %t", dir, got, want)
		}
	}
}
