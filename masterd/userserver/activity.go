package userserver

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/spark/connect"
)

const (
	// activityLifetime is how long a report counts. A server without one counts as busy.
	activityLifetime = 5 * time.Second
	// A request that needs a new report checks for it every reportPoll, for a little more than one heartbeat.
	reportPoll    = 50 * time.Millisecond
	reportTimeout = 1500 * time.Millisecond
)

// activityTracker remembers how long each server has been idle, and which processes this master has asked to
// yield. The zero value is ready for concurrent use.
type activityTracker struct {
	mu       sync.Mutex
	reports  map[model.JobID]activityReport
	asked    map[model.ExecutorRef]time.Time // when each process was first asked to yield
	requests map[model.JobID]connect.Yield   // for the next heartbeats
}

type activityReport struct {
	connect.Activity
	at time.Time
}

// report records what a server has just said about its use.
func (a *activityTracker) report(id model.JobID, activity connect.Activity) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.reports == nil {
		a.reports = map[model.JobID]activityReport{}
	}
	a.reports[id] = activityReport{Activity: activity, at: time.Now()}
}

// of returns a server's latest report. Without one it returns the zero value, which means busy.
func (a *activityTracker) of(id model.JobID) connect.Activity {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reports[id].Activity
}

// since returns a server's latest report, and whether it has arrived after t.
func (a *activityTracker) since(id model.JobID, t time.Time) (connect.Activity, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reports[id].Activity, a.reports[id].at.After(t)
}

// nextRound drops what has expired, and takes the requests to yield for one round of heartbeats.
func (a *activityTracker) nextRound() map[model.JobID]connect.Yield {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.reports, func(_ model.JobID, r activityReport) bool {
		return time.Since(r.at) > activityLifetime
	})
	maps.DeleteFunc(a.asked, func(_ model.ExecutorRef, at time.Time) bool {
		return time.Since(at) > yieldRetry
	})
	requests := a.requests
	a.requests = nil
	return requests
}

// ask makes the next heartbeat ask a server to give up p, which is the server itself or one of its executors.
// A server with sessions only agrees if it has been idle for minIdle.
func (a *activityTracker) ask(p preempt.Idle, reason string, minIdle time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.asked == nil {
		a.asked = map[model.ExecutorRef]time.Time{}
	}
	if a.requests == nil {
		a.requests = map[model.JobID]connect.Yield{}
	}
	a.asked[p.Process] = cmp.Or(a.asked[p.Process], time.Now())
	request := connect.Yield{Reason: reason, After: minIdle}
	if !model.IsDriver(p.Process.Job) {
		request.Executors = slices.Concat(a.requests[p.Driver].Executors, []model.ExecutorID{p.Process.Executor})
	}
	a.requests[p.Driver] = request
}

// sinceAsked returns how long ago a process was first asked to yield, or false if it was not. idle is the
// time since its server was last used. A request from before that use is forgotten.
func (a *activityTracker) sinceAsked(process model.ExecutorRef, idle time.Duration) (time.Duration, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.asked[process]) > idle {
		delete(a.asked, process)
	}
	at, ok := a.asked[process]
	return time.Since(at), ok
}
