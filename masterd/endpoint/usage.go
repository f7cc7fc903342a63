package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Usage sums what was allocated and used. As in the history, every viewer sees all users' numbers and the names
// of their jobs.
func (s *ExplainService) Usage(ctx context.Context, req api.UsageRequest) (api.UsageView, error) {
	return s.Views.usage(ctx, s.View(), req, s.Wall())
}

// UsageReport is like ExplainService.Usage.
func (s *WebSource) UsageReport(ctx context.Context, req api.UsageRequest) (api.UsageView, error) {
	return s.Views.usage(ctx, s.View(), req, s.Wall())
}

func (vs *Views) usage(ctx context.Context, v *fsm.View, req api.UsageRequest, now time.Time) (api.UsageView, error) {
	if err := req.Validate(); err != nil {
		return api.UsageView{}, err
	}
	if v.Cluster().IsZero() {
		return api.UsageView{}, fmt.Errorf("%w: this master has not joined a cluster yet", model.ErrUnavailable)
	}
	out := usageQuery{
		v: v, req: req, tick: vs.tick(v), wall: now.UnixMilli(),
		latest: vs.Stats.Sums().Process, done: ctx.Done(),
	}.run()
	if err := ctx.Err(); err != nil {
		return api.UsageView{}, err
	}
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	return out, nil
}

// usageQuery evaluates one request on one state.
type usageQuery struct {
	v          *fsm.View
	req        api.UsageRequest
	tick, wall int64 // the present, on the cluster clock and the wall clock
	// latest is stats.Sums.Process.
	latest func(*model.Executor) (wire.ProcessStats, bool)
	// done is closed when the caller has gone. The query then stops early, and its result is incomplete.
	done <-chan struct{}
}

func (q usageQuery) cancelled() bool {
	select {
	case <-q.done:
		return true
	default:
		return false
	}
}

// sample returns the latest sample of an unfinished process. If there is none, the sums are model.Unmeasured.
func (q usageQuery) sample(e *model.Executor) wire.ProcessStats {
	if sample, ok := q.latest(e); ok {
		return sample
	}
	return wire.UnmeasuredProcess()
}

func (q usageQuery) run() api.UsageView {
	today := q.wall / fsm.DayMs
	firstDay := min(max(q.req.SinceMs/fsm.DayMs, today-model.UsageRetentionDays+1), today+1)
	out := api.UsageView{Since: startOfDay(firstDay).Format(time.RFC3339)}
	var total model.UsageSums
	if q.req.ByJob {
		out.Rows, total, out.Ranking = q.rankJobs(firstDay * fsm.DayMs)
	} else {
		out.Rows, total = q.sumLedger(firstDay)
	}
	out.Total.CoreHours, out.Total.GiBHours = api.UsageHoursOf(total)
	return out
}

// sumLedger returns a row for each group, and their sum.
func (q usageQuery) sumLedger(firstDay int64) (rows []api.UsageRow, total model.UsageSums) {
	soFar := func(e *model.Executor) (cpuMs, usedMemoryMiBMs int64) {
		sample := q.sample(e)
		return sample.CPUMs, sample.UsedMemoryMiBMs
	}
	sums := make(map[usageGroup]*model.UsageSums)
	q.v.Ledger(firstDay, q.tick, q.wall, soFar, func(r model.UsageRecord) {
		wrongClock := r.Day > q.wall/fsm.DayMs+1
		if wrongClock || q.excludes(r.User) {
			return
		}
		group := usageGroupOf(&r, q.req)
		sum := sums[group]
		if sum == nil {
			sum = new(model.UsageSums)
			sums[group] = sum
		}
		sum.Add(r.UsageSums)
	})
	rows = make([]api.UsageRow, 0, len(sums))
	for _, group := range slices.SortedFunc(maps.Keys(sums), func(a, b usageGroup) int {
		return cmp.Or(cmp.Compare(a.day, b.day), cmp.Compare(a.queue, b.queue), cmp.Compare(a.user, b.user))
	}) {
		row := api.UsageRow{Queue: group.queue, User: group.user}
		row.CoreHours, row.GiBHours = api.UsageHoursOf(*sums[group])
		if q.req.ByDay {
			row.Day = startOfDay(group.day).Format(time.DateOnly)
		}
		rows = append(rows, row)
		total.Add(*sums[group])
	}
	return rows, total
}

func (q usageQuery) excludes(user string) bool { return q.req.User != "" && q.req.User != user }

func startOfDay(day int64) time.Time { return time.UnixMilli(day * fsm.DayMs).UTC() }

// usageGroup holds the fields of a model.UsageRecord that a request groups by.
type usageGroup struct {
	day         int64
	queue, user string
}

func usageGroupOf(r *model.UsageRecord, req api.UsageRequest) (group usageGroup) {
	if req.ByDay {
		group.day = r.Day
	}
	if req.ByQueue {
		group.queue = r.Queue
	}
	if req.ByUser {
		group.user = r.User
	}
	return group
}
