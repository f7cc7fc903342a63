package gateway

import (
	"fmt"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/wire"
)

// A decommissioned executor drops its blocks if it finds no peer, so a drain's notice waits until a
// replacement has had time to register with the driver.
const (
	peerReadyAfter      = 15 * time.Second
	maxDecommissionWait = 30 * time.Second
	decommissionPoll    = time.Second
)

// preemptionRepeat is the interval between the notices for a preempted executor. A driver drops a
// notice for an executor that has not registered yet.
const preemptionRepeat = 2 * time.Second

// blamelessExit is Spark's ExecutorExitCode.HEARTBEAT_FAILURE, which a driver does not count against
// tasks. See StandaloneSchedulerBackend.executorRemoved.
const blamelessExit = 56

// relay translates the leader's events into the messages that Spark's master sends.
type relay struct {
	c       *conn
	dialect message.Dialect
	// executors holds the unfinished executors that the relay has seen.
	executors map[model.ExecutorID]executor
	// notices holds the decommission notices that are still to be sent.
	notices map[model.ExecutorID]notice
	due     <-chan time.Time // fires when update should be called again

	canPause   bool // see model.Job.CanPause
	instructed instructed
}

// notice tells a driver to stop using an executor. A drain sends it once, and a preemption repeats it
// until the executor exits. For a driver that can pause, it is part of the instructions until then.
type notice struct {
	reason    string
	since     time.Time
	repeat    time.Time // when a preemption's notice is due again
	preempted bool
}

type executor struct {
	state   model.ExecutorState
	started time.Time // zero if it was already RUNNING when the relay first saw it
	// See wire.DriverExecutor.
	paused, idle, overdue bool
}

func newRelay(c *conn, canPause bool) *relay {
	return &relay{
		c:         c,
		dialect:   c.state().dialect,
		executors: map[model.ExecutorID]executor{},
		notices:   map[model.ExecutorID]notice{},
		canPause:  canPause,
	}
}

func (r *relay) executorChanged(e wire.DriverExecutor) {
	if e.Ended() {
		delete(r.executors, e.ID)
		delete(r.notices, e.ID)
		r.c.send(r.dialect.ExecutorUpdated(exitOf(e)))
		return
	}
	known, seen := r.executors[e.ID]
	preempted := e.Cause == model.CausePreempted
	if preempted && !r.notices[e.ID].preempted {
		r.notices[e.ID] = notice{reason: e.Reason, since: time.Now(), preempted: true}
	}
	starting := e.State == model.ExecutorPlaced || e.State == model.ExecutorLaunching
	stoppedOnPurpose := e.Cause == model.CauseKill || preempted
	switch {
	case e.State == known.state:
	case !seen && starting:
		r.c.send(r.dialect.ExecutorAdded(int(e.ID), string(e.Worker), e.Host, e.Cores, e.MemoryMiB))
	case seen && e.State == model.ExecutorRunning:
		known.started = time.Now()
		r.c.send(r.dialect.ExecutorUpdated(message.ExecutorUpdate{ID: int(e.ID), State: message.ExecutorRunning}))
	case e.State == model.ExecutorDecommissioning && !preempted:
		r.notices[e.ID] = notice{reason: "worker is draining", since: time.Now()}
	case e.State == model.ExecutorKilling && stoppedOnPurpose:
		// Do not wait for the exit. The driver blames the running tasks if it has no explanation 5 s
		// after the executor disconnects, and the process may take longer than that.
		r.c.send(r.dialect.ExecutorUpdated(exitOf(e)))
		if !preempted {
			delete(r.notices, e.ID)
		}
	}
	known.state, known.paused, known.idle, known.overdue = e.State, e.Paused, e.Idle, e.Overdue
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
	case e.Cause == model.CauseKill || e.Cause == model.CausePreempted:
		u.State, code = message.ExecutorKilled, blamelessExit
	case e.Reason == "":
		u.Message = fmt.Sprintf("Command exited with code %d", code)
	default:
		detail := strings.TrimPrefix(e.Reason, fmt.Sprintf("exit code %d: ", code))
		u.Message = fmt.Sprintf("Command exited with code %d: %s", code, detail)
	}
	if code >= 0 {
		u.ExitCode = &code
	}
	return u
}

func (r *relay) workerLost(w wire.DriverWorkerLost) {
	r.c.send(r.dialect.WorkerRemoved(string(w.Worker), w.Host, w.Reason))
}

// update tells the driver which executors it should stop using. Call it after each change, and when r.due fires.
func (r *relay) update() {
	if r.canPause {
		r.instruct()
	} else {
		r.decommission()
	}
}

// peerReady reports whether an executor that stays has had time to register with the driver.
func (r *relay) peerReady() bool {
	for _, e := range r.executors {
		if e.state == model.ExecutorRunning && !e.paused && time.Since(e.started) >= peerReadyAfter {
			return true
		}
	}
	return false
}

// decommission sends the notices that are due. They name no host, because the driver would
// forget the shuffle output that a shuffle service or another worker there still serves.
func (r *relay) decommission() {
	if len(r.notices) == 0 {
		return
	}
	peerReady := r.peerReady()
	for id, n := range r.notices {
		awaitsPeer := !n.preempted && !peerReady && time.Since(n.since) < maxDecommissionWait
		if awaitsPeer || time.Now().Before(n.repeat) {
			continue
		}
		r.c.send(r.dialect.ExecutorUpdated(message.ExecutorUpdate{
			ID: int(id), State: message.ExecutorDecommissioned, Message: n.reason,
		}))
		if n.preempted {
			n.repeat = time.Now().Add(preemptionRepeat)
			r.notices[id] = n
		} else {
			delete(r.notices, id)
		}
	}
	r.due = time.After(decommissionPoll)
}
