//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// probeKey is the supervisor's key for the test process. It also names its output files in the data directory.
const probeKey = "start-probe"

// startProbe is the state of the check that the worker can start processes at all. A filter on system calls, a
// security module or an exhausted limit can prevent that while everything else works, and the worker would then
// attract jobs and fail them. So it starts a test process as it would a job's: before it registers, after a start has
// failed for no reason that is particular to the job, and periodically until the fault has ended.
type startProbe struct {
	mu     sync.Mutex // held during a check and its report
	failed atomic.Bool
}

// firstStartCheck runs the check for the first Hello, before the event loop starts.
func (a *agent) firstStartCheck(ctx context.Context) {
	if _, isProcess := a.supervisor.get().(supervisorRunner); !isProcess { // a simulated worker has no host
		return
	}
	a.setHealth(&a.health.start, a.checkStart(ctx))
	a.background.Go(func() {
		for retry.Sleep(a.backgroundCtx, diskCheckInterval) == nil {
			if a.startProbe.failed.Load() {
				a.recheckStart(a.backgroundCtx)
			}
		}
	})
}

// confirmStartFault reports whether a launch has failed with err because no process can be started.
func (a *agent) confirmStartFault(ctx context.Context, err error) bool {
	reason := supervisor.ReasonOf(err)
	suspect := reason == supervisor.ReasonSpawnFailed || reason == supervisor.ReasonOutputFailed
	return suspect && a.recheckStart(ctx)
}

// recheckStart runs the check and updates the offer. It blocks, so the event loop must not call it.
func (a *agent) recheckStart(ctx context.Context) (failed bool) {
	a.startProbe.mu.Lock()
	defer a.startProbe.mu.Unlock()
	fault := a.checkStart(ctx)
	_ = a.do(ctx, func() { a.setHealth(&a.health.start, fault) }) // it fails only if the worker is stopping
	return fault != ""
}

// checkStart starts the test process, and returns the fault for the offer, or "". Losing the supervisor is no fault,
// because replaceSupervisor handles that.
func (a *agent) checkStart(ctx context.Context) (fault string) {
	runner, isProcess := a.supervisor.get().(supervisorRunner)
	if !isProcess {
		return ""
	}
	err := a.runProbe(ctx, runner)
	lost := errors.Is(err, supervisor.ErrDisconnected) || supervisor.ReasonOf(err) == supervisor.ReasonShuttingDown
	if err != nil && !lost && ctx.Err() == nil {
		fault = fmt.Sprintf("cannot start processes: %v; "+
			"check the restrictions and limits of the worker's systemd unit or container", err)
	}
	a.startProbe.failed.Store(fault != "")
	return fault
}

// runProbe starts the supervisor's own binary, which exists even in a container without a shell, and waits for its
// exit. Any exit code will do, because the supervisor may be of a version that does not know shim.ProbeArg.
func (a *agent) runProbe(ctx context.Context, runner Runner) error {
	ctx, cancel := hang.WithTimeout(ctx, supervisorCallTimeout, hang.CPUBusy)
	defer cancel()
	output, err := filepath.Abs(filepath.Join(a.disks.dataDir, probeKey))
	if err != nil {
		return err
	}
	req := supervisor.StartRequest{
		Key: probeKey, Argv: []string{"/proc/self/exe", shim.ProbeArg}, Dir: "/",
		Stdout: output + ".stdout", Stderr: output + ".stderr",
		Env: []string{
			supervisor.EnvWorkerID + "=" + string(a.launcher.Worker),
			supervisor.EnvAppID + "=" + probeKey, supervisor.EnvExecutorID + "=0",
		},
		// No user's job has this account if users are separated, so none can kill the process to disable the worker.
		RunAs: a.launcher.Accounts.Credentials(a.launcher.Accounts.Setup()),
	}
	if req.RunAs != nil {
		req.RunAs.Mounts = shim.Mounts{} // the worker runs jobs without those that the host does not allow
	}
	cleanUp := func() { // what fails here makes the next start fail, which reports it
		_, _ = runner.Kill(ctx, probeKey, 0), runner.Forget(ctx, probeKey)
		_, _ = os.Remove(req.Stdout), os.Remove(req.Stderr)
	}
	cleanUp() // after a check that timed out, or a worker that exited during one
	defer cleanUp()
	if _, err := runner.Start(ctx, req); err != nil {
		return err
	}
	return awaitProbe(ctx, runner)
}

// awaitProbe polls for the exit of the test process, because nothing reads the supervisor's events at the first check.
func awaitProbe(ctx context.Context, runner Runner) error {
	for {
		entries, err := runner.List(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(entries, func(e supervisor.Entry) bool { return e.Key == probeKey && e.Exit != nil })
		if i >= 0 {
			if signal := entries[i].Exit.Signal; signal != 0 {
				return fmt.Errorf("a test process was terminated by signal %d", signal)
			}
			return nil
		}
		if err := retry.Sleep(ctx, supervisorPoll); err != nil {
			return fmt.Errorf("a test process did not exit: %w", err)
		}
	}
}
