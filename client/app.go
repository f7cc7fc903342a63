package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// SubmitJob registers an application under a new request ID.
func (c *Client) SubmitJob(ctx context.Context, spec model.JobSpec) (api.SubmitJobResponse, error) {
	return c.SubmitJobWithID(ctx, c.NewRequestID(), spec)
}

// SubmitJobWithID registers an application. Calls with the same request ID return the same
// application, even from different clients.
func (c *Client) SubmitJobWithID(
	ctx context.Context, requestID string, spec model.JobSpec,
) (api.SubmitJobResponse, error) {
	spec = c.owned(spec)
	var out api.SubmitJobResponse
	err := c.mutate(ctx, "register application "+spec.Name, requestID,
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
			out, err = m.SubmitJob(ctx, info, spec)
			return err
		})
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	c.sawIndex(out.Index)
	c.leader.Hint(out.LeaderAddr)
	return out, nil
}

// FinishApp reports an application's final state on behalf of its driver.
func (c *Client) FinishApp(ctx context.Context, req api.FinishAppRequest) error {
	return c.mutate(ctx, "finish application "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.FinishApp(ctx, info, req)
		})
}

// KillJob terminates an application as KILLED.
func (c *Client) KillJob(ctx context.Context, app model.JobID, reason string) error {
	return c.mutate(ctx, "kill application "+string(app), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillJob(ctx, info, app, reason)
		})
}

// KillExecutors kills executors. They are replaced unless the target is lowered.
func (c *Client) KillExecutors(ctx context.Context, req api.KillExecutorsRequest) error {
	return c.mutate(ctx, "kill executors of "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillExecutors(ctx, info, req)
		})
}

// SetTargets sets the target executor count per profile.
func (c *Client) SetTargets(ctx context.Context, req api.SetTargetsRequest) error {
	return c.mutate(ctx, "set executor targets of "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.SetTargets(ctx, info, req)
		})
}

// Apps lists applications, or with req.Merge jobs. It follows pages; see api.Page.
func (c *Client) Apps(ctx context.Context, req api.AppsRequest) (api.AppsResponse, error) {
	out, err := readPages(ctx, c, "list applications", &req.Page,
		func(ctx context.Context, m rpc.MasterClient) (api.AppsResponse, error) { return m.Apps(ctx, req) },
		func(v *api.AppsResponse) (*[]api.JobView, string) { return &v.Apps, v.NextPageToken })
	out.Apps = withoutRepeats(out.Apps, func(a *api.JobView) model.JobID { return a.ID })
	return out, err
}

// History lists the history. It follows pages; see api.Page.
func (c *Client) History(ctx context.Context, req api.HistoryRequest) (api.HistoryView, error) {
	return readPages(ctx, c, "list the history", &req.Page,
		func(ctx context.Context, m rpc.MasterClient) (api.HistoryView, error) { return m.History(ctx, req) },
		func(v *api.HistoryView) (*[]api.HistoryRecordView, string) { return &v.Records, v.NextPageToken })
}

// App returns an application and its executors, or with req.Merge a job. If a replica does not have it, App
// checks with the leader. So it does for a name, which a replica that lags could take for an earlier job.
func (c *Client) App(ctx context.Context, req api.AppRequest) (api.JobView, error) {
	action, strong := "describe application ", c.strongApp
	if req.Merge {
		action, strong = "describe job ", c.strongJob
	}
	if req.Strong {
		return strong(ctx, req.ID)
	}
	fromReplica := func(ctx context.Context, m rpc.MasterClient) (api.JobView, error) { return m.App(ctx, req) }
	if _, err := model.JobID(req.ID).Number(); err == nil || !req.Merge {
		return getView(ctx, c, action, req.ID, strong, fromReplica)
	}
	view, err := read(ctx, c, action+req.ID, fromReplica)
	if !definite(err) {
		return view, err
	}
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	if current, strongErr := strong(ctx, req.ID); definite(strongErr) {
		return current, strongErr
	}
	return view, err
}

// definite reports whether err is the result of a lookup, and not a failure to make it.
func definite(err error) bool {
	return err == nil || errors.Is(err, model.ErrNotFound) || errors.Is(err, model.ErrInvalid)
}

// Job returns a job: an application on its own, or a cluster-mode driver with its applications. id is the ID of
// either, a unique prefix, or the name of one of the caller's jobs; see api.AppRequest.Merge.
func (c *Client) Job(ctx context.Context, id string) (api.JobView, error) {
	return c.App(ctx, api.AppRequest{ID: id, Merge: true})
}

// WaitJob blocks until the application's ChangeIndex exceeds after or the application terminates.
// The index does not follow every change of an executor; poll App for those.
func (c *Client) WaitJob(ctx context.Context, id model.JobID, after uint64) (api.JobView, error) {
	return waitView(ctx, c, "wait for application ", string(id), c.strongApp,
		func(ctx context.Context, m rpc.MasterClient) (api.JobView, bool, error) {
			v, err := m.WaitJob(ctx, api.WaitJobRequest{Job: id, After: after})
			return v, v.ChangeIndex > after || v.Terminal, err
		})
}

func (c *Client) strongApp(ctx context.Context, id string) (api.JobView, error) {
	what := "describe application " + id
	return readLeader(ctx, c, what, func(ctx context.Context, m rpc.MasterClient) (api.JobView, error) {
		return m.App(ctx, api.AppRequest{ID: id, Strong: true})
	})
}

func (c *Client) strongJob(ctx context.Context, id string) (api.JobView, error) {
	return readLeader(ctx, c, "describe job "+id, func(ctx context.Context, m rpc.MasterClient) (api.JobView, error) {
		return m.App(ctx, api.AppRequest{ID: id, Strong: true, Merge: true})
	})
}

// WaitEnded blocks until the application terminates.
func (c *Client) WaitEnded(ctx context.Context, app model.JobID) (api.JobView, error) {
	var after uint64
	for {
		view, err := c.WaitJob(ctx, app, after)
		if err != nil || view.Terminal {
			return view, err
		}
		after = view.ChangeIndex
	}
}

// WaitStopped blocks until a job has terminated and all its processes have exited, and returns its last view. id is
// the full ID of a driver or an application. It does not wait for the jobs that this one replaces; see
// api.JobView.Replaces. A job that has expired from the history yields model.ErrNotFound.
func (c *Client) WaitStopped(ctx context.Context, id model.JobID) (api.JobView, error) {
	return c.pollJob(ctx, id, func(job api.JobView) bool { return job.Terminal && job.Stopping == 0 })
}

// WaitExited blocks until an executor that has been placed has exited, or is lost.
func (c *Client) WaitExited(ctx context.Context, ref model.ExecutorRef) error {
	runs := func(e api.ExecutorView) bool { return e.App == ref.Job && e.ID == ref.Executor && !e.Terminal }
	_, err := c.pollJob(ctx, ref.Job, func(job api.JobView) bool { return !slices.ContainsFunc(job.Executors, runs) })
	return err
}

// The bounds of the time between two reads of pollJob.
const (
	pollFirst = 20 * time.Millisecond
	pollMax   = time.Second
)

// pollJob reads a job until done returns true. It asks the leader, because a replica may not know the job or its
// executors yet.
func (c *Client) pollJob(ctx context.Context, id model.JobID, done func(api.JobView) bool) (api.JobView, error) {
	for delay := pollFirst; ; delay = min(2*delay, pollMax) {
		job, err := c.strongJob(ctx, string(id))
		if err != nil || done(job) {
			return job, err
		}
		if err := retry.Sleep(ctx, delay); err != nil {
			return job, fmt.Errorf("wait for the processes of %s: %w", id, err)
		}
	}
}
