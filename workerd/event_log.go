//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/launch"
)

// fetchEventLog is the launch step that downloads a Spark event log from the log archive, for the History Server
// that is about to start. An event log is a driver's record of its jobs and tasks, with one JSON object on each line.
// The step tries each master once.
func (l *launching) fetchEventLog(ctx context.Context) error {
	if !l.request.Spec.NeedsEventLog {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l.background.Go(func() { l.watchKill(ctx, l.ref, cancel) })
	cause := model.ErrUnavailable
	for _, addr := range l.masters.List() {
		err := l.eventLogFrom(ctx, addr)
		if err == nil {
			return nil
		}
		if !errors.Is(cause, model.ErrNotFound) { // "not found" says more than a master that is down
			cause = err
		}
	}
	// The cause is not wrapped: reconcile.IsWorkerFault would take a timeout for the worker's fault.
	return errors.New("cannot read the event log: " + cause.Error())
}

// eventLogFrom copies the event log from the master at addr into the process's directory.
func (l *launching) eventLogFrom(ctx context.Context, addr string) error {
	conn, err := rpc.Dial(addr, l.masterDial)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	path := filepath.Join(filepath.Dir(l.start.Stdout), launch.EventLogCopy)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	reported := time.Now()
	err = rpc.UserServerClient(conn).ReadEventLog(ctx, l.ref, l.request.Secret, func(c api.LogChunk) error {
		if time.Since(reported) > progressInterval { // extends the launch deadline
			reported = time.Now()
			_ = l.do(ctx, func() {
				l.table.FetchProgress(l.ref, fmt.Sprintf("fetching the event log: %d bytes received", c.Offset))
			})
		}
		return writeEvents(f, c)
	})
	return errors.Join(err, f.Close())
}

// writeEvents writes a chunk of an event log, with a marker line wherever the log archive has lost events. A loss can
// begin or end in the middle of a line, so each marker has a newline on both sides.
func writeEvents(w io.Writer, c api.LogChunk) error {
	lostBeforeChunk := c.Truncated
	lostEndOfLog := c.Unfinished
	var before, after string
	if lostBeforeChunk {
		before = "\n" + launch.EventLogGap + "\n"
	}
	if lostEndOfLog {
		after = "\n" + launch.EventLogUnfinished + "\n"
	}
	_, err := fmt.Fprintf(w, "%s%s%s", before, c.Data, after)
	return err
}
