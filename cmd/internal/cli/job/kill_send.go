package job

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// This file sends the requests of `hearth kill`. A kill frees cores, which the scheduler gives to a waiting job within
// milliseconds. If that job is to be killed too, it must not start, so all jobs are killed in one atomic request.

// killOutcome is what became of one killTarget.
type killOutcome struct {
	sent     bool
	err      error // wraps model.ErrEnded if the target had terminated
	stopping bool  // it may still have a process
}

// request calls send with a timeout of its own. One timeout for all requests would stop a long list halfway.
func (k *killer) request(send func(context.Context) error) error {
	ctx, cancel := cmdutil.WithRequestLimit(k.cmd.Context(), k.cmd, cmdutil.TimeoutOf(k.cmd))
	defer cancel()
	return send(ctx)
}

// send kills the targets and sets their outcomes. It stops early only if the masters do not respond.
func (k *killer) send(targets []*killTarget) error {
	ordered := slices.SortedStableFunc(slices.Values(targets), killOrder)
	jobs := slices.DeleteFunc(slices.Clone(ordered), func(v *killTarget) bool { return v.job == nil })
	if len(jobs) > 1 {
		for part := range slices.Chunk(jobs, api.MaxKillJobs) {
			err := k.request(func(ctx context.Context) error { return k.killTogether(ctx, part) })
			// The cluster's upgrade is not finalized, or the caller may kill only some of the jobs.
			if errors.Is(err, model.ErrRejected) || errors.Is(err, model.ErrInvalid) {
				break
			}
			if err != nil {
				return err
			}
		}
	}
	for _, v := range ordered {
		if v.sent {
			continue
		}
		err := k.request(func(ctx context.Context) error {
			v.sent, v.err = true, v.kill(ctx, k.reason)
			v.stopping = v.err != nil || k.wait || !v.hasStopped(ctx, k.c)
			return ctx.Err()
		})
		if err != nil && v.err != nil {
			v.sent = false
			return v.err
		}
	}
	return nil
}

// killOrder starts as little as possible if the targets need several requests. Jobs without a process come first, then
// arrays, which start further indexes, and executors last. Among equals the latest is first, because a job that leaves
// the head of a queue lets those behind it start.
func killOrder(a, b *killTarget) int {
	rank := func(v *killTarget) int {
		switch {
		case v.job == nil:
			return 3
		case v.job.Allocated.Cores == 0:
			return 0
		case v.job.Completions > 1:
			return 1
		}
		return 2
	}
	if a.job == nil || b.job == nil {
		return cmp.Compare(rank(a), rank(b))
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)),
		cmp.Compare(b.job.SubmittedAt, a.job.SubmittedAt), cmp.Compare(b.id, a.id))
}

// killTogether kills jobs in one request.
func (k *killer) killTogether(ctx context.Context, jobs []*killTarget) error {
	req := api.KillJobsRequest{Reason: k.reason}
	for _, v := range jobs {
		req.Jobs = append(req.Jobs, v.job.ID)
	}
	resp, err := k.c.KillJobs(ctx, req)
	if err != nil {
		return err
	}
	ended, stopping := map[model.JobID]model.JobState{}, map[model.JobID]bool{}
	for _, job := range resp.Ended {
		ended[job.ID] = job.State
	}
	for _, id := range resp.Stopping {
		stopping[id] = true
	}
	for _, v := range jobs {
		v.sent, v.stopping = true, stopping[v.job.ID]
		if state, ok := ended[v.job.ID]; ok {
			v.was, v.err = string(state), model.ErrEnded
		}
	}
	return nil
}

// hasStopped reports whether a target that was just killed is known to have no process.
func (v *killTarget) hasStopped(ctx context.Context, c *cmdutil.Session) bool {
	if v.job == nil || v.job.Allocated.Cores > 0 {
		return false
	}
	job, err := c.Job(ctx, api.JobRequest{ID: v.id, Strong: true}) // one may have been placed since
	return err == nil && job.Terminal && job.Stopping == 0
}
