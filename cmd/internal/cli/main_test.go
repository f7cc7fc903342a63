package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

// runLine runs a command line in this process.
func runLine(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = execute(t.Context(), args, cmdutil.Streams{In: strings.NewReader(""), Out: &out, Err: &errs, Env: []string{"HOME=/nonexistent"}})
	return code, out.String(), errs.String()
}

func TestExecute_OneErrorPerLine(t *testing.T) {
	code, stdout, stderr := runLine(t, "worker", "--cores", "x", "--memory", "y")
	if code != cmdutil.ExitUsage || stdout != "" {
		t.Errorf("got exit code %d and output %q", code, stdout)
	}
	lines := strings.Split(strings.TrimSuffix(stderr, "\n"), "\n")
	if len(lines) != 3 {
		t.Errorf("got %d lines, want a header and two errors:\n%s", len(lines), stderr)
	}
	for _, l := range lines {
		if !strings.HasPrefix(l, "hearth: ") {
			t.Errorf("line %q does not name the program", l)
		}
	}
}

func TestExecute_HelpRejectsUnknownSubcommand(t *testing.T) {
	for line, unknown := range map[string]bool{
		"bogus --help": true, "operator bogus -h": true, "--help": false, "--help run": false, "help operator": false, "logs bogus --help": false,
	} {
		code, stdout, stderr := runLine(t, strings.Fields(line)...)
		if (code == cmdutil.ExitUsage) != unknown || (stdout == "") != unknown || strings.Contains(stderr, `unknown command "bogus"`) != unknown {
			t.Errorf("%s: exit code %d, %d bytes of help, stderr %q", line, code, len(stdout), stderr)
		}
	}
}

func TestTree_CommandsHaveHelp(t *testing.T) {
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: short text %q: want one without a full stop", c.CommandPath(), c.Short)
		}
		if c.RunE == nil {
			t.Errorf("%s: no RunE", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			if sub.Name() != "completion" { // provided by cobra
				walk(sub)
			}
		}
	}
	walk(Tree(cmdutil.Streams{}))
}

func TestHelp_ExitsZero(t *testing.T) {
	for _, command := range []string{
		"master", "worker", "demo", "run", "submit", "wait", "status",
		"job", "queue", "logs", "kill", "settings", "operator", "version", "supervisor", "executor",
	} {
		code, stdout, stderr := runLine(t, command, "--help")
		if code != cmdutil.ExitOK || !strings.Contains(stdout, "Usage:") || stderr != "" {
			t.Errorf("%s --help: got exit code %d, output %q, errors %q", command, code, stdout, stderr)
		}
	}
}

func TestWorkerCommands_NoWorker(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "none")
	for _, command := range []string{"status", "restart", "stop", "rejoin"} {
		code, stdout, stderr := runLine(t, "worker", command, "--data-dir", dir)
		if code != cmdutil.ExitFailed || stdout != "" || !strings.Contains(stderr, dir) && !strings.Contains(stderr, "not a worker data directory") {
			t.Errorf("%s: exit code %d, output %q, errors %q", command, code, stdout, stderr)
		}
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s created the directory: %v", command, err)
		}
	}
}

func TestWorkerCommands_UsageErrors(t *testing.T) {
	for _, args := range [][]string{
		{"restart", "--window", "1s"},
		{"restart", "--window", "1h"},
		{"restart", "now"},
		{"stop", "--window", "30s"},
		{"stop", "--force"},
		{"status", "-o", "xml"},
		{"rejoin", "please"},
		{"frobnicate"},
	} {
		if code, _, stderr := runLine(t, append([]string{"worker"}, args...)...); code != cmdutil.ExitUsage || stderr == "" {
			t.Errorf("%q: exit code %d, errors %q", args, code, stderr)
		}
	}
}
