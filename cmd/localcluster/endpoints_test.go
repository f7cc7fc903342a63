package localcluster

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
	if _, err := ReadEndpoints(dir, ReadyFile, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("nothing written: got error %v, want fs.ErrNotExist", err)
	}
	want := Endpoints{ID: "master-1", PID: os.Getpid(), GRPC: "127.0.0.1:1", Raft: "127.0.0.1:2", Serf: "127.0.0.1:3", HTTP: "127.0.0.1:4"}
	for _, name := range []string{ListeningFile, ReadyFile} {
		if err := WriteEndpoints(dir, name, want); err != nil {
			t.Fatal(err)
		}
	}
	got, err := ReadEndpoints(dir, ReadyFile, os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if _, err := ReadEndpoints(dir, ReadyFile, os.Getpid()+1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("another process: got error %v, want fs.ErrNotExist", err)
	}
	RemoveEndpoints(dir)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("after removal %v is left (error %v)", left, err)
	}

	foreign := want
	foreign.PID++
	if err := WriteEndpoints(dir, ReadyFile, foreign); err != nil {
		t.Fatal(err)
	}
	RemoveEndpoints(dir)
	if _, err := ReadEndpoints(dir, ReadyFile, foreign.PID); err != nil {
		t.Errorf("the file of another process was removed: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, ReadyFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadEndpoints(dir, ReadyFile, 1); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("corrupt file: got error %v, want a parse error", err)
	}
}
