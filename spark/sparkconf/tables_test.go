package sparkconf

import "testing"

func TestCheckTablesDir_AcceptsOnlyAPlainAbsolutePath(t *testing.T) {
	for dir, want := range map[string]bool{"": true, "/shared/my tables": true, "tables": false, "~/t": false, "s3a://b": false, "/a;b": false} {
		if err := CheckTablesDir(map[string]string{TablesDir: dir}); (err == nil) != want {
			t.Errorf("%q: got %v, want valid=%t", dir, err, want)
		}
	}
}
