package operator

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func TestSnapshotSave_ReplacesOnlyRegularFiles(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(
		os.WriteFile(path("file"), nil, 0o600),
		os.Mkdir(path("directory"), 0o700),
		syscall.Mkfifo(path("fifo"), 0o600),
		os.Symlink(path("file"), path("symlink")), // like /dev/stdout, redirected to a file
	); err != nil {
		t.Fatal(err)
	}
	for name, wantRejected := range map[string]bool{"new": false, "file": false, "directory": true, "fifo": true, "symlink": true} {
		cmd := newSnapshotSave(cmdutil.Streams{Out: io.Discard, Err: io.Discard})
		cmd.RunE = func(*cobra.Command, []string) error { return nil } // there is no cluster
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{path(name)})
		err := cmd.Execute()
		if rejected := err != nil; rejected != wantRejected || rejected && !strings.Contains(err.Error(), "is not a regular file") {
			t.Errorf("save to %s: got error %v, want rejected = %t", name, err, wantRejected)
		}
	}
}
