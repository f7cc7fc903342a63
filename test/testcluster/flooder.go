//go:build linux

package testcluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	// A burst has floodGroups of each kind of request. Requests take no virtual time, so only their concurrency
	// can fill a master's queues.
	floodGroups   = 4
	maxFloodPause = 2 * time.Second
)

// startFlooder makes one user send bursts of submissions, kills, refused requests and reads until stop is
// called. A burst does not wait for the previous one, so they pile up during an outage. Check verifies the
// flooder's submissions like any other.
func (c *Cluster) startFlooder() (stop func()) {
	c.t.Helper()
	cl, rnd := c.ClientAs("flooder", "flooder"), newRand(c.Rand.Int63())
	requests := []func(ctx context.Context, name string){ // they ignore errors, because the cluster may be unavailable
		func(ctx context.Context, name string) {
			spec := Sleepers(name, 1)
			spec.Kind, spec.Completions, spec.Require = model.KindBatch, 1, map[string]string{"host": "none"}
			if app, err := c.TrySubmit(cl, spec, loadTimeout); err == nil { //nolint:contextcheck // stop lets it end
				_ = cl.KillJob(ctx, app, "flood")
			}
		},
		func(_ context.Context, name string) {
			spec := Sleepers(name+"-refused", 1)
			spec.Queue = "none"
			_, _ = c.TrySubmit(cl, spec, loadTimeout) //nolint:contextcheck // as above
		},
		func(ctx context.Context, name string) {
			_, _ = cl.RunSchedule(ctx, api.RunScheduleRequest{Schedule: api.ScheduleRef{Name: name}})
		},
		func(ctx context.Context, _ string) { _, _ = cl.Jobs(ctx, api.JobsRequest{All: true}) },
		func(ctx context.Context, _ string) { _, _ = cl.Jobs(ctx, api.JobsRequest{State: model.JobWaiting}) },
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for burst := 0; retry.Sleep(ctx, time.Duration(rnd.Int63n(int64(maxFloodPause)))) == nil; burst++ {
			for group := range floodGroups {
				for _, request := range requests {
					wg.Go(func() { request(ctx, fmt.Sprintf("flood-%d-%d", burst, group)) })
				}
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
