//go:build linux

package workerd

import (
	"context"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/localoutput"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// outputSearchTimeout is how long the report of a Spark executor's exit waits if the work volume hangs.
const outputSearchTimeout = 3 * time.Second

// locateDriver is the launch step for the case that a Spark executor writes output to a local path such as /tmp, where
// its driver must find it to commit it. If the driver runs on this host, the executor gets the driver's /tmp.
// Otherwise the step records that the driver is remote, so that the worker can warn of output that is stranded here.
func (l *launching) locateDriver(context.Context) error {
	if l.request.Spec.Kind != model.KindSpark || !l.driverAddr.IsValid() {
		return nil
	}
	driver := l.driverAddr.Addr()
	local := driver.IsLoopback() || driver == l.ownAddr.Addr()
	if local && localoutput.ShareDriversTemps(&l.start, l.driverAddr) {
		return nil
	}
	return l.localOutput.RecordRemoteDriver(l.ref.Job, l.user)
}

// exitOfSparkExecutor reports the exit of a Spark executor. It first searches for output that the executor wrote to
// a local path and its driver never saw, and names that in the exit reason. It must run in the background.
func (a *agent) exitOfSparkExecutor(ctx context.Context, ref model.ExecutorRef, e supervisor.Entry) {
	// Each exit has its own guard, so that the searches for an application's executors run concurrently.
	guard := hang.NewGuard(outputSearchTimeout)
	stranded, _ := hang.Call(guard, func() string { return a.localOutput.StrandedOutput(ctx, ref) })
	_ = a.do(context.WithoutCancel(ctx), func() { //nolint:contextcheck // the effects have their own timeouts
		a.table.NoteExit(ref, stranded)
		a.perform(a.table.Exited(ref, e.Proc.PID, *e.Exit))
	})
}
