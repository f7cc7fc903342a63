package gateway

import (
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/wire"
)

// A decommissioned executor drops its blocks if it finds no peer, so the notice waits until a
// replacement has had time to register with the driver.
const (
	peerReadyAfter      = 15 * time.Second
	maxDecommissionWait = 30 * time.Second
	decommissionPoll    = time.Second
)

// blamelessExit is Spark's ExecutorExitCode.HEARTBEAT_FAILURE, which a driver does not count against
// tasks. See StandaloneSchedulerBackend.executorRemoved.
const blamelessExit = 56

// relay translates the leader's events into the messages that Spark's master sends.
type relay struct {
	c       *conn
	dialect message.Dialect
	// executors holds the unfinished executors that the relay has seen.
	executors map[model.ExecutorID]executor
	// held maps the executors whose decommission notice is pending to the time of the drain.
	held map[model.ExecutorID]time.Time
	due  <-chan time.Time // fires when decommission should be called again
}

type executor struct {
	state   model.ExecutorState
	started time.Time // zero if it was already RUNNING when the relay first saw it
}

func newRelay(c *conn) *relay {
	return &relay{c: c, dialect: c.state().dialect, executors: map[model.ExecutorID]executor{}, held: map[model.ExecutorID]time.Time{}}
}

func (r *relay) executorChanged(e wire.DriverExecutor) {
	if e.Ended() {
		delete(r.executors, e.ID)
		delete(r.held, e.ID)
		r.c.send(r.dialect.ExecutorUpdated(exitOf(e)))
		return
	}
	known, seen := r.executors[e.ID]
	switch {
	case e.State == known.state:
	case !seen && (e.State == model.ExecutorPlaced || e.State == model.ExecutorLaunching):
		r.c.send(r.dialect.ExecutorAdded(int(e.ID), string(e.Worker), e.Host, e.Cores, e.MemoryMiB))
	case seen && e.State == model.ExecutorRunning:
		known.started = time.Now()
		r.c.send(r.dialect.ExecutorUpdated(message.ExecutorUpdate{ID: int(e.ID), State: message.ExecutorRunning}))
	case e.State == model.ExecutorDecommissioning:
		r.held[e.ID] = time.Now()
	case e.State == model.ExecutorKilling && e.Cause == model.CauseKill:
		// Do not wait for the exit. The driver blames the running tasks if it has no explanation 5 s
		// after the executor disconnects, and the process may take longer than that.
		delete(r.held, e.ID)
		r.c.send(r.dialect.ExecutorUpdated(exitOf(e)))
	}
	known.state = e.State
	r.executors[e.ID] = known
}

// exitOf describes an executor that has terminated or is being killed. The driver counts its running
// tasks as failed unless the update has blamelessExit, or a worker host and no exit code. The latter
// also makes it forget all shuffle output on that host, even with a shuffle service.
func exitOf(e wire.DriverExecutor) message.ExecutorUpdate {
	u := message.ExecutorUpdate{ID: int(e.ID), State: message.ExecutorExited, Message: e.Reason}
	code := e.ExitCode
	if e.Signal > 0 {
		code = 128 + e.Signal
	}
	switch {
	case e.Cause == model.CauseInfra && e.Host != "":
		u.State, u.WorkerHost, code = message.ExecutorLost, e.Host, -1
	case e.Cause == model.CauseInfra:
		u.State, code = message.ExecutorLost, blamelessExit
	case e.Cause == model.CauseStart:
		u.State, code = message.ExecutorFailed, -1
	case e.Cause == model.CauseKill:
		u.State, code = message.ExecutorKilled, blamelessExit
	case e.Reason == "":
		u.Message = fmt.Sprintf("Command exited with code %d", code)
	default:
		u.Message = fmt.Sprintf("Command exited with code %d: %s", code, e.Reason)
	}
	if code >= 0 {
		u.ExitCode = &code
	}
	return u
}

func (r *relay) workerLost(w wire.DriverWorkerLost) {
	r.c.send(r.dialect.WorkerRemoved(string(w.Worker), w.Host, w.Reason))
}

// decommission sends the held notices that are due. They name no host, because the driver would
// forget the shuffle output that a shuffle service or another worker there still serves.
func (r *relay) decommission() {
	if len(r.held) == 0 {
		return
	}
	peerReady := false
	for _, e := range r.executors {
		peerReady = peerReady || e.state == model.ExecutorRunning && time.Since(e.started) >= peerReadyAfter
	}
	for id, since := range r.held {
		if peerReady || time.Since(since) >= maxDecommissionWait {
			delete(r.held, id)
			r.c.send(r.dialect.ExecutorUpdated(message.ExecutorUpdate{
				ID: int(id), State: message.ExecutorDecommissioned, Message: "worker is draining",
			}))
		}
	}
	r.due = time.After(decommissionPoll)
}
