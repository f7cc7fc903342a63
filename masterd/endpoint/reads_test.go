package endpoint

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/support/teststate"
)

// endedJobsNamedETL returns a replica whose history has n jobs with the same name.
func endedJobsNamedETL(t *testing.T, n int) *Views {
	r := newUsageRig(t)
	for range n {
		r.exit(r.start(batchJob("etl", 1, 512)), 0)
	}
	now := time.UnixMilli(usageEpoch + r.View().Tick())
	return &Views{View: r.View, Node: stoppedNode{}, Wall: func() time.Time { return now }}
}

func TestFindJob_CommonNameDescribesFewJobs(t *testing.T) {
	const jobs = maxMatches + 500
	v := endedJobsNamedETL(t, jobs).View()
	ann, bob := api.Reader{Principal: teststate.Owner}, api.Reader{Principal: "bob"}
	if j, err := findJob(v, ann, "etl"); err != nil || j.Number != jobs {
		t.Errorf("got %+v, %v, want number %d", j, err, jobs)
	}
	// Each description of a job in the history allocates. Neither of them needs one.
	for _, who := range []api.Reader{ann, bob} {
		if got := testing.AllocsPerRun(1, func() { _, _ = findJob(v, who, "etl") }); got > jobs {
			t.Errorf("the search of %s made %.0f allocations, want at most %d", who.Principal, got, jobs)
		}
	}
}

func TestUsage_StopsWhenCancelled(t *testing.T) {
	vs := endedJobsNamedETL(t, 300)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var err error
	allocations := testing.AllocsPerRun(1, func() { _, err = vs.usage(ctx, vs.View(), api.UsageRequest{ByJob: true}, vs.Wall()) })
	if !errors.Is(err, context.Canceled) || allocations > 100 {
		t.Errorf("got %v after %.0f allocations, want context.Canceled before it has visited 300 jobs", err, allocations)
	}
}
