package endpoint

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// ExplainService explains scheduling delays from the local replica.
type ExplainService struct {
	View  func() *fsm.View
	Views *Views
	Wall  func() time.Time
}

var _ rpc.ExplainService = (*ExplainService)(nil)

// Why explains why a job is waiting or has failed.
func (s *ExplainService) Why(ctx context.Context, id string) (api.Why, error) {
	return s.Views.Why(s.View(), readerOf(ctx), id)
}

// Waiting lists one page of the waiting jobs.
func (s *ExplainService) Waiting(ctx context.Context, page api.Page) (api.WaitingView, error) {
	return s.Views.waiting(s.View(), readerOf(ctx), page)
}

// Why explains to who why a job is waiting or has failed. It resolves id like findJob.
func (vs *Views) Why(v *fsm.View, who api.Reader, id string) (api.Why, error) {
	j, err := findJob(v, who, id)
	if err != nil {
		return api.Why{}, err
	}
	out := vs.explainer(v, who).Job(j)
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	return out, nil
}

// waiting orders all waiting jobs, but explains only those of one page.
func (vs *Views) waiting(v *fsm.View, who api.Reader, page api.Page) (out api.WaitingView, err error) {
	x := vs.explainer(v, who)
	ids := x.WaitingIDs()
	indexes := make(map[string]int, len(ids))
	for i, id := range ids {
		indexes[string(id)] = i
	}
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	out.Waiting, out.NextPageToken, err = list[int, api.Why]{
		name: "waiting jobs", from: inKeyOrder(indexes),
		row: func(i int) api.Why {
			why := x.WaitingJob(ids[i], i+1)
			why.Version = api.ViewVersion
			return why
		},
	}.page(page)
	slices.SortFunc(out.Waiting, func(a, b api.Why) int { return cmp.Compare(a.Position, b.Position) })
	return out, err
}

// explainer evaluates v at the current cluster time, which a standby estimates. Only the leader
// knows which workers are blocked.
func (vs *Views) explainer(v *fsm.View, who api.Reader) *explain.Explainer {
	leader, _ := vs.Node.Leader()
	opt := explain.Options{NoLeader: leader == "", WorkerBlocked: vs.Leader.BlockedWorkers(), Reader: who}
	opt.Wall = vs.Wall().UnixMilli()
	if vs.Yield != nil {
		opt.Yield = sync.OnceValue(func() *preempt.Yield { return vs.Yield(v) })
	}
	sums := vs.Stats.Sums()
	opt.UsedMemoryMiB = func(e *model.Executor) int64 {
		if sample, ok := sums.Process(e); ok {
			return sample.Used.MemoryMiB
		}
		return model.Unmeasured
	}
	return explain.New(v.At(vs.tick(v)), opt)
}
