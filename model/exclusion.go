package model

import (
	"fmt"
	"slices"
)

// MaxWorkerExclusions bounds the exclusions of single users from one worker.
const MaxWorkerExclusions = 64

// WorkerExclusion keeps one user's work, or all work, off a worker on which it has failed. The leader
// decides it; see docs/internals/adr/0032-unhealthy-workers.md. Unless the worker is SetAside, work that no other
// worker could run ignores it.
type WorkerExclusion struct {
	ExclusionScope
	// Confirmed is set once the leader has evidence that the worker is to blame, and not the users' work.
	Confirmed bool
	// OnTrial admits one process. The leader sets it at UntilTick, and renews the exclusion when it places one.
	OnTrial bool
	Trials  int // placed so far
	// Failures, Users and Latest are the evidence. Any viewer can read it, so it has no failure reason.
	Failures  int
	Users     int
	Latest    JobID
	SinceTick int64 // placement of the first process that failed
	UntilTick int64 // 0 while the leader awaits the outcome of the work that is already there
}

// ExclusionScope says whose work is excluded.
type ExclusionScope struct {
	AllUsers bool
	User     string // as in Tenant; empty with AllUsers
}

// Bars reports whether the exclusion currently applies to a user.
func (x WorkerExclusion) Bars(user string) bool {
	covered := x.AllUsers || x.User == user
	return covered && !x.OnTrial
}

// String describes the exclusion and its evidence.
func (x WorkerExclusion) String() string {
	state, whose, elsewhere := "avoided", "user "+x.User, ""
	if x.AllUsers {
		whose = fmt.Sprintf("%d users", x.Users)
	}
	if x.Confirmed {
		elsewhere = ", whose work succeeds elsewhere"
	}
	if x.OnTrial {
		state = "on trial"
	} else if x.AllUsers && x.Confirmed {
		state = "set aside"
	}
	return fmt.Sprintf("%s after quick failures of %s%s (%d in a row, latest %s)",
		state, whose, elsewhere, x.Failures, x.Latest)
}

// Exclusion looks up the worker's exclusion with the given scope.
func (w *Worker) Exclusion(scope ExclusionScope) (WorkerExclusion, bool) {
	for _, x := range w.Exclusions {
		if x.ExclusionScope == scope {
			return x, true
		}
	}
	return WorkerExclusion{}, false
}

// SetAside reports whether the worker gets no placements, because several users' work fails only there.
func (w *Worker) SetAside() bool {
	x, _ := w.Exclusion(ExclusionScope{AllUsers: true})
	return x.Confirmed && !x.OnTrial
}

// Unhealthy reports whether the worker needs an operator. One user's failures count only from the second
// trial, because a few attempts at a mistyped command look the same.
func (w *Worker) Unhealthy() bool {
	users := 0
	for _, x := range w.Exclusions {
		if x.Confirmed {
			users++
		}
	}
	if w.Offer.Fault != "" || w.Offer.Withdrawn != "" || users > 1 {
		return true
	}
	return slices.ContainsFunc(w.Exclusions, func(x WorkerExclusion) bool {
		if x.Trials > 1 { // after failed trials, either piece of evidence suffices
			return x.AllUsers || x.Confirmed
		}
		return x.AllUsers && x.Confirmed
	})
}

// Health describes the worker's most serious problem, or returns "".
func (w *Worker) Health() string {
	switch x, ok := w.Exclusion(ExclusionScope{AllUsers: true}); {
	case w.Offer.Fault != "":
		return "no placements: " + w.Offer.Fault
	case ok:
		return x.String()
	case w.Offer.Withdrawn != "":
		return "not offering " + w.Offer.Withdrawn
	case len(w.Exclusions) > 1:
		return fmt.Sprintf("%s; %d users are affected", w.Exclusions[0], len(w.Exclusions))
	case len(w.Exclusions) == 1:
		return w.Exclusions[0].String()
	}
	return ""
}
