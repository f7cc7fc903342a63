package endpoint

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
)

// Queues returns the shares and the demand of all queues and users.
func (s *ExplainService) Queues(context.Context) (api.QueuesView, error) {
	return s.Views.queues(s.View()), nil
}

func (vs *Views) queues(v *fsm.View) api.QueuesView {
	return api.QueuesView{Version: api.ViewVersion, Staleness: vs.staleness(v), Policy: v.Settings().Policy}
}
