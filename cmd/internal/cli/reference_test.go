package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
)

const (
	referencePath   = "../../../docs/reference/cli.md"
	referenceMarker = "<!-- Generated below by: go test ./cmd/internal/cli -run TestReference -update -->\n"
)

func TestReference_UpToDate(t *testing.T) {
	got, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(got), referenceMarker)
	want := head + referenceMarker + reference()
	if *update {
		if err := os.WriteFile(referencePath, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("docs/reference/cli.md is out of date; rerun this test with -update (-want +got):\n%s", diff)
	}
}

func reference() string {
	var b strings.Builder
	var common cobra.Command
	new(cmdutil.ClusterFlags).Bind(&common)
	fmt.Fprintf(&b, "\n## Connection flags\n\n```text\n%s\n```\n", cmdutil.FlagGroups(&common)[0])
	root := Tree(cmdutil.Streams{Out: io.Discard, Err: io.Discard})
	completion, _, _ := root.Find([]string{"completion"})
	completion.Hidden = false // only --help omits it
	flags := divideFlags(root, common.Flags())
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands"}) {
		fmt.Fprintf(&b, "\n## %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID {
				writeCommand(&b, cmd, flags)
			}
		}
	}
	return b.String()
}

// minShared is the number of flags from which a command refers to another. With fewer, the link saves nothing.
const minShared = 3

// referenceFlags are the flags of one command in the reference.
type referenceFlags struct {
	described []*pflag.Flag
	// references are sentences that name the flags which another command describes.
	references []string
}

// divideFlags describes a set of flags that several commands share only at the command that has the most flags.
// It leaves out the flags in common, and --output, which is in the usage line.
func divideFlags(root *cobra.Command, common *pflag.FlagSet) map[*cobra.Command]*referenceFlags {
	flags := map[*cobra.Command]*referenceFlags{}
	commands := slices.DeleteFunc(allCommands(root), func(cmd *cobra.Command) bool { return cmd.Hidden || isDaemon(cmd) })
	for _, cmd := range commands {
		flags[cmd] = &referenceFlags{}
		for _, group := range cmdutil.FlagGroups(cmd) {
			for _, f := range group.Flags {
				if f.Name != "output" && !sameFlag(f, common.Lookup(f.Name)) {
					flags[cmd].described = append(flags[cmd].described, f)
				}
			}
		}
	}
	slices.SortStableFunc(commands, func(a, b *cobra.Command) int { return len(flags[b].described) - len(flags[a].described) })
	for i, cmd := range commands {
		for _, larger := range commands[:i] {
			flags[cmd].referTo(larger.CommandPath(), flags[larger].described)
		}
	}
	return flags
}

// referTo replaces the descriptions of the flags that another command describes with a link to that command.
func (r *referenceFlags) referTo(command string, theirs []*pflag.Flag) {
	var shared []string
	var own []*pflag.Flag
	for _, f := range r.described {
		if slices.ContainsFunc(theirs, func(other *pflag.Flag) bool { return sameFlag(f, other) }) {
			shared = append(shared, "`--"+f.Name+"`")
		} else {
			own = append(own, f)
		}
	}
	if len(shared) >= minShared {
		r.described = own
		r.references = append(r.references, fmt.Sprintf("It also takes these flags of [`%s`](#%s): %s.",
			command, strings.ReplaceAll(command, " ", "-"), strings.Join(shared, ", ")))
	}
}

func sameFlag(a, b *pflag.Flag) bool {
	if b == nil || a.Name != b.Name {
		return false
	}
	return a.Shorthand == b.Shorthand && a.Usage == b.Usage && a.DefValue == b.DefValue
}

// isDaemon reports whether the configuration reference has the flags of cmd.
func isDaemon(cmd *cobra.Command) bool {
	return cmd.CommandPath() == "hearth master" || cmd.CommandPath() == "hearth worker"
}

// writeCommand documents cmd and its subcommands.
func writeCommand(b *strings.Builder, cmd *cobra.Command, flags map[*cobra.Command]*referenceFlags) {
	if cmd.Hidden {
		return
	}
	path := cmd.CommandPath()
	fmt.Fprintf(b, "\n### %s\n\n%s.\n", path, cmd.Short)
	if path == "hearth completion" {
		return
	}
	// The page's conventions say what JOB is.
	sections := []string{strings.Replace(cmd.Long, "\n\n"+jobwatch.ArgumentHelp, "", 1)}
	if cmd.Example != "" {
		sections = append(sections, "Examples:\n"+cmd.Example)
	}
	var references []string
	if isDaemon(cmd) {
		b.WriteString("See [configuration.md](configuration.md) for its flags.\n")
	} else {
		sections = append(sections, flagSections(cmd, flags[cmd].described)...)
		references = flags[cmd].references
	}
	sections = slices.DeleteFunc(sections, func(section string) bool { return section == "" })
	if len(sections) > 0 || !cmd.HasSubCommands() {
		text := strings.Join(append([]string{"Usage: " + usageLine(cmd)}, sections...), "\n\n")
		fmt.Fprintf(b, "\n```text\n%s\n```\n", strings.TrimRight(text, "\n"))
	}
	for _, sentence := range references {
		fmt.Fprintf(b, "\n%s\n", sentence)
	}
	for _, sub := range cmd.Commands() {
		writeCommand(b, sub, flags)
	}
}

// usageLine adds the formats of --output to the command's synopsis.
func usageLine(cmd *cobra.Command) string {
	output := cmd.Flags().Lookup("output")
	if output == nil {
		return cmd.UseLine()
	}
	formats := strings.NewReplacer("output format: ", "", ", ", "|", " or ", "|").Replace(output.Usage)
	return strings.Replace(cmd.UseLine(), "[flags]", "[-o "+formats+"] [flags]", 1)
}

// flagSections returns the groups of the given flags, as --help-all prints them.
func flagSections(cmd *cobra.Command, flags []*pflag.Flag) []string {
	var sections []string
	for _, group := range cmdutil.FlagGroups(cmd) {
		group.Flags = slices.DeleteFunc(group.Flags, func(f *pflag.Flag) bool { return !slices.Contains(flags, f) })
		if len(group.Flags) > 0 {
			sections = append(sections, group.String())
		}
	}
	return sections
}

func TestReference_NamesEveryFlagAtItsCommand(t *testing.T) {
	page := reference()
	connection, _, _ := strings.Cut(page, "\n### ")
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		_, section, found := strings.Cut(page, "\n### "+cmd.CommandPath()+"\n")
		if !found || isDaemon(cmd) {
			continue
		}
		section, _, _ = strings.Cut(section, "\n### ")
		section = strings.Replace(section, "[-o ", "--output ", 1)
		for _, group := range cmdutil.FlagGroups(cmd) {
			for _, f := range group.Flags {
				if !regexp.MustCompile("--" + f.Name + "[ `\n]").MatchString(connection + section) {
					t.Errorf("the reference lacks %s --%s", cmd.CommandPath(), f.Name)
				}
			}
		}
	}
}
