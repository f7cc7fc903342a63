package endpoint

import (
	"context"
	"errors"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
)

// KillJobs kills jobs in one command. The response is derived from the state, and not from the command's result, so
// a retry after a failover gets it too.
func (s *ClusterService) KillJobs(
	ctx context.Context, call rpc.CallInfo, req api.KillJobsRequest,
) (resp api.KillJobsResponse, err error) {
	kill := &replogv1.KillJobs{Reason: killReason(call, req.Reason)}
	listed := make(map[model.JobID]bool, len(req.Jobs))
	for _, id := range req.Jobs {
		if !listed[id] {
			listed[id] = true
			kill.Jobs = append(kill.Jobs, string(id))
		}
	}
	before := s.View()
	_, err = s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillJobs{KillJobs: kill}})
	if err != nil && !errors.Is(err, model.ErrEnded) {
		return resp, err
	}
	after := s.View()
	for _, text := range kill.GetJobs() {
		id := model.JobID(text)
		j, ok := after.JobOrEvicted(id)
		if !ok { // the killed jobs can overflow a small history
			j, ok = before.JobOrEvicted(id)
		}
		switch {
		case !ok:
			resp.Ended = append(resp.Ended, api.EndedJob{ID: id})
		case j.State.Terminal() && j.State != model.JobKilled:
			resp.Ended = append(resp.Ended, api.EndedJob{ID: id, State: j.Outcome()})
		}
		if after.StoppingProcesses(id) > 0 {
			resp.Stopping = append(resp.Stopping, id)
		}
	}
	return resp, nil
}
