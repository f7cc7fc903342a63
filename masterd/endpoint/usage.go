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
)

// Usage sums past and current allocations. As in the history, every viewer sees all users' numbers.
func (s *ExplainService) Usage(_ context.Context, req api.UsageRequest) (api.UsageView, error) {
	return s.Views.usage(s.View(), req, s.Wall())
}

// UsageReport is like ExplainService.Usage.
func (s *WebSource) UsageReport(req api.UsageRequest) (api.UsageView, error) {
	return s.Views.usage(s.View(), req, s.Wall())
}

func (vs *Views) usage(v *fsm.View, req api.UsageRequest, now time.Time) (api.UsageView, error) {
	if v.Cluster().IsZero() {
		return api.UsageView{}, fmt.Errorf("%w: this master has not joined a cluster yet", model.ErrUnavailable)
	}
	today := now.UnixMilli() / fsm.DayMs
	first := max(req.SinceMs/fsm.DayMs, today-model.UsageRetentionDays+1)
	sums := make(map[model.UsageRecord]model.UsageSums)
	soFar := func(*model.Executor) (int64, int64) { return model.Unmeasured, model.Unmeasured }
	v.Ledger(first, max(v.Tick(), vs.Node.ClusterTick()), now.UnixMilli(), soFar, func(r model.UsageRecord) {
		if r.Day > today+1 { // recorded under a wrong clock
			return
		}
		group := usageGroup(r, req)
		row := sums[group]
		row.Add(r.UsageSums)
		sums[group] = row
	})
	out := api.UsageView{
		Version: api.ViewVersion, Staleness: vs.staleness(v),
		Since: startOfDay(first).Format(time.RFC3339), Rows: []api.UsageRow{},
	}
	for _, group := range slices.SortedFunc(maps.Keys(sums), func(a, b model.UsageRecord) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.User, b.User))
	}) {
		row := api.UsageRow{Queue: group.Queue, User: group.User}
		row.CoreHours, row.GiBHours = api.UsageHoursOf(sums[group])
		if req.ByDay {
			row.Day = startOfDay(group.Day).Format(time.DateOnly)
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

func startOfDay(day int64) time.Time { return time.UnixMilli(day * fsm.DayMs).UTC() }

// usageGroup returns the fields of r that req groups by.
func usageGroup(r model.UsageRecord, req api.UsageRequest) (group model.UsageRecord) {
	if req.ByDay {
		group.Day = r.Day
	}
	if req.ByQueue {
		group.Queue = r.Queue
	}
	if req.ByUser {
		group.User = r.User
	}
	return group
}
