package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

const (
	// maxUngrouped is the number of flags of its own that a command may list without groups.
	maxUngrouped = 8
	// maxInHelp is the number of flags that --help may list, including the connection flags.
	maxInHelp = 22
)

// allCommands returns cmd and all commands below it.
func allCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

// helpOf returns what the user sees for --help-all.
func helpOf(t *testing.T, command string) string {
	t.Helper()
	return outputOf(t, command+" --help-all")
}

// outputOf runs a command line that starts with "hearth" and must succeed.
func outputOf(t *testing.T, line string) string {
	t.Helper()
	code, stdout, stderr := runLine(t, strings.Fields(line)[1:]...)
	if code != cmdutil.ExitOK || stderr != "" {
		t.Fatalf("%s: exit code %d, errors %q", line, code, stderr)
	}
	return stdout
}

var (
	// flagRow matches the first line of a flag in help. Wrapped descriptions are indented further.
	flagRow = regexp.MustCompile(`(?m)^  (?:-\w, |    )--([\w-]+)`)
	// flagHeading matches the title of a group of flags.
	flagHeading = regexp.MustCompile(`(?m)^(.*[Ff]lags.*):$`)
)

// captures returns the first group of each match in the part of help that follows the description.
func captures(pattern *regexp.Regexp, help string) []string {
	_, usage, _ := strings.Cut(help, "\nUsage:\n")
	var out []string
	for _, m := range pattern.FindAllStringSubmatch(usage, -1) {
		out = append(out, m[1])
	}
	return out
}

func TestHelp_LongListsOfFlagsAreGrouped(t *testing.T) {
	// This tree has not run, so it lacks --help and --version, which cobra adds.
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		own := 0
		var ungrouped []string
		for _, group := range cmdutil.FlagGroups(cmd) {
			if group.Title != cmdutil.ConnectionFlags {
				own += len(group.Flags)
			}
			if group.Title == cmdutil.PlainFlags || group.Title == cmdutil.OtherFlags {
				for _, f := range group.Flags {
					ungrouped = append(ungrouped, f.Name)
				}
			}
		}
		if own > maxUngrouped && len(ungrouped) > 0 {
			t.Errorf("%s has %d flags of its own: pass %q to cmdutil.GroupFlags", cmd.CommandPath(), own, ungrouped)
		}
	}
}

func TestHelp_ListsEveryFlagOnce(t *testing.T) {
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		cmd.InitDefaultHelpFlag()
		cmd.InitDefaultVersionFlag()
		var want []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				want = append(want, f.Name)
			}
		})
		got := captures(flagRow, helpOf(t, cmd.CommandPath()))
		slices.Sort(got)
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("flags in %s --help-all (-want +got):\n%s", cmd.CommandPath(), diff)
		}
	}
}

func TestHelp_LongListsOfFlagsAreShortened(t *testing.T) {
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		path := cmd.CommandPath()
		short := outputOf(t, path+" --help")
		if n := len(captures(flagRow, short)); n > maxInHelp {
			t.Errorf("%s --help lists %d flags: pass the common ones to cmdutil.ShortenHelp", path, n)
		}
		if short != helpOf(t, path) && !strings.Contains(short, path+" --help-all") {
			t.Errorf("%s --help leaves something out, but does not mention --help-all:\n%s", path, short)
		}
	}
}

func TestHelp_OnlyHelpAllHasTheRest(t *testing.T) {
	for line, wantAll := range map[string]bool{
		"hearth spark submit --help":            false,
		"hearth spark submit -h":                false,
		"hearth help spark submit":              false,
		"hearth spark submit --help-all":        true,
		"hearth --help-all spark submit":        true,
		"hearth spark submit --help-all job.py": true, // and submits nothing
	} {
		help := outputOf(t, line)
		flags := captures(flagRow, help)
		if !slices.Contains(flags, "project") {
			t.Errorf("%s lacks --project", line)
		}
		hasFlag, hasParagraph := slices.Contains(flags, "repositories"), strings.Contains(help, "spark-env.sh is not run")
		if hasFlag != wantAll || hasParagraph != wantAll {
			t.Errorf("%s: has a rare flag: %t, has the second paragraph: %t, want %t", line, hasFlag, hasParagraph, wantAll)
		}
	}
}

func TestHelp_OrderOfFlags(t *testing.T) {
	for _, c := range []struct {
		command      string
		firstFlags   []string
		lastHeadings []string
	}{
		{"hearth spark submit", []string{"module", "class", "name", "conf"}, []string{cmdutil.OtherFlags, cmdutil.ConnectionFlags}},
		{"hearth master", []string{"config", "data-dir"}, []string{cmdutil.OtherFlags, cmdutil.ConnectionFlags}},
		{"hearth operator audit", []string{"since", "user"}, []string{cmdutil.PlainFlags, cmdutil.ConnectionFlags}},
	} {
		help := helpOf(t, c.command)
		flags := captures(flagRow, help)
		if diff := cmp.Diff(c.firstFlags, flags[:min(len(flags), len(c.firstFlags))]); diff != "" {
			t.Errorf("first flags of %s (-want +got):\n%s", c.command, diff)
		}
		headings := captures(flagHeading, help)
		if diff := cmp.Diff(c.lastHeadings, headings[max(0, len(headings)-len(c.lastHeadings)):]); diff != "" {
			t.Errorf("last headings of %s (-want +got):\n%s", c.command, diff)
		}
	}
}
