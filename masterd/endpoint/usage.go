package endpoint

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
)

// Usage sums past and current allocations.
func (s *ExplainService) Usage(_ context.Context, req api.UsageRequest) (api.UsageView, error) {
	return s.Views.usage(s.View(), req), nil
}

func (vs *Views) usage(v *fsm.View, _ api.UsageRequest) api.UsageView {
	return api.UsageView{Version: api.ViewVersion, Staleness: vs.staleness(v)}
}
