package client

import (
	"context"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/rpc"
)

// Why explains why a job is waiting or has failed. id is as in an api.JobRequest. Like Job, Why checks with the leader
// if id is a name, or if a replica does not have the job.
func (c *Client) Why(ctx context.Context, id string) (api.Why, error) {
	why := func(ctx context.Context, m rpc.MasterClient) (api.Why, error) { return m.Why(ctx, id) }
	out, err := read(ctx, c, "explain "+id, why)
	if mayBeStale(id, err) && c.leaderKnows(ctx, id) {
		return readLeader(ctx, c, "explain "+id, why)
	}
	return out, err
}

// Queues returns the shares and the demand of all queues and users.
func (c *Client) Queues(ctx context.Context) (api.QueuesView, error) {
	return read(ctx, c, "list queues", func(ctx context.Context, m rpc.MasterClient) (api.QueuesView, error) {
		return m.Queues(ctx)
	})
}

// Usage sums what past and current processes were allocated and what they used. With req.ByJob, it lists the jobs
// that waste the most. It follows pages; see api.Page.
func (c *Client) Usage(ctx context.Context, req api.UsageRequest) (api.UsageView, error) {
	return readPages(ctx, c, "read usage", &req.Page,
		func(ctx context.Context, m rpc.MasterClient) (api.UsageView, error) { return m.Usage(ctx, req) },
		func(v *api.UsageView) (*[]api.UsageRow, string) { return &v.Rows, v.NextPageToken })
}

const reasonTimeout = time.Second

// Explainer is the subset of Client that Reason uses.
type Explainer interface {
	Why(ctx context.Context, id string) (api.Why, error)
}

// Reason returns a one-line explanation of why id is waiting, for progress messages. It blocks for
// at most a second.
func Reason(ctx context.Context, c Explainer, id string) string {
	ctx, cancel := context.WithTimeout(ctx, reasonTimeout)
	defer cancel()
	v, err := c.Why(ctx, id)
	switch {
	case err != nil:
		return "reason unavailable: " + err.Error()
	case v.Never:
		return "it cannot start on this cluster as it is: " + v.Text
	case v.Text == "":
		return "not waiting"
	}
	return v.Text
}
