package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func runOnMac(t *testing.T, line string) (stdout string, err error) {
	t.Helper()
	var out strings.Builder
	root := newTree(cmdutil.Streams{Out: &out, Err: io.Discard}, refusingHostCommands())
	root.SetArgs(strings.Fields(line))
	err = root.ExecuteContext(t.Context())
	return out.String(), err
}

func visiblePaths(parent *cobra.Command) (paths []string) {
	for _, cmd := range visibleCommands(parent) {
		paths = append(paths, cmd.CommandPath())
		paths = append(paths, visiblePaths(cmd)...)
	}
	return paths
}

func TestMacOS_ListsTheSameCommands(t *testing.T) {
	linux, mac := Tree(cmdutil.Streams{}), newTree(cmdutil.Streams{}, refusingHostCommands())
	if diff := cmp.Diff(visiblePaths(linux), visiblePaths(mac)); diff != "" {
		t.Errorf("commands (-Linux +macOS):\n%s", diff)
	}
}

func TestMacOS_HostCommandsSayThatTheyNeedLinux(t *testing.T) {
	for command, args := range map[string]string{
		"master": "--data-dir d", "worker": "--shared-account --join m1 --cores=4", "dev": "--reset", "demo": "stop d",
		"worker status": "-o json", "worker restart": "", "worker stop": "", "worker rejoin": "-y",
		"worker drain --self": "--wait --data-dir d", "cluster install": "a.bundle --dry-run",
		"operator recover": "--data-dir d", "supervisor": "--state-dir d", "executor": "",
	} {
		_, err := runOnMac(t, command+" "+args)
		if cmdutil.ExitCode(err) != cmdutil.ExitUsage || !strings.Contains(fmt.Sprint(err), "`hearth "+command+"` needs Linux: ") {
			t.Errorf("%s %s: got %v", command, args, err)
		}
	}
}

func TestMacOS_WorkerKeepsItsHelpAndSuggestions(t *testing.T) {
	if out, err := runOnMac(t, "worker --help"); err != nil || !strings.Contains(out, "undrain") {
		t.Errorf("help: got %q, %v", out, err)
	}
	if _, err := runOnMac(t, "worker drein w1"); !strings.Contains(fmt.Sprint(err), "use `hearth worker drain`") {
		t.Errorf("a misspelling: got %v", err)
	}
}
