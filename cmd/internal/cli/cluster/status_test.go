package cluster

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

func TestStatus_AccessMode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		dir, tokens, want string
	}{
		{"", config.TokensOptional, "authentication is disabled; all clients have operator access"},
		{"", config.TokensRequired, "token required; TLS is disabled"},
		{"tls", config.TokensOptional, "client certificate required; all certificate holders have operator access"},
		{"tls", config.TokensRequired, "TLS and token required"},
	} {
		var out strings.Builder
		view := api.ClusterView{Access: api.AccessOf(c.dir != "", c.tokens == config.TokensRequired)}
		if err := statusTable(&out, StatusView{ClusterView: view}); err != nil {
			t.Fatal(err)
		}
		if want := "\nAccess    " + c.want + "\n"; !strings.Contains(out.String(), want) {
			t.Errorf("status, tls %q and tokens %s: got %q, want the line %q", c.dir, c.tokens, out.String(), want)
		}
	}
	var out strings.Builder
	if err := statusTable(&out, StatusView{}); err != nil || strings.Contains(out.String(), "Access") {
		t.Errorf("no access mode: got %q and %v, want no line", out.String(), err)
	}
}

func TestStatus_WarnsWithoutLeader(t *testing.T) {
	var errs bytes.Buffer
	if err := checkLeader(&errs, api.Staleness{Master: "m1", Leader: "m2"}, api.Quorum{}); err != nil || errs.Len() > 0 {
		t.Errorf("with a leader: got error %v and %q", err, errs.String())
	}
	err := checkLeader(&errs, api.Staleness{Master: "m1", LeaderlessFor: 1234, AppliedIndex: 7}, api.Quorum{Voters: 3, Reachable: 1})
	if err == nil || cmdutil.ExitCode(err) != cmdutil.ExitNoLeader {
		t.Errorf("without a leader: got error %v, want exit code %d", err, cmdutil.ExitNoLeader)
	}
	for _, want := range []string{"no leader for 1s", "m1", "1 of 3 voters"} {
		if !strings.Contains(errs.String(), want) {
			t.Errorf("%q is missing in %q", want, errs.String())
		}
	}
}

func TestStatus_WarnsAboutDeadVoter(t *testing.T) {
	for _, alive := range []bool{true, false} {
		var out strings.Builder
		cluster := api.ClusterView{
			Staleness: api.Staleness{Master: "m1", Leader: "m1"},
			Masters:   []api.MasterView{{ID: "m1", Voter: true, Alive: true}, {ID: "m2", Voter: true, Alive: true}, {ID: "m3", Voter: true, Alive: alive}},
		}
		err := statusTable(&out, statusOf(cluster))
		if err != nil || strings.Contains(out.String(), "m3: it is down") == alive {
			t.Errorf("m3 alive %t: got %q and %v", alive, &out, err)
		}
	}
}

func statusOf(c api.ClusterView) StatusView {
	details := attention.Details{Why: func(model.JobID) api.Why { return api.Why{} }}
	return StatusView{c, attention.Health(c), attention.List(&c, nil, time.Now(), details)}
}

// largeCluster has 1,000 workers, of which every tenth is dead, and 5,000 jobs.
func largeCluster() api.ClusterView {
	c := api.ClusterView{
		Epoch: 3, StateHash: "5eed", FeatureLevel: 1, MaxFeatureLevel: 1, ActiveJobs: 5000,
		Staleness: api.Staleness{Master: "m", Leader: "m", AppliedIndex: 7, Term: 2},
	}
	for i := range 3 {
		c.Masters = append(c.Masters, api.MasterView{
			ID: model.MasterID(fmt.Sprintf("master-20261130061500-%08x", i)), Name: clitest.LongName, Role: model.MasterStandby,
			Voter: true, Alive: true, Healthy: true, HTTPAddr: clitest.LongName + ":8080",
		})
	}
	for i := range 1000 {
		w := busyWorker(i)
		if i%10 == 0 {
			w.State, w.Active, w.Reason = model.WorkerDead, false, clitest.LongText
		}
		c.Workers = append(c.Workers, w)
	}
	for i := range attention.MaxStatusJobs {
		c.Jobs = append(c.Jobs, api.JobView{ID: model.JobID(fmt.Sprintf("driver-20261130061500-%04d", i)), State: model.JobRunning, Live: 1})
	}
	return c
}

func TestStatus_BeginsWithHealthAndStaysShort(t *testing.T) {
	t.Parallel()
	table := func(w io.Writer) error { return statusTable(w, statusOf(largeCluster())) }
	short, wide := clitest.Render(t, cmdutil.FormatTable, table), clitest.Render(t, cmdutil.FormatWide, table)
	if want := "The cluster is degraded: 100 workers are dead.\n"; !strings.HasPrefix(short, want) || strings.Count(short, "\n") > 50 {
		t.Errorf("want at most 50 lines that begin with %q, got:\n%s", want, short)
	}
	clitest.WantFit(t, short)
	clitest.WantWords(t, short, "Workers 900 ALIVE, 100 DEAD", "cores 115200 86400 28800 57825.0", "gpu 1800 900 900",
		"and 95 more", "and 4990 more (hearth job list)")
	for _, internal := range []string{"epoch 3", "index 7", "term 2", "feature level 1", "state hash 5eed"} {
		if strings.Contains(short, internal) || !strings.Contains(wide, internal) {
			t.Errorf("want %q only with -o wide", internal)
		}
	}
}

func TestStatus_SaysHowLongAProblemHasLasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := []attention.Item{{Since: model.RFC3339(time.Now().Add(-50 * time.Second).UnixMilli())}}
		table := func(w io.Writer) error { printAttention(w, items); return nil }
		clitest.WantWords(t, clitest.Render(t, cmdutil.FormatTable, table), "(for 50s)")
		clitest.WantWords(t, clitest.Render(t, cmdutil.FormatWide, table), "(since 1999-12-31T23:59:10Z)")
	})
}

func TestStatus_NamesEveryProblemAndWorker(t *testing.T) {
	up := api.MasterView{Voter: true, Alive: true, Healthy: true}
	v := statusOf(api.ClusterView{
		Staleness: api.Staleness{Leader: "m1"},
		Masters:   []api.MasterView{up, up, {Voter: true}},
		Workers: []api.WorkerView{
			{ID: "worker-a", Name: "node1", State: model.WorkerUnreachable},
			{ID: "worker-b", Name: "node2", State: model.WorkerAlive},
		},
		Alarms: []api.AlarmView{{Kind: api.AlarmWorkerUnhealthy, Subject: "worker-b"}},
	})
	var out strings.Builder
	if err := statusTable(&out, v); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"is down; the next master failure costs the quorum; 1 worker is unreachable; 1 worker is unhealthy.",
		"WORKER_UNREACHABLE node1:", "ALARM node2:",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
