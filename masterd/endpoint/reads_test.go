package endpoint

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/teststate"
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
	v := endedJobsNamedETL(t, maxMatches+500).View()
	ann, bob := api.Reader{Principal: teststate.Owner}, api.Reader{Principal: "bob"}
	if _, err := findJob(v, ann, "etl"); err == nil || !strings.Contains(err.Error(), "matches at least 1000 jobs") {
		t.Errorf("got %v, want a search that stops at 1000 jobs", err)
	}
	j, err := findLatestJob(v, ann, "etl")
	if err != nil || j.Number != maxMatches+500 {
		t.Errorf("latest job: got %+v, %v, want number %d", j, err, maxMatches+500)
	}
	// Each description allocates, and Bob needs none for the history of Ann.
	if got := testing.AllocsPerRun(1, func() { jobsNamed(v, bob, "etl") }); got > maxMatches {
		t.Errorf("a search for somebody else's name made %.0f allocations, want at most %d", got, maxMatches)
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
