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
	var out api.Why
	if explain.Waits(v.At(v.Tick()), j) {
		out = vs.explainWaiting(v, who, j)
	} else {
		out = explainJob(vs.explainer(v, who, false), j)
	}
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	out.Kind, out.DeployMode = kindOf(v, j)
	return out, nil
}

// reuseMs is how long the requests of one reader share an Explainer of an unchanged state. Its ages stand still.
const reuseMs = 250

// idleExplainer is an Explainer between two requests.
type idleExplainer struct {
	*explain.Explainer
	index uint64
	tick  int64
	who   api.Reader
}

// explainWaiting explains a waiting job. It reuses the previous request's Explainer if it can, because the search for
// preemptions visits all waiting jobs. A request owns the Explainer while it uses it.
func (vs *Views) explainWaiting(v *fsm.View, who api.Reader, j *model.Job) api.Why {
	x, tick, key := vs.lastExplainer.Swap(nil), vs.tick(v), who
	key.ExpiresInMs, key.Groups = 0, nil // the grants are part of the state
	if x == nil || x.index != v.Index() || x.who != key || tick >= x.tick+reuseMs {
		x = &idleExplainer{vs.explainer(v, who, true), v.Index(), tick, key}
	}
	why := explainJob(x.Explainer, j)
	vs.lastExplainer.Store(x)
	return why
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
// first job that does wait costs a visit of all workers, which the later ones share.
func (vs *Views) waits(v *fsm.View, who api.Reader) func(*model.Job) *api.WaitView {
	state := v.At(v.Tick())
	explainer := sync.OnceValue(func() *explain.Explainer { return vs.explainer(v, who, true) })
	return func(j *model.Job) *api.WaitView {
		if !explain.Waits(state, j) {
			return nil
		}
		return explainJob(explainer(), j).Wait()
	}
}

// explainer evaluates v at the current cluster time, which a standby estimates. Only the leader
// knows which workers are blocked. forWaiting says that the caller needs the order of the waiting jobs.
func (vs *Views) explainer(v *fsm.View, who api.Reader, forWaiting bool) *explain.Explainer {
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
	tick := vs.tick(v)
	if forWaiting {
		opt.Order = vs.order.get(v.Index(), tick, func() explain.Order { return explain.New(v.At(tick), opt).Order() })
	}
	return explain.New(v.At(tick), opt)
}

// orderFreshMs is how long an order holds for an unchanged state. Only the end of a backoff and a worker that stops
// responding change it without a log entry.
const orderFreshMs = 1000

// orderCache shares the order of the waiting jobs between requests, of which `hearth status` alone sends twenty.
type orderCache struct {
	mu    sync.Mutex
	index uint64
	tick  int64
	order explain.Order
}

// get holds the lock while build runs, so that a burst of requests sorts the queue once.
func (c *orderCache) get(index uint64, tick int64, build func() explain.Order) explain.Order {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.index != index || tick >= c.tick+orderFreshMs {
		c.order, c.index, c.tick = build(), index, tick
	}
	return c.order
}
