package cli

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/run"
)

func TestExecute_SuggestsTheRealCommand(t *testing.T) {
	for guess, want := range map[string]string{
		"jobs": "job list", "jobs --all": "job list", "ps -a": "job list", "jobs show x": "job show",
		"cancel x": "kill", "stop x": "kill", "job kill x": "kill", "job logs x": "logs", "job cancel x": "kill", "log x": "logs", "history": "job list --all",
		"secrets": "secret list", "secrets set A": "secret set", "secret add A": "secret set", "users": "user list",
		"schedules": "schedule list", "queues": "queue list", "workers": "worker list",
		"drain w1": "worker drain", "token create": "operator token create", "tokens": "operator token list",
		"secret view": "secret list", "secret new A": "secret set", "worker enable w1": "worker undrain",
		"audit": "operator audit", "ca init": "operator ca init",
		"driver submit": "submit --deploy-mode cluster", "sumbit": "submit", "Status": "status", "help jobs": "job list", "jobs --help": "job list",
		"schedule create": "spark submit --schedule CRON --name NAME ...",
	} {
		code, stdout, stderr := runLine(t, strings.Fields(guess)...)
		if code != cmdutil.ExitUsage || stdout != "" || !strings.Contains(stderr, "use `hearth "+want+"`") {
			t.Errorf("%s: exit code %d, stderr %q; want the suggestion %q", guess, code, stderr, want)
		}
	}
}

func TestExecute_SuggestsNothingUnrelated(t *testing.T) {
	for _, guess := range []string{"frobnicate", "bogus", "xy", "supervisors", "webhook pause", "job list --frobnicate"} {
		if code, _, stderr := runLine(t, strings.Fields(guess)...); code != cmdutil.ExitUsage || strings.Contains(stderr, ": use ") {
			t.Errorf("%s: exit code %d, stderr %q", guess, code, stderr)
		}
	}
}

func TestExecute_SuggestsTheRealFlag(t *testing.T) {
	for guess, want := range map[string]string{
		"logs --folow x": "--follow", "run --timeout 5s x": "--task-timeout", "status --master m1": "--masters",
		"worker --resource gpu=0": "--offer-resource", "job list --json": "-o json", "logs -n 5 x": "--tail",
		"submit --restart always x": "--service or --retries", "secret set A --body x": "the prompt or standard input",
	} {
		wantCode := cmdutil.ExitUsage
		if strings.HasPrefix(guess, "run ") {
			wantCode = run.CodeUsage // lower codes count failed tasks
		}
		if code, _, stderr := runLine(t, strings.Fields(guess)...); code != wantCode || !strings.Contains(stderr, "use "+want+";") {
			t.Errorf("%s: exit code %d, stderr %q; want the suggestion %s", guess, code, stderr, want)
		}
	}
}

func TestHabits_NameRealCommands(t *testing.T) {
	for guess, command := range habits() {
		cmd, rest, err := Tree(cmdutil.Streams{}).Find(strings.Fields(command))
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		if err != nil || !cmd.HasParent() {
			t.Errorf("%s: hearth %s: %v", guess, command, err)
		}
		if _, _, stderr := runLine(t, strings.Fields(guess)...); !strings.Contains(stderr, "use `hearth "+command+"`") {
			t.Errorf("%s: stderr %q lacks the suggestion %q", guess, stderr, command)
		}
	}
}
