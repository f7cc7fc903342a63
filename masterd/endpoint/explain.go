package endpoint

import (
	"context"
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

// Why explains to who why a job is waiting or has failed. It resolves id like findJob.
func (vs *Views) Why(v *fsm.View, who api.Reader, id string) (api.Why, error) {
	j, err := findJob(v, who, id)
	if err != nil {
		return api.Why{}, err
	}
	out := explainJob(vs.explainer(v, who), j)
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	out.Kind, out.DeployMode = kindOf(v, j)
	return out, nil
}

// explainJob is Explainer.Job with the position of a waiting job.
func explainJob(x *explain.Explainer, j *model.Job) api.Why {
	why := x.Job(j)
	if why.Waiting {
		why.Position = x.Position(j.ID)
	}
	return why
}

// waits returns a function that gives the api.JobView.Wait of a job. It is cheap for a job that does not wait. The
// first job that does wait costs a visit of all workers and all active jobs, which the later ones share.
func (vs *Views) waits(v *fsm.View, who api.Reader) func(*model.Job) *api.WaitView {
	state := v.At(v.Tick())
	explainer := sync.OnceValue(func() *explain.Explainer { return vs.explainer(v, who) })
	return func(j *model.Job) *api.WaitView {
		if !explain.Waits(state, j) {
			return nil
		}
		return explainJob(explainer(), j).Wait()
	}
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
