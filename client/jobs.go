package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// DriverFromEnv returns the cluster-mode driver attempt identified by the environment variables
// that a worker sets. id is empty if there is none.
func DriverFromEnv(env []string) (id model.JobID, attempt int) {
	for _, kv := range env {
		if v, ok := strings.CutPrefix(kv, "HEARTH_DRIVER_ID="); ok {
			id = model.JobID(v)
		}
		if v, ok := strings.CutPrefix(kv, "HEARTH_DRIVER_ATTEMPT="); ok {
			attempt, _ = strconv.Atoi(v) // 0 on error, rejected below
		}
	}
	if !model.ValidDriverID(id) || attempt < 1 {
		return "", 0
	}
	return id, attempt
}

// SubmitJob submits a job of any kind under a new request ID. It does not wait for the job to start.
func (c *Client) SubmitJob(ctx context.Context, spec model.JobSpec) (api.SubmitJobResponse, error) {
	return c.SubmitJobWithID(ctx, c.NewRequestID(), spec)
}

// SubmitJobWithID submits a job. Calls with the same request ID return the same job, even from different clients.
// An application belongs to the client's cluster-mode driver, if it has one; see Config.Driver.
func (c *Client) SubmitJobWithID(
	ctx context.Context, requestID string, spec model.JobSpec,
) (api.SubmitJobResponse, error) {
	if !spec.IsDriver() && spec.Driver == "" {
		spec.Driver, spec.Attempt = c.cfg.Driver, c.cfg.Attempt
	}
	if err := c.checkFeatureLevel(ctx, &spec); err != nil {
		return api.SubmitJobResponse{}, err
	}
	var out api.SubmitJobResponse
	err := c.mutate(ctx, "submit job "+spec.Name, requestID,
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (err error) {
			out, err = m.SubmitJob(ctx, info, spec)
			return err
		})
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	c.sawIndex(out.Index)
	c.leader.Hint(out.LeaderAddr)
	out.Warning = c.withClearKeysWarning(ctx, out.Warning, &spec.ProcessSpec)
	return out, nil
}

// FinishApp reports an application's final state on behalf of its driver.
func (c *Client) FinishApp(ctx context.Context, req api.FinishAppRequest) error {
	return c.mutate(ctx, "finish application "+string(req.App), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.FinishApp(ctx, info, req)
		})
}

// KillJob kills a job. An application is KILLED immediately, and a running driver becomes terminal when its process
// exits.
func (c *Client) KillJob(ctx context.Context, id model.JobID, reason string) error {
	return c.mutate(ctx, "kill job "+string(id), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillJob(ctx, info, id, reason)
		})
}

// KillJobs kills up to api.MaxKillJobs jobs atomically, so that none of them starts on the cores of another. Jobs that
// have terminated or are unknown are no error; the response lists them. It kills nothing and returns model.ErrRejected
// if the caller may not kill one of the active jobs, or if the cluster is below feature level 2.
func (c *Client) KillJobs(ctx context.Context, req api.KillJobsRequest) (api.KillJobsResponse, error) {
	return write(ctx, c, "kill "+model.Plural(len(req.Jobs), "job"), c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) (api.KillJobsResponse, error) {
			return m.KillJobs(ctx, info, req)
		})
}

// KillDrivers kills all cluster-mode drivers. It requires the operator role.
func (c *Client) KillDrivers(ctx context.Context, reason string) error {
	return c.mutate(ctx, "kill all drivers", c.NewRequestID(),
		func(ctx context.Context, m rpc.MasterClient, info rpc.CallInfo) error {
			return m.KillDrivers(ctx, info, reason)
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

// Jobs lists the jobs that req selects. It follows pages; see api.Page.
func (c *Client) Jobs(ctx context.Context, req api.JobsRequest) (api.JobsResponse, error) {
	out, err := readPages(ctx, c, "list jobs", &req.Page,
		func(ctx context.Context, m rpc.MasterClient) (api.JobsResponse, error) { return m.Jobs(ctx, req) },
		func(v *api.JobsResponse) (*[]api.JobView, string) { return &v.Jobs, v.NextPageToken })
	out.Jobs = withoutRepeats(out.Jobs, func(j *api.JobView) model.JobID { return j.ID })
	return out, err
}

// Job returns a job and its processes. If a replica does not have the job, Job checks with the leader, because the
// replica may lag. So it does for a name, which such a replica could take for an earlier job. If the leader is
// unavailable, the replica's result stands.
func (c *Client) Job(ctx context.Context, req api.JobRequest) (api.JobView, error) {
	if req.Strong {
		return c.jobFromLeader(ctx, req)
	}
	view, err := read(ctx, c, "look up job "+req.ID,
		func(ctx context.Context, m rpc.MasterClient) (api.JobView, error) { return m.Job(ctx, req) })
	if !mayBeStale(req.ID, err) {
		return view, err
	}
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	if current, leaderErr := c.jobFromLeader(ctx, req); definite(leaderErr) {
		return current, leaderErr
	}
	return view, err
}

// mayBeStale reports whether a replica's lookup of id, which returned err, could have another result on the leader.
func mayBeStale(id string, err error) bool {
	if _, notID := model.JobID(id).Number(); notID != nil {
		return definite(err)
	}
	return errors.Is(err, model.ErrNotFound)
}

// definite reports whether err is the result of a lookup, and not a failure to make it.
func definite(err error) bool {
	return err == nil || errors.Is(err, model.ErrNotFound) || errors.Is(err, model.ErrInvalid)
}

// jobFromLeader makes req a strong read.
func (c *Client) jobFromLeader(ctx context.Context, req api.JobRequest) (api.JobView, error) {
	req.Strong = true
	return readLeader(ctx, c, "look up job "+req.ID,
		func(ctx context.Context, m rpc.MasterClient) (api.JobView, error) { return m.Job(ctx, req) })
}

// WaitJob blocks until the job's ChangeIndex exceeds after or the job terminates. It returns the view that Job
// returns with RecordOnly. The index does not follow every change of an executor; poll Job for those.
func (c *Client) WaitJob(ctx context.Context, id model.JobID, after uint64) (api.JobView, error) {
	what := "wait for job " + string(id)
	for {
		view, err := readFrom(ctx, c, c.reader, call{what: what, timeout: WaitSlice},
			func(ctx context.Context, m rpc.MasterClient) (api.JobView, error) {
				return m.WaitJob(ctx, api.WaitJobRequest{Job: id, After: after})
			})
		changed := view.ChangeIndex > after || view.Terminal
		if err == nil && changed {
			return view, nil
		}
		if errors.Is(err, model.ErrNotFound) {
			// If the leader has the job, keep waiting for the replica to catch up.
			_, err = c.jobFromLeader(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
		}
		if err != nil {
			return api.JobView{}, err
		}
		if err := retry.Sleep(ctx, RetryMax/2); err != nil {
			return api.JobView{}, fmt.Errorf("%s: %w: %w", what, model.ErrUnavailable, err)
		}
	}
}

// WaitEnded blocks until the job terminates.
func (c *Client) WaitEnded(ctx context.Context, id model.JobID) (api.JobView, error) {
	var after uint64
	for {
		view, err := c.WaitJob(ctx, id, after)
		if err != nil || view.Terminal {
			return view, err
		}
		after = view.ChangeIndex
	}
}

// WaitStopped blocks until a job has terminated and all its processes have exited, and returns its last view. id is
// a full ID. It does not wait for the jobs that this one replaces; see
// api.JobView.Replaces. A job that has expired from the history yields model.ErrNotFound.
func (c *Client) WaitStopped(ctx context.Context, id model.JobID) (api.JobView, error) {
	return c.pollJob(ctx, id, func(job api.JobView) bool { return job.Terminal && job.Stopping == 0 })
}

// WaitExited blocks until an executor that has been placed has exited, or is lost.
func (c *Client) WaitExited(ctx context.Context, ref model.ExecutorRef) error {
	runs := func(e api.ExecutorView) bool { return e.Job == ref.Job && e.ID == ref.Executor && !e.Terminal }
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
		job, err := c.jobFromLeader(ctx, api.JobRequest{ID: string(id)})
		if err != nil || done(job) {
			return job, err
		}
		if err := retry.Sleep(ctx, delay); err != nil {
			return job, fmt.Errorf("wait for the processes of %s: %w", id, err)
		}
	}
}
