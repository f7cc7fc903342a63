package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// Bounds on the quarantine period, which doubles after each panic.
	quarantineFirst = time.Minute
	quarantineMax   = 10 * time.Minute
	// maxQuarantined limits quarantined applications. If more panic, the fault is not specific to
	// them.
	maxQuarantined = 100
)

// quarantine holds the applications whose processing panicked in this term. They get no placements,
// so one application that triggers a bug cannot take down each leader in turn. Only the reason is
// replicated, for display.
type quarantine struct {
	loopEnv
	hooks   Hooks
	changed watch.Notifier

	mu   sync.Mutex
	apps map[model.JobID]*quarantined
}

type quarantined struct {
	reason  string
	until   time.Time
	backoff *retry.Backoff
}

func newQuarantine(env loopEnv, hooks Hooks) *quarantine {
	return &quarantine{
		loopEnv: env,
		hooks:   hooks,
		changed: watch.NewNotifier(),
		apps:    make(map[model.JobID]*quarantined),
	}
}

// add quarantines an application. It returns false if the quarantine is full.
func (q *quarantine) add(id model.JobID, reason string, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.apps[id]
	switch {
	case e == nil && len(q.apps) >= maxQuarantined:
		return false
	case e == nil:
		e = &quarantined{backoff: retry.New(quarantineFirst, quarantineMax)}
		q.apps[id] = e
	case now.Before(e.until):
		return true
	}
	e.reason = reason
	e.until = now.Add(e.backoff.Next())
	q.changed.Notify()
	return true
}

// holds reports whether an application is quarantined.
func (q *quarantine) holds(id model.JobID, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.apps[id]
	return e != nil && now.Before(e.until)
}

// any reports whether any application is quarantined or was just released.
func (q *quarantine) any() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.apps) > 0
}

// notes returns the reason for each application and drops those that were retried successfully.
func (q *quarantine) notes(now time.Time) map[model.JobID]string {
	q.mu.Lock()
	defer q.mu.Unlock()
	out := make(map[model.JobID]string, len(q.apps))
	for id, e := range q.apps {
		if now.Sub(e.until) > 2*watch.Tick {
			delete(q.apps, id)
			continue
		}
		out[id] = e.reason
	}
	return out
}

// shield calls fn and quarantines the application if fn panics.
func (q *quarantine) shield(id model.JobID, what string, fn func()) {
	log := q.log
	if q.holds(id, time.Now()) {
		log = hclog.NewNullLogger() // already logged
	}
	err := panics.Guard(log, what, func() error {
		q.hooks.beforeApp(id)
		fn()
		return nil
	})
	if err != nil && !q.isolate(id, err) {
		panic(err) // not specific to this application
	}
}

// isolate quarantines an application after a panic. It returns false if the quarantine is full.
func (q *quarantine) isolate(id model.JobID, err error) bool {
	reason := model.TrimReason(fmt.Sprintf("quarantined by the leader, which will retry periodically: %v", err))
	if !q.add(id, reason, time.Now()) {
		q.log.Error("too many quarantined applications", "app", string(id), "limit", maxQuarantined)
		return false
	}
	return true
}

// run replicates quarantine reasons until ctx is canceled. It also clears reasons left by earlier
// leaders for applications that no longer panic.
func (q *quarantine) run(ctx context.Context) error {
	pace, release := q.hub.NewPacer()
	defer release()
	pace.Urgent = q.changed
	busy := true
	for pace.Next(ctx, busy) {
		wrote, err := q.commitNotes(ctx)
		if errors.Is(err, model.ErrNotLeader) {
			return err
		}
		if err != nil && ctx.Err() == nil {
			q.log.Warn("failed to commit quarantine reasons", "err", err)
		}
		busy = wrote || err != nil || q.any()
	}
	return nil
}

// commitNotes commits the reasons that differ from the state and reports whether there were any.
func (q *quarantine) commitNotes(ctx context.Context) (wrote bool, err error) {
	notes := q.notes(time.Now())
	var cmds []*replogv1.Command
	q.view().ActiveApps(func(a *model.Job) bool {
		if a.Reason != notes[a.ID] {
			cmds = append(cmds, command.NoteApp(a.ID, notes[a.ID]))
		}
		return len(cmds) < command.MaxBatch
	})
	if len(cmds) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	_, err = q.node.ProposeAll(ctx, cmds)
	return true, err
}
