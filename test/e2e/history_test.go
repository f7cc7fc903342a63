//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
)

func TestHistory_ResultsOutliveNewerJobsAndTheLeader(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 2, cores: 4})
	first := string(c.run(t, "submit", "--wait", "--name", "first", "--completions", "3", "--", "sh", "-c", "echo out-$HEARTH_JOB_INDEX").wantCode(t, 0).app(t))
	cl, err := c.access.client("ann", strings.Split(c.masterList, ",")...)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	for range model.MaxEndedApps + 5 {
		r, err := cl.RegisterApp(t.Context(), model.AppSpec{
			Name: "too large", Kind: model.KindService, Executors: 1,
			Profile: model.Profile{Cores: 99, MemoryMiB: 1}, Command: model.Command{Argv: []string{"true"}},
		})
		if err == nil {
			err = cl.KillApp(t.Context(), r.App, "")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c.leader(t).proc.kill9(t)
	c.run(t, "settings", "set", "history_retention=720h").wantCode(t, 0) // waits for a leader

	c.run(t, "wait", first).wantCode(t, 0)
	for _, tc := range []struct{ args, want []string }{
		{[]string{"app", first}, []string{"archived", "3 of 3", "core-seconds", "(worker-"}},
		{[]string{"logs", first}, []string{"out-0", "out-1", "out-2"}},
		{[]string{"logs", "-f", first}, []string{"out-0", "out-1", "out-2"}},
		{[]string{"history", "--name", "first"}, []string{first, "FINISHED"}},
		{[]string{"drain", "worker-1"}, []string{c.workers[0].ID}},
		{[]string{"operator", "raft", "list"}, []string{"master-1\n", "master-2\n", "master-3\n"}},
	} {
		out := c.run(t, tc.args...).wantCode(t, 0).stdout
		for _, want := range tc.want {
			if !strings.Contains(out, want) {
				t.Errorf("%v: output lacks %q:\n%s", tc.args, want, out)
			}
		}
	}
}
