package endpoint

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/scheduler/explain"
)

// Queues returns the shares and the demand of all queues and users.
func (s *ExplainService) Queues(context.Context) (api.QueuesView, error) {
	return s.Views.queues(s.View()), nil
}

// queues is the same for every reader: it holds no reasons, commands or logs.
func (vs *Views) queues(v *fsm.View) api.QueuesView {
	out := explain.Queues(v.At(vs.tick(v)))
	out.Version, out.Staleness = api.ViewVersion, vs.staleness(v)
	vs.Stats.Sums().FillQueues(out.Queues)
	return out
}
