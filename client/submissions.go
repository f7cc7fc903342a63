package client

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Rerun starts a terminated job again with its settings, files and locked libraries, and with current secrets.
// The new job belongs to the same owner. Rerun does not wait for it.
func (c *Client) Rerun(ctx context.Context, req api.RerunRequest) (api.RunResponse, error) {
	out, err := write(ctx, c, "rerun "+string(req.ID), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (api.RunResponse, error) {
			return m.Rerun(ctx, info, req)
		})
	c.sawIndex(out.Index)
	return out, err
}

// ReadSubmission returns what was submitted for a job or a schedule. It has the names of secrets, not their values.
// Only its authenticated owner with the role submitter gets it whole. For others, likely passwords are masked, and
// embedded files are empty. It needs a leader.
func (c *Client) ReadSubmission(ctx context.Context, req api.SubmissionRequest) (model.JobSpec, error) {
	const what = "read the submission"
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (model.JobSpec, error) {
		return m.ReadSubmission(ctx, rpc.CallInfo{Principal: c.cfg.Principal}, req)
	})
}
