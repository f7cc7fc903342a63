package cluster

import "testing"

func TestIsSystemUID_KnowsTheFirstUserOfAMac(t *testing.T) {
	for _, c := range []struct {
		goos string
		uid  int
		want bool
	}{{"darwin", 0, true}, {"darwin", 501, false}, {"linux", 501, true}, {"linux", 1000, false}} {
		if got := isSystemUID(c.goos, c.uid); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
