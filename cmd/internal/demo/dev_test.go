package demo

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/cmd/localcluster"
)

func writeExecutable(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)); err != nil {
		t.Fatal(err)
	}
}

func TestPrepareDev_CleansOnlyIfNoMasterHasData(t *testing.T) {
	for file, wantKept := range map[string]bool{"master-2/raft.db": true, "master-1.log": false} {
		c := Config{Dir: t.TempDir(), Masters: 3}
		for _, master := range []string{"master-1", "master-2", "master-3"} {
			writeExecutable(t, filepath.Join(localcluster.TLSDir(c.Dir, master), "ca.pem"), "")
		}
		path := filepath.Join(c.Dir, file)
		writeExecutable(t, path, "")
		if err := c.prepareDev(t.Context(), false); err != nil || exists(path) != wantKept {
			t.Errorf("%s: got %v, kept: %t", file, err, exists(path))
		}
	}
}
