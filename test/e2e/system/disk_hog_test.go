//go:build e2e

package system

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// smallWorker is a cluster whose only worker has a work volume of 32 MiB, and runs work as its owner.
type smallWorker struct {
	unprivileged
	disk  e2e.Volume
	token string
}

func newSmallWorker(t *testing.T) smallWorker {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "1")
	c := smallWorker{unprivileged: newUnprivileged(t, "--shared-account=false")}
	c.Workers[0].Proc.Kill9(t)
	c.disk = e2e.MountVolume(t, filepath.Dir(c.work), 32)
	e2e.RunTool(t, "", "chmod", "755", c.disk.Dir)
	c.Restart(t, c.Workers[0])
	c.token = c.CreateToken(t, model.RoleSubmitter, "test-ann")
	return c
}

func (c smallWorker) submit(t *testing.T, script string, flags ...string) model.JobID {
	t.Helper()
	args := append([]string{"submit", "--detach", "--private-dir"}, flags...)
	return c.As(t, c.token, append(args, "--", "sh", "-c", script)...).WantCode(t, 0).App(t)
}

// wantStopped runs each script until it is stopped for the reason that matches. The same user's other job,
// logs and files must survive, and the space must return.
func (c smallWorker) wantStopped(t *testing.T, reasons map[string]string, flags ...string) {
	t.Helper()
	earlier := c.submit(t, "seq 100000; echo >~/old")
	wantFinished(t, c.Cluster, earlier)
	neighbor := c.submit(t, "head -c 2M /dev/zero >data; sleep 600")
	pid := c.AwaitRunning(t, neighbor, 1).Executors[0].PID
	for script, want := range reasons {
		v := c.AwaitEnded(t, c.submit(t, script, flags...), 2*e2e.SettleWithin)
		if v.State != model.JobFailed || !regexp.MustCompile(want).MatchString(v.Reason) {
			t.Errorf("%s: got %s (%s), want FAILED with %q", script, v.State, v.Reason, want)
		}
		wantFinished(t, c.Cluster, c.submit(t, "until [ $(stat -fc %a .) -gt 6000 -a $(stat -fc %d .) -gt 3000 ]; do sleep 0.1; done; cat ~/old"))
	}
	if got := c.AwaitRunning(t, neighbor, 1).Executors; len(got) != 1 || got[0].PID != pid {
		t.Errorf("the neighbor has the executors %+v, want only process %d", got, pid)
	}
	if got := c.Run(t, "logs", string(earlier)).Stdout; !strings.Contains(got, "100000") {
		t.Errorf("the earlier job's log is %q, want it intact", e2e.Clip(got))
	}
}

const heldBytes = `filled the volume of .* held \d\d MiB of 32 MiB`

func TestFullDisk_WriterIsStopped(t *testing.T) {
	newSmallWorker(t).wantStopped(t, map[string]string{"head -c 40M /dev/zero >f; sleep 600": heldBytes}, "--retries", "0")
}

func TestFullDisk_WriterIsStoppedInEveryDirectory(t *testing.T) {
	testtier.Long(t)
	newSmallWorker(t).wantStopped(t, map[string]string{
		"head -c 40M /dev/zero >$TMPDIR/f; sleep 600":                                   heldBytes,
		"head -c 40M /dev/zero >$HEARTH_LOCAL_DIRS/f; sleep 600":                        heldBytes,
		"head -c 40M /dev/zero >~/f; sleep 600":                                         `home directory .* held \d\d MiB`,
		"head -c 40M /dev/zero; sleep 600":                                              heldBytes,
		"(exec >f; rm f; head -c 40M /dev/zero; sleep 600) & wait":                      heldBytes,
		"(setsid sh -c 'exec >f; rm f; head -c 40M /dev/zero; sleep 600' &); sleep 600": heldBytes,
		"seq -f stdout.%g 5000 | xargs touch; sleep 600":                                `held \d{4} inodes of 4096`,
	}, "--retries", "0")
}

func TestFullDisk_ServiceThatExitsIsNotRestartedForever(t *testing.T) {
	testtier.Long(t)
	newSmallWorker(t).wantStopped(t, map[string]string{"head -c 40M /dev/zero >f": "stopped 3 times.*" + heldBytes}, "--service", "--executors", "1")
}

func TestFullDisk_OutsideWriterStopsNoJob(t *testing.T) {
	testtier.Long(t)
	c := newSmallWorker(t)
	app := c.submit(t, "head -c 10M /dev/zero >f; while sleep 0.1; do echo >>f; done")
	pid := c.AwaitRunning(t, app, 1).Executors[0].PID
	c.disk.Fill(t)
	awaitReadyz(t, c.Cluster, c.Workers[0], "MiB must be free")
	c.disk.Free(t)
	awaitReadyz(t, c.Cluster, c.Workers[0], "")
	if got := c.AwaitRunning(t, app, 1).Executors; len(got) != 1 || got[0].PID != pid {
		t.Errorf("got the executors %+v, want only process %d", got, pid)
	}
}
