//go:build linux

package workerd

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/workdir"
)

// Opening a FIFO blocks like a call to a hung volume.
func TestAgent_DoesNotWaitForHungWorkDir(t *testing.T) {
	testtier.Real(t)
	dir, err := workdir.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	fifo := filepath.Join(dir.Path(), string(app1), ".hearth-last-failure.new")
	if err := errors.Join(os.Mkdir(filepath.Dir(fifo), 0o700), syscall.Mkfifo(fifo, 0o600)); err != nil {
		t.Fatal(err)
	}
	a := &agent{log: discardLogger(), dir: dir, dirGuard: hang.NewGuard(time.Millisecond)}
	a.recordFailure(ref(0))
	tail := guardedReader(a.dirGuard, func(model.ExecutorRef) string { return "last line" })
	if got := tail(ref(0)); got != "" {
		t.Errorf("while the volume hangs: got %q, want no read", got)
	}
	if _, err := os.ReadFile(fifo); err != nil {
		t.Fatal(err)
	}
	eventually(t, "logs are read again", func() bool { return tail(ref(0)) != "" })
}
