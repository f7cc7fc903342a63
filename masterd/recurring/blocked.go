package recurring

import (
	"context"
	"strings"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// blockedCheckInterval is the least time between two checks of all schedules.
	blockedCheckInterval = 20 * time.Second
	// blockedRestFactor stretches that time on a large cluster, where a check can take seconds.
	blockedRestFactor = 20
	// blockedGrace is how long a problem must last, unless the next run is due sooner. It covers a worker's reboot.
	blockedGrace = 5 * time.Minute
	// blockedHorizon is how soon the next run must be due, so that an outage does not alarm the owner of a yearly job.
	blockedHorizon = 24 * time.Hour
)

// blockage is what the leader remembers of a schedule's problems. It is not replicated, so a new leader warns again.
type blockage struct {
	submitIndex uint64
	since       time.Time // the start of the present problems, or zero if there are none
	reportedAt  time.Time // zero if nothing was reported
}

// needsWarning reports whether the webhook should hear of problems that the schedule has now. It hears of them once.
// Problems that come and go are reported at most every model.QuietMs.
func (b blockage) needsWarning(now time.Time, dueIn time.Duration) bool {
	reported := !b.reportedAt.Before(b.since)
	quiet := now.Sub(b.reportedAt).Milliseconds() >= model.QuietMs
	lasting := now.Sub(b.since) >= blockedGrace || dueIn <= blockedGrace
	return !reported && quiet && lasting && dueIn <= blockedHorizon
}

// watchBlocked tells the webhooks of the schedules whose next run cannot start, until ctx is canceled. It has its own
// goroutine, because a check takes O(schedules × workers) after a worker has changed, and must not delay due runs.
func (l *loop) watchBlocked(ctx context.Context) {
	var known map[model.JobKey]blockage
	for pause := missingFileGrace; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		_ = panics.Guard(l.Log, "check of schedules", func() error { // it logs the panic
			known = l.checkBlocked(ctx, known)
			return nil
		})
		pause = max(blockedCheckInterval, blockedRestFactor*time.Since(began))
	}
}

// checkBlocked checks all schedules once, and returns what to remember for the next check.
func (l *loop) checkBlocked(ctx context.Context, known map[model.JobKey]blockage) map[model.JobKey]blockage {
	view, now, wall := l.View(), time.Now(), l.Wall()
	problemsOf, next := l.Problems(view), map[model.JobKey]blockage{}
	var cmds []*replogv1.Command
	var keys []model.JobKey
	for j := range view.Schedules {
		if j.Notify == "" || j.Schedule.Paused || ctx.Err() != nil {
			continue
		}
		b := known[j.Key]
		if b.submitIndex != j.Schedule.SubmitIndex {
			b = blockage{submitIndex: j.Schedule.SubmitIndex}
		}
		problems := problemsOf(j)
		if len(problems) == 0 {
			b.since = time.Time{}
		} else if b.since.IsZero() {
			b.since = now
		}
		next[j.Key] = b
		dueIn := time.UnixMilli(view.FirstStep(j).Schedule.NextDueWall).Sub(wall)
		if len(problems) > 0 && len(cmds) < maxChecks && b.needsWarning(now, dueIn) {
			cmds = append(cmds, reportBlocked(j, strings.Join(problems, "; ")))
			keys = append(keys, j.Key)
		}
	}
	if len(cmds) == 0 {
		return next
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	if _, err := l.Node.ProposeAll(ctx, cmds); err != nil {
		l.Log.Debug("failed to report blocked schedules; retrying", "err", err)
		return next
	}
	for _, key := range keys {
		b := next[key]
		b.reportedAt = now
		next[key] = b
	}
	return next
}

// reportBlocked returns the command that queues model.EventBlocked for the webhook of a schedule.
func reportBlocked(j *model.NamedJob, reason string) *replogv1.Command {
	check := &replogv1.CheckNamedJob{Key: codec.JobKeyToProto(j.Key), Blocked: model.TrimReason(reason)}
	return &replogv1.Command{Kind: &replogv1.Command_CheckNamedJob{CheckNamedJob: check}}
}
