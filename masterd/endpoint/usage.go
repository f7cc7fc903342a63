package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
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
	out, err := usageQuery{
		v: v, req: req, tick: vs.tick(v), wall: now.UnixMilli(),
		latest: vs.Stats.Sums().Process, done: ctx.Done(),
	}.run()
	if err := ctx.Err(); err != nil {
		return api.UsageView{}, err
	}
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	return out, err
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

func (q usageQuery) run() (out api.UsageView, err error) {
	today := q.wall / fsm.DayMs
	firstDay := min(max(q.req.SinceMs/fsm.DayMs, today-model.UsageRetentionDays+1), today+1)
	out.Since = startOfDay(firstDay).Format(time.RFC3339)
	var total model.UsageSums
	if q.req.ByJob {
		out.Rows, total, out.Ranking = q.rankJobs(firstDay * fsm.DayMs)
	} else {
		out.Rows, out.NextPageToken, err = list[*usageSum, api.UsageRow]{
			name: "usage",
			from: func(key string) iter.Seq2[string, *usageSum] {
				var groups map[string]*usageSum
				groups, total = q.sumLedger(firstDay, key)
				return inKeyOrder(groups)(key)
			},
			row: q.row,
		}.page(q.req.Page)
	}
	out.Total.CoreHours, out.Total.GiBHours = api.UsageHoursOf(total)
	return out, err
}

// usageSum is the usage of one group.
type usageSum struct {
	usageGroup
	model.UsageSums
}

// sumLedger returns the sum of the whole period, and by key the groups of the days that a page from the given key
// can reach.
func (q usageQuery) sumLedger(firstDay int64, from string) (groups map[string]*usageSum, total model.UsageSums) {
	soFar := func(e *model.Executor) (cpuMs, usedMemoryMiBMs int64) {
		sample := q.sample(e)
		return sample.CPUMs, sample.UsedMemoryMiBMs
	}
	sums, start := make(map[usageGroup]*usageSum), usageGroupOfKey(from)
	var lastDay int64
	q.v.Ledger(firstDay, q.tick, q.wall, soFar, func(r model.UsageRecord) {
		wrongClock := r.Day > q.wall/fsm.DayMs+1
		if wrongClock || q.excludes(r.User) {
			return
		}
		total.Add(r.UsageSums)
		group := usageGroupOf(&r, q.req)
		laterPage := len(sums) > api.MaxPageSize && group.day > lastDay
		if laterPage || group.before(start) {
			return
		}
		lastDay = max(lastDay, group.day)
		if sums[group] == nil {
			sums[group] = &usageSum{usageGroup: group}
		}
		sums[group].Add(r.UsageSums)
	})
	groups = make(map[string]*usageSum, len(sums))
	for group, sum := range sums {
		groups[group.key()] = sum
	}
	return groups, total
}

func (q usageQuery) row(sum *usageSum) api.UsageRow {
	row := api.UsageRow{Queue: sum.queue, User: sum.user}
	row.CoreHours, row.GiBHours = api.UsageHoursOf(sum.UsageSums)
	if q.req.ByDay {
		row.Day = startOfDay(sum.day).Format(time.DateOnly)
	}
	return row
}

func (q usageQuery) excludes(user string) bool { return q.req.User != "" && q.req.User != user }

func startOfDay(day int64) time.Time { return time.UnixMilli(day * fsm.DayMs).UTC() }

// usageGroup holds the fields of a model.UsageRecord that a request groups by.
type usageGroup struct {
	day         int64
	queue, user string
}

// key sorts like before.
func (g usageGroup) key() string { return fmt.Sprintf("%08d\x00%s\x00%s", g.day, g.queue, g.user) }

// usageGroupOfKey is the inverse of usageGroup.key. An empty key precedes all groups.
func usageGroupOfKey(key string) (g usageGroup) {
	day, rest, _ := strings.Cut(key, "\x00")
	g.day, _ = strconv.ParseInt(day, 10, 64)
	g.queue, g.user, _ = strings.Cut(rest, "\x00")
	return g
}

func (g usageGroup) before(o usageGroup) bool {
	return cmp.Or(cmp.Compare(g.day, o.day), cmp.Compare(g.queue, o.queue), cmp.Compare(g.user, o.user)) < 0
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
