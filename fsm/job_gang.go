package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// This file implements gang jobs. An attempt places all indexes atomically. The first member that
// fails, is lost or is killed aborts it, and the others are killed. No index waits until all have
// exited, so model.Wanted keeps attempts from overlapping. The retry rules of job_batch.go then apply once,
// to the culprit, and all indexes share the result. Every *model.Job here must be writable.

// startGang records the addresses of an attempt whose last member has just been placed.
func (t *tx) startGang(a *model.Job) {
	hosts := make([]string, 0, a.Spec.Completions)
	t.executors.walk(jobKey(a), func(e *model.Executor) bool {
		w, _ := t.findWorker(e.Worker)
		hosts = append(hosts, hostOf(w.Offer.GRPCAddr))
		return true
	})
	a.Batch.Gang = &model.Gang{
		Attempt: a.Gang().Attempt + 1, First: a.NextExecutor - model.ExecutorID(len(hosts)),
		Hosts: hosts, Port: t.freeGangPort(a),
	}
	t.gangPorts.put(gangPortKey(a), struct{}{})
}

// hostOf returns the host of a "host:port" address. The FSM must not import package net.
func hostOf(addr string) string {
	if i := strings.LastIndexByte(addr, ':'); i >= 0 {
		addr = addr[:i]
	}
	return strings.Trim(addr, "[]")
}

func gangPortKey(a *model.Job) []byte {
	return append(numKey(uint64(a.Gang().Port)), jobKey(a)...)
}

// freeGangPort returns a port that no gang with executors has, unless all are taken. It skips a's
// previous port, which a lost member may still use. The start of the search depends on the time, so
// that ports are not reused soon.
func (t *tx) freeGangPort(a *model.Job) (port int) {
	const stride = 6181 // coprime with GangPorts; spreads out the gangs of one command
	start := uint64(t.wall) + a.Number*stride
	for i, taken := uint64(0), true; taken && i < model.GangPorts; i++ {
		port = model.GangPortFirst + int((start+i)%model.GangPorts)
		taken = port == a.Gang().Port
		t.gangPorts.walkPrefix(numKey(uint64(port)), func(string, struct{}) bool { taken = true; return false })
	}
	return port
}

// abortGang notes that e will not complete its attempt. restartGangs acts on it.
func (t *tx) abortGang(a *model.Job, e *model.Executor) {
	// Members often fail on a broken connection before the leader knows that their peer's worker is lost.
	if g := a.Gang(); !g.Aborted || e.Cause == model.CauseInfra {
		g.Aborted, g.Culprit = true, e.ID
	}
	t.abortedGangs = append(t.abortedGangs, a.ID)
}

// restartGangs advances the aborted attempts that a command has touched. It runs after the command,
// whose loops over processes do not expect one exit to change other processes.
func (t *tx) restartGangs() {
	for _, id := range t.abortedGangs {
		switch a, ok := t.findApp(id); {
		case !ok || a.State.Terminal() || !a.Gang().Aborted:
		case a.Live[model.ProfileDefault] > 0:
			reason := fmt.Sprintf("stopped with rank %d of its gang", a.Gang().Rank(a.Gang().Culprit))
			for _, e := range t.executors.collect(jobKey(a)) {
				t.killProcess(e.Ref(), reason)
			}
		case a.Stopping == 0 || t.failsWhileStuck(a):
			t.restartGang(t.editJob(a))
		}
	}
	t.abortedGangs = nil
}

// failsWhileStuck reports whether an aborted attempt has only STUCK members and no retry left. They may
// never exit, and only a restart has to wait for them.
func (t *tx) failsWhileStuck(a *model.Job) (stuck bool) {
	t.executors.walk(jobKey(a), func(e *model.Executor) bool {
		stuck = e.State == model.ExecutorStuck
		return stuck
	})
	if !stuck || exitedCulprit(a) == nil {
		return false
	}
	trial := cloneJob(a)
	t.retryIndex(trial, exitedCulprit(a), true)
	return trial.Batch.Failed > 0
}

// restartGang queues all indexes again, including those that have succeeded, or fails the job.
func (t *tx) restartGang(a *model.Job) {
	j, e := a.Batch, exitedCulprit(a)
	// The attempt counts as one index, which either fails or ends up in j.Waiting or j.Delayed.
	j.Gang.Aborted, a.Completed = false, 0
	t.retryIndex(a, e, true) // other members may have run, even if the culprit has not
	if j.Failed > 0 {
		_, reason := t.indexFailure(a, e)
		reason = fmt.Sprintf("the gang failed; rank %d (executor %d): %s", e.Batch.Index, e.ID, reason)
		t.endJob(a, failed(a.ExitCode, reason))
		return
	}
	ranks := &j.Waiting
	if len(j.Delayed) > 0 {
		ranks = &j.Delayed
	}
	*ranks = slices.Repeat(*ranks, a.Spec.Completions)
	for rank := range *ranks {
		(*ranks)[rank].Index = rank
	}
	t.steer(a)
}

// exitedCulprit returns the culprit's record, which trimFinished retains, or nil if it has not exited.
func exitedCulprit(a *model.Job) *model.Executor {
	for _, e := range a.Finished {
		if e.ID == a.Gang().Culprit {
			return e
		}
	}
	return nil
}

// checkGangJob verifies that an active gang job waits, runs or stops as a whole, one attempt at a time.
func (c *checker) checkGangJob(a *model.Job) {
	g, size, live := a.Gang(), a.Spec.Completions, a.Live[model.ProfileDefault]
	hasCulprit := exitedCulprit(a) != nil
	c.s.executors.walk(jobKey(a), func(e *model.Executor) bool {
		hasCulprit = hasCulprit || e.ID == g.Culprit
		if len(g.Hosts) != size || e.Batch == nil || e.Batch.Index != g.Rank(e.ID) {
			c.bad("executor %s: is not a rank of its gang's latest attempt", e.Ref())
		}
		return true
	})
	waits := !g.Aborted && a.Stopping == 0 && live+a.Completed == 0
	runs := !g.Aborted && a.Stopping == 0 && live+a.Completed == size
	noneLeft := live == 0 && len(a.Batch.Waiting) == 0
	stops := g.Aborted && a.Stopping > 0 && noneLeft && hasCulprit
	if !waits && !runs && !stops {
		c.bad("application %s: gang of %d has %d live, %d stopping and %d completed members with aborted=%t",
			a.ID, size, live, a.Stopping, a.Completed, g.Aborted)
	}
}
