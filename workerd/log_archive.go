//go:build linux

package workerd

import (
	"context"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/logship"
)

// newShipper returns the component that sends the executors' output to the log archive.
func (a *agent) newShipper() *logship.Shipper {
	return logship.New(logship.Deps{
		Worker: a.id.ID, Dir: a.dir, Masters: a.masters.List, Dial: a.masterDial, Log: a.log.Named("archive"),
		// An empty call wakes the event loop, which then tells the leader whether output is pending.
		Changed: func(ctx context.Context) { _ = a.do(ctx, func() {}) },
		Running: func(ctx context.Context) (map[model.ExecutorRef]bool, error) {
			running := map[model.ExecutorRef]bool{}
			return running, a.do(ctx, func() {
				for _, r := range a.table.Inventory() {
					running[r.Ref] = !r.State.Terminal()
				}
			})
		},
	})
}

// archiveOutput is the launch step that makes the shipper send the process's output to the log archive.
func (l *launching) archiveOutput(context.Context) error {
	if !l.skipArchive {
		l.shipper.Track(l.ref, l.request.LogTicket)
	}
	return nil
}
