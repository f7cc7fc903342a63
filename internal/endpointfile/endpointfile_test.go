package endpointfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestEndpoints_CheckPID(t *testing.T) {
	dir := t.TempDir()
	if _, err := Read(dir, Ready, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("nothing written: got error %v, want fs.ErrNotExist", err)
	}
	want := Endpoints{ID: "master-1", PID: os.Getpid(), GRPC: "127.0.0.1:1", Raft: "127.0.0.1:2", Serf: "127.0.0.1:3", HTTP: "127.0.0.1:4"}
	for _, name := range []string{Listening, Ready} {
		if err := Write(dir, name, want); err != nil {
			t.Fatal(err)
		}
	}
	got, err := Read(dir, Ready, os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if _, err := Read(dir, Ready, os.Getpid()+1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("another process: got error %v, want fs.ErrNotExist", err)
	}
	Remove(dir)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("after removal %v is left (error %v)", left, err)
	}

	foreign := want
	foreign.PID++
	if err := Write(dir, Ready, foreign); err != nil {
		t.Fatal(err)
	}
	Remove(dir)
	if _, err := Read(dir, Ready, foreign.PID); err != nil {
		t.Errorf("the file of another process was removed: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, Ready), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(dir, Ready, 1); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("corrupt file: got error %v, want a parse error", err)
	}
}
