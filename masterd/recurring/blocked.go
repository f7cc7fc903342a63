package recurring

import (
	"context"
	"strings"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// blockedCheckInterval is the least time between two checks of all schedules.
	blockedCheckInterval = 20 * time.Second
	// blockedGrace is how long a problem must last, unless the next run is due sooner. It covers a worker's reboot.
	blockedGrace = 5 * time.Minute
)

// blockage is a period in which a schedule has problems. Only the leader remembers it, so a new leader warns again.
type blockage struct {
	submitIndex uint64
	since       time.Time
	lastSeen    time.Time
	reported    bool
}

// warnOfBlocked tells the webhooks of the schedules whose next run cannot start. Like other trouble, that is reported
// again only after it has been absent for model.QuietMs, or for a new submission.
func (l *loop) warnOfBlocked(ctx context.Context, s *scan) {
	now := time.Now()
	starting := now.Sub(l.starter.began) < missingFileGrace
	if l.Problems == nil || starting || now.Sub(l.blockedAt) < blockedCheckInterval {
		return
	}
	problemsOf, blocked := l.Problems(s.view), map[model.JobKey]blockage{}
	var cmds []*replogv1.Command
	var keys []model.JobKey
	for j := range s.view.Schedules {
		if j.Notify == "" || j.Schedule.Paused {
			continue
		}
		b := l.blocked[j.Key]
		if b.submitIndex != j.Schedule.SubmitIndex || now.Sub(b.lastSeen).Milliseconds() >= model.QuietMs {
			b = blockage{submitIndex: j.Schedule.SubmitIndex, since: now}
		}
		problems := problemsOf(j)
		if len(problems) == 0 {
			if b.reported {
				blocked[j.Key] = b
			}
			continue
		}
		b.lastSeen = now
		blocked[j.Key] = b
		urgent := now.Sub(b.since) >= blockedGrace || time.UnixMilli(j.Schedule.NextDueWall).Sub(s.now) <= blockedGrace
		if urgent && !b.reported && len(cmds) < maxSettled {
			settle := &replogv1.SettleNamedJob{
				Key: codec.JobKeyToProto(j.Key), Blocked: model.TrimReason(strings.Join(problems, "; ")),
			}
			cmds = append(cmds, &replogv1.Command{Kind: &replogv1.Command_SettleNamedJob{SettleNamedJob: settle}})
			keys = append(keys, j.Key)
		}
	}
	l.blocked, l.blockedAt = blocked, now
	if len(cmds) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	if _, err := l.Node.ProposeAll(ctx, cmds); err != nil {
		l.Log.Debug("failed to report blocked schedules; retrying", "err", err)
		return
	}
	for _, key := range keys {
		b := blocked[key]
		b.reported = true
		blocked[key] = b
	}
}
