package recurring

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler/explain"
)

// This file delivers events. Each webhook with pending events has one sender, so a receiver delays only its own
// events. Owners take turns at a sender, and so do the jobs of one owner. Neither a user with many failing jobs nor
// an event that always fails can thus block others.

const (
	postTimeout = 10 * time.Second
	// postInterval is the pause between two requests to a webhook. It is Slack's rate limit.
	postInterval = time.Second
	maxBackoff   = 30 * time.Second
	// rejectedInterval is the pause before a job's turn, after the receiver has rejected all of its events.
	rejectedInterval = 5 * time.Minute

	reasonOmitted = "the receiver rejected the message with the reason; follow the link"
)

// sender delivers the events of one webhook.
type sender struct {
	Deps
	webhook string
	backoff *retry.Backoff
	// nextPost is the earliest time for another request.
	nextPost time.Time
	// turns holds the latest turn of each job with pending events, and ownerTurns when each owner had theirs.
	turns      map[model.JobKey]turn
	ownerTurns map[string]time.Time
}

// turn is one attempt to deliver an event of a job.
type turn struct {
	at       time.Time
	newest   uint64 // the number of the job's last event
	rejected bool   // the receiver has rejected all of its events
}

// rank orders the jobs that wait for a turn.
type rank struct {
	ownerTurn, jobTurn time.Time // the latest ones
	oldestEvent        uint64
}

func (r rank) before(other rank) bool {
	byOwner, byJob := r.ownerTurn.Compare(other.ownerTurn), r.jobTurn.Compare(other.jobTurn)
	return cmp.Or(byOwner, byJob, cmp.Compare(r.oldestEvent, other.oldestEvent)) < 0
}

// deliver starts the senders that a job's events need. It does not block.
func (l *loop) deliver(ctx context.Context, j *model.NamedJob) {
	for _, e := range j.Events {
		if _, running := l.Webhooks.senders.LoadOrStore(e.Webhook, ""); running {
			continue
		}
		s := &sender{
			Deps: l.Deps, webhook: e.Webhook,
			backoff: retry.New(postInterval, maxBackoff), ownerTurns: map[string]time.Time{},
		}
		l.senders.Go(func() {
			s.run(ctx)
			l.Webhooks.senders.Delete(s.webhook)
			l.wake.Notify() // a scan may have skipped a new event, because this sender was still running
		})
	}
}

// run returns when no event is pending, or ctx is done.
func (s *sender) run(ctx context.Context) {
	for {
		job, events, pending := s.nextTurn()
		if !pending {
			return
		}
		if len(events) > 0 {
			rejected := s.takeTurn(ctx, job, events)
			s.turns[job] = turn{at: time.Now(), newest: events[len(events)-1].Number, rejected: rejected}
			s.ownerTurns[job.QualifiedOwner()] = time.Now()
		}
		if retry.Sleep(ctx, max(postInterval, time.Until(s.nextPost))) != nil {
			return
		}
	}
}

// nextTurn selects the owner who has waited longest for a turn, and then their job that has. A job with a new event
// counts as never having had one. It returns no events if all jobs wait out rejectedInterval.
func (s *sender) nextTurn() (next model.JobKey, nextEvents []model.JobEvent, pending bool) {
	var best rank
	turns := map[model.JobKey]turn{} // without the jobs that have no events left, or a new one
	for j := range s.View().NamedJobsWithEvents {
		events := s.eventsOf(j)
		if len(events) == 0 {
			continue
		}
		pending = true
		if last := s.turns[j.Key]; last.newest == events[len(events)-1].Number {
			turns[j.Key] = last
		}
		last := turns[j.Key]
		if last.rejected && time.Since(last.at) < rejectedInterval {
			continue
		}
		r := rank{ownerTurn: s.ownerTurns[j.Key.QualifiedOwner()], jobTurn: last.at, oldestEvent: events[0].Number}
		if nextEvents == nil || r.before(best) {
			next, nextEvents, best = j.Key, events, r
		}
	}
	s.turns = turns
	return next, nextEvents, pending
}

func (s *sender) eventsOf(j *model.NamedJob) (events []model.JobEvent) {
	for _, e := range j.Events {
		if e.Webhook == s.webhook {
			events = append(events, e)
		}
	}
	return events
}

// takeTurn delivers a job's oldest event. If the receiver rejects that even without its reason, the next event
// takes its place, and reports it as dropped. Sending it later would put a failure after its recovery.
// The result is true if the receiver has rejected every event.
func (s *sender) takeTurn(ctx context.Context, job model.JobKey, events []model.JobEvent) (rejected bool) {
	var done []uint64
	dropped := 0
	for _, e := range events {
		done = append(done, e.Number)
		e.Dropped += dropped
		err := s.send(ctx, job, e)
		if isRejection(err) && e.Reason != "" {
			e.Reason = reasonOmitted
			err = s.send(ctx, job, e)
		}
		if err == nil {
			s.acknowledge(ctx, job, done)
		}
		if !isRejection(err) {
			return false
		}
		dropped = e.Dropped + 1
	}
	return true
}

// send posts an event once the pause after the previous request is over.
func (s *sender) send(ctx context.Context, job model.JobKey, e model.JobEvent) error {
	if err := retry.Sleep(ctx, time.Until(s.nextPost)); err != nil {
		return err
	}
	if e.Kind == model.EventSkipped {
		j, _ := s.View().NamedJob(job)
		e.ScheduledTime = inScheduleZone(j, e.ScheduledTime, e.Due)
	}
	e.Reason = explain.NameWorkers(s.View(), e.Reason)
	m := messageOf(s.View().Cluster().ID, s.Webhooks.WebURL(), job, e)
	err := s.Webhooks.post(ctx, s.webhook, m, postTimeout)
	s.nextPost = time.Now().Add(s.pauseAfter(err))
	switch {
	case err == nil:
		s.Log.Info("delivered a notification", "webhook", s.webhook, "id", m.ID, "event", m.Event,
			"user", m.User, "name", m.Name, "dropped", m.Dropped)
	case ctx.Err() == nil:
		repeated := withoutQuote(err.Error()) == withoutQuote(s.Webhooks.LastError(s.webhook))
		s.Webhooks.senders.Store(s.webhook, err.Error())
		if !repeated {
			s.Log.Warn("cannot deliver a notification; retrying", "webhook", s.webhook, "id", m.ID, "err", err)
		}
	}
	return err
}

// withoutQuote removes the receiver's own words from the text of a statusError. They may differ in each response.
func withoutQuote(text string) string {
	text, _, _ = strings.Cut(text, " (")
	return text
}

func (s *sender) pauseAfter(err error) time.Duration {
	pause := postInterval
	if err == nil || isRejection(err) {
		s.backoff.Reset()
	} else {
		pause = s.backoff.Next()
	}
	if response, ok := errors.AsType[*statusError](err); ok {
		pause = max(pause, response.retryAfter)
	}
	return pause
}

// acknowledge removes events from the replicated state. It retries until the term ends, so that a leader that cannot
// commit does not post the same event again and again.
func (s *sender) acknowledge(ctx context.Context, job model.JobKey, numbers []uint64) {
	for backoff := retry.New(postInterval, maxBackoff); ; {
		check := &replogv1.CheckNamedJob{Key: codec.JobKeyToProto(job), Delivered: numbers}
		cmd := &replogv1.Command{Kind: &replogv1.Command_CheckNamedJob{CheckNamedJob: check}}
		err := command.Commit(ctx, s.Node, cmd)
		if err == nil || backoff.Wait(ctx) != nil {
			return
		}
		s.Log.Warn("cannot record a delivered notification; retrying", "webhook", s.webhook, "err", err)
	}
}
