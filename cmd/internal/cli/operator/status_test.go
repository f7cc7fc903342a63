package operator

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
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
		if want := "\naccess: " + c.want + "\n"; !strings.Contains(out.String(), want) {
			t.Errorf("status, tls %q and tokens %s: got %q, want the line %q", c.dir, c.tokens, out.String(), want)
		}
	}
	var out strings.Builder
	if err := statusTable(&out, StatusView{}); err != nil || strings.Contains(out.String(), "access:") {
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
	for _, want := range []string{"no leader for 1.2s", "m1", "index 7", "1 of 3 voters"} {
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
		err := statusTable(&out, StatusView{cluster, attention.List(&cluster, nil, time.Now(), attention.Details{})})
		if err != nil || strings.Contains(out.String(), "m3: it is down") == alive {
			t.Errorf("m3 alive %t: got %q and %v", alive, &out, err)
		}
	}
}
