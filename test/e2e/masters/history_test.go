//go:build e2e

package masters

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestHistory_ResultsOutliveNewerJobsAndTheLeader(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	first := string(c.Run(t, "submit", "--wait", "--name", "first", "--completions", "3",
		"--", "sh", "-c", "echo out-$HEARTH_JOB_INDEX").WantCode(t, 0).App(t))
	cl, err := c.Access.Client(client.UserName(), strings.Split(c.MasterList, ",")...) // only the same owner's jobs evict it
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	for range model.MaxEndedApps + 5 {
		r, err := cl.SubmitJob(t.Context(), model.JobSpec{
			Name: "too large", Kind: model.KindService, Executors: 1,
			Profile:     model.Profile{Cores: 99, MemoryMiB: 1},
			ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
		})
		if err == nil {
			err = cl.KillJob(t.Context(), r.Job, "")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c.Leader(t).Proc.Kill9(t)
	c.Run(t, "settings", "set", "history_retention=720h").WantCode(t, 0) // waits for a leader

	c.Run(t, "wait", first).WantCode(t, 0)
	for _, tc := range []struct{ args, want []string }{
		{[]string{"job", "show", first, "-o", "wide"}, []string{"evicted", "3 of 3", "core-seconds", "(worker-"}},
		{[]string{"logs", first}, []string{"out-0", "out-1", "out-2"}},
		{[]string{"logs", "-f", first}, []string{"out-0", "out-1", "out-2"}},
		{[]string{"job", "list", "--all", "--name", "first"}, []string{first, "FINISHED"}},
		{[]string{"worker", "drain", "worker-1"}, []string{c.Workers[0].ID}},
		{[]string{"operator", "raft", "list"}, []string{" master-1 ", " master-2 ", " master-3 "}},
	} {
		out := c.Run(t, tc.args...).WantCode(t, 0).Stdout
		for _, want := range tc.want {
			if !strings.Contains(out, want) {
				t.Errorf("%v: output lacks %q:\n%s", tc.args, want, out)
			}
		}
	}
}
