//go:build e2e && spark

package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// floodCallers is the number of concurrent callers for each kind of request. None of them pauses.
const floodCallers = 8

// flooder returns the name of the user who floods in a round.
func flooder(round int) string { return fmt.Sprint("flooder-", round) }

// startFlood makes one user submit, kill, read and send requests that are refused, as fast as the masters let
// him. The other checks of the round show that he harms nobody. stop is idempotent.
func (c *chaosRun) startFlood(t *testing.T, round int) (stop func()) {
	t.Helper()
	cl := c.NewUser(t, flooder(round))
	job := e2e.CommandSpec("flood", 1, "true")
	job.Require = map[string]string{"host": "none"} // it waits, and so takes no cores from the others
	large := job
	large.Files = []model.File{{Name: "data", Mode: 0o600, Data: make([]byte, model.MaxSpecBytes/2)}}
	misplaced := large
	misplaced.Queue = "none"
	submitAndKill := func(ctx context.Context, spec model.JobSpec) error {
		r, err := cl.SubmitJob(ctx, spec)
		if err != nil {
			return err
		}
		return cl.KillJob(ctx, r.Job, "flood")
	}
	requests := []func(context.Context) error{
		func(ctx context.Context) error { return submitAndKill(ctx, job) },
		func(ctx context.Context) error { return submitAndKill(ctx, large) },
		func(ctx context.Context) error { return submitAndKill(ctx, misplaced) },
		func(ctx context.Context) error { return cl.KillJob(ctx, c.spark.App, "not his") },
		func(ctx context.Context) error { _, err := cl.SubmitJob(ctx, job); return err }, // up to his quota
		func(ctx context.Context) error { _, err := cl.Jobs(ctx, api.JobsRequest{All: true}); return err },
		func(ctx context.Context) error {
			_, err := cl.Jobs(ctx, api.JobsRequest{State: model.JobWaiting})
			return err
		},
	}

	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	var accepted, refused atomic.Int64
	for _, request := range requests {
		for range floodCallers {
			callers.Go(func() {
				for ctx.Err() == nil {
					limited, cancel := context.WithTimeout(ctx, e2e.LoadTimeout)
					err := request(limited)
					cancel()
					if err == nil {
						accepted.Add(1)
					} else if errors.Is(err, model.ErrRejected) {
						refused.Add(1)
					}
				}
			})
		}
	}
	return sync.OnceFunc(func() {
		cancel()
		callers.Wait()
		_ = cl.Close() // its connections would look like a leak
		c.seen["flood: accepted"] += int(accepted.Load())
		c.seen["flood: refused"] += int(refused.Load())
	})
}

// removeFlooder checks that the operator can remove the user while he still floods, and that this ends his work.
func (c *chaosRun) removeFlooder(t *testing.T, round int) {
	t.Helper()
	c.await(t, "the flooder is removed", func() string {
		ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
		defer cancel()
		if err := c.Client.RemoveUser(ctx, flooder(round)); err != nil {
			return err.Error()
		}
		list, err := c.Client.Jobs(ctx, api.JobsRequest{})
		if err != nil {
			return err.Error()
		}
		for _, a := range list.Jobs {
			if a.User == flooder(round) {
				return fmt.Sprintf("%s is %s", a.ID, a.State)
			}
		}
		return ""
	})
}
