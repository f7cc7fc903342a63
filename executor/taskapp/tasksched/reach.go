package tasksched

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// ErrUnreachable means that the scheduler stopped because workers cannot connect to the driver.
var ErrUnreachable = errors.New("no worker has reached the driver")

// reachability tracks the workers that could not dial the driver. The loop owns it.
type reachability struct {
	connected bool // an executor has connected
	failed    []model.WorkerID
	since     time.Time // of the first failure
	cause     string    // of the first failure
}

// record notes a terminated executor if its worker could not dial the driver.
func (r *reachability) record(e wire.DriverExecutor) {
	if e.ReasonCode != model.ReasonDriverUnreachable {
		return
	}
	if len(r.failed) == 0 {
		reason := strings.TrimPrefix(e.Reason, "could not be started: ")
		r.since = time.Now()
		r.cause = fmt.Sprintf("worker %s (%s) %s", e.Worker, e.Host, reason)
	}
	r.failed = union(r.failed, e.Worker)
}

// checkReachable returns an error if workers have failed to dial the driver for unreachableAfter
// and no executor has ever connected. It waits for executors that are starting on other workers.
func (l *loop) checkReachable() error {
	r := &l.reach
	if r.connected || l.finishing || len(r.failed) == 0 || time.Since(r.since) < unreachableAfter {
		return nil
	}
	for _, ex := range l.executors {
		if !slices.Contains(r.failed, ex.info.Worker) {
			return nil
		}
	}
	return fmt.Errorf("%w (tried %d): %s", ErrUnreachable, len(r.failed), r.cause)
}
