package recurring

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file delivers events. Each webhook with pending events has one sender, so a receiver delays only its own
// events. A sender works in rounds, in which every job has one turn. An event that always fails thus cannot block
// other jobs.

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
	// rejected holds the jobs of which the receiver has rejected every pending event.
	rejected map[model.JobKey]rejection
}

type rejection struct {
	newest uint64 // the number of the last rejected event
	at     time.Time
}

// deliver starts the senders that a job's events need. It does not block.
func (l *loop) deliver(ctx context.Context, j *model.NamedJob) {
	for _, e := range j.Events {
		if _, running := l.Webhooks.senders.LoadOrStore(e.Webhook, ""); running {
			continue
		}
		s := &sender{
			Deps: l.Deps, webhook: e.Webhook,
			backoff: retry.New(postInterval, maxBackoff), rejected: map[model.JobKey]rejection{},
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
		jobs, pending := s.nextRound()
		if !pending {
			return
		}
		for _, job := range jobs {
			if ctx.Err() == nil {
				s.takeTurn(ctx, job)
			}
		}
		if retry.Sleep(ctx, postInterval) != nil {
			return
		}
	}
}

// nextRound returns the jobs that have a turn, the one with the oldest event first. A round retries at most one
// rejected job, so that many of them cannot delay new events.
func (s *sender) nextRound() (jobs []model.JobKey, pending bool) {
	oldest, rejected := map[model.JobKey]uint64{}, map[model.JobKey]rejection{}
	var retryJob model.JobKey
	retryBefore := time.Now().Add(-rejectedInterval)
	for j := range s.View().NamedJobsWithEvents {
		events := s.eventsOf(j)
		if len(events) == 0 {
			continue
		}
		r, ok := s.rejected[j.Key]
		if !ok || r.newest != events[len(events)-1].Number {
			jobs, oldest[j.Key] = append(jobs, j.Key), events[0].Number
			continue
		}
		rejected[j.Key] = r
		if r.at.Before(retryBefore) {
			retryJob, retryBefore = j.Key, r.at
		}
	}
	slices.SortFunc(jobs, func(a, b model.JobKey) int { return cmp.Compare(oldest[a], oldest[b]) })
	if _, ok := rejected[retryJob]; ok {
		jobs = append(jobs, retryJob)
		delete(rejected, retryJob)
	}
	s.rejected = rejected
	return jobs, len(jobs)+len(rejected) > 0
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
func (s *sender) takeTurn(ctx context.Context, job model.JobKey) {
	j, ok := s.View().NamedJob(job)
	if !ok {
		return
	}
	var settled []uint64
	dropped := 0
	for _, e := range s.eventsOf(j) {
		settled = append(settled, e.Number)
		e.Dropped += dropped
		err := s.send(ctx, job, e)
		if isRejection(err) && e.Reason != "" {
			e.Reason = reasonOmitted
			err = s.send(ctx, job, e)
		}
		if err == nil {
			s.settle(ctx, job, settled)
		}
		if !isRejection(err) {
			return
		}
		dropped = e.Dropped + 1
	}
	if len(settled) > 0 {
		s.rejected[job] = rejection{newest: settled[len(settled)-1], at: time.Now()}
	}
}

// send posts an event once the pause after the previous request is over.
func (s *sender) send(ctx context.Context, job model.JobKey, e model.JobEvent) error {
	if err := retry.Sleep(ctx, time.Until(s.nextPost)); err != nil {
		return err
	}
	m := messageOf(s.View().Cluster().ID, s.Webhooks.WebURL(), job, e)
	err := s.Webhooks.post(ctx, s.webhook, m, postTimeout)
	s.nextPost = time.Now().Add(s.pauseAfter(err))
	switch {
	case err == nil:
		s.Log.Info("delivered a notification", "webhook", s.webhook, "id", m.ID, "event", m.Event,
			"user", m.User, "name", m.Name, "dropped", m.Dropped)
	case ctx.Err() == nil && err.Error() != s.Webhooks.LastError(s.webhook):
		s.Webhooks.senders.Store(s.webhook, err.Error())
		s.Log.Warn("cannot deliver a notification; retrying", "webhook", s.webhook, "id", m.ID, "err", err)
	}
	return err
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

// settle removes events from the replicated state. It retries until the term ends, so that a leader that cannot
// commit does not post the same event again and again.
func (s *sender) settle(ctx context.Context, job model.JobKey, numbers []uint64) {
	for backoff := retry.New(postInterval, maxBackoff); ; {
		settle := &replogv1.SettleNamedJob{Key: codec.JobKeyToProto(job), Delivered: numbers}
		cmd := &replogv1.Command{Kind: &replogv1.Command_SettleNamedJob{SettleNamedJob: settle}}
		err := command.Commit(ctx, s.Node, cmd)
		if err == nil || backoff.Wait(ctx) != nil {
			return
		}
		s.Log.Warn("cannot record a delivered notification; retrying", "webhook", s.webhook, "err", err)
	}
}
