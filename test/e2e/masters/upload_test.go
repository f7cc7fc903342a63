//go:build e2e

package masters

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	uploadBytes = 500_000_000
	maxPeakKiB  = 150 << 10
)

func TestUpload_SurvivesTheReceivingMaster(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 2})
	path, digest := randomFile(t, uploadBytes)
	submit := c.Start(t, "submit", "--deploy-mode", "cluster", "--supervise", "--memory", "256m", "--file", path,
		"--", "sh", "-c", "sha256sum app.jar; exec sleep 600")
	// The client's ru_maxrss would start at this process's own peak, which it inherits through vfork.
	var clientKiB int64
	e2e.Eventually(t, e2e.CommandTimeout, "the client exits", func() string {
		if kib := peakKiB(submit.Cmd.Process.Pid); kib > 0 {
			clientKiB = kib
			return "it is running"
		}
		return ""
	})
	checkPeak(t, "the client", clientKiB)
	r := submit.Wait(t).WantCode(t, 0).WantStderr(t, "hearth: uploading "+filepath.Base(path))
	t.Logf("submitted in %s", r.Took)
	id := strings.TrimSpace(r.Stdout)
	first := c.AwaitAttempt(t, id, 1)
	again := c.Run(t, "submit", "--detach", "--require", "never=placed", "--file", path, "--", "true").WantCode(t, 0)
	if strings.Contains(again.Stderr, "uploading") {
		t.Errorf("an unchanged file was sent again: %s", again.Stderr)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes() {
		if c.LogLines(t, n, "received upload") > 0 || model.WorkerID(n.ID) == first.Worker {
			checkPeak(t, n.Name+" (killed)", peakKiB(n.Proc.PID))
			n.Proc.Kill9(t)
		}
	}
	living := e2e.Living(c.Nodes())
	if len(living) != 3 {
		t.Fatalf("%d daemons are left, want 2 masters and 1 worker", len(living))
	}
	if second := c.AwaitAttempt(t, id, 2); second.Worker == first.Worker {
		t.Errorf("the second attempt is on %s, which was killed", second.Worker)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the file's checksum", func() string {
		if out := c.Run(t, "logs", "--stdout", id).Stdout; !strings.Contains(out, digest) {
			return "got " + out
		}
		return ""
	})
	for _, n := range living {
		checkPeak(t, n.Name, peakKiB(n.Proc.PID))
	}
	c.Run(t, "kill", id).WantCode(t, 0)
	c.KillAll(t)
}

func randomFile(t *testing.T, size int64) (path, digest string) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "app.jar"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.CopyN(io.MultiWriter(f, sum), rand.NewChaCha8([32]byte{}), size); err != nil {
		t.Fatal(err)
	}
	return f.Name(), fmt.Sprintf("%x", sum.Sum(nil))
}

// peakKiB returns the highest resident set size that a process has had, or 0 once it has exited.
func peakKiB(pid int) (kib int64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(rest, &kib)
	return kib
}

func checkPeak(t *testing.T, who string, kib int64) {
	t.Helper()
	t.Logf("peak RSS of %s: %d MiB", who, kib>>10)
	if kib == 0 || kib<<10 >= uploadBytes {
		t.Errorf("peak RSS of %s: got %d MiB, want more than 0 and less than the whole file", who, kib>>10)
	}
	if kib > maxPeakKiB {
		testtier.Timed(t).Errorf("peak RSS of %s: got %d MiB, want at most %d", who, kib>>10, maxPeakKiB>>10)
	}
}
