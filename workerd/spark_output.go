//go:build linux

package workerd

import (
	"context"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// outputSearchTimeout is how long the report of a Spark executor's exit waits if the work volume hangs.
const outputSearchTimeout = 3 * time.Second

// locateDriver prepares for a Spark executor that writes output to a local path, which its driver must then find.
func (l *launching) locateDriver(context.Context) error {
	if l.request.Spec.Kind != model.KindSpark || !l.driverAddr.IsValid() {
		return nil
	}
	driver := l.driverAddr.Addr()
	local := driver.IsLoopback() || driver == l.ownAddr.Addr()
	if local && workdir.ShareDriversTemps(&l.start, l.driverAddr) {
		return nil
	}
	return l.dir.RecordRemoteDriver(l.ref.App, l.user)
}

// exitOfSparkExecutor searches for stranded output before it reports an exit. It must run in the background.
func (a *agent) exitOfSparkExecutor(ctx context.Context, ref model.ExecutorRef, e supervisor.Entry) {
	// Each exit has its own guard, so that the searches for an application's executors run concurrently.
	stranded, _ := hang.Call(hang.NewGuard(outputSearchTimeout), func() string { return a.dir.StrandedOutput(ctx, ref) })
	_ = a.do(context.WithoutCancel(ctx), func() { //nolint:contextcheck // the effects have their own timeouts
		a.table.NoteExit(ref, stranded)
		a.perform(a.table.Exited(ref, e.Proc.PID, *e.Exit))
	})
}
