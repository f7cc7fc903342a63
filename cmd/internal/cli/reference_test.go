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
		var rows, sections strings.Builder
		for _, cmd := range runnableCommands(root, group.ID) {
			if hasSection(group, cmd) {
				writeCommand(&sections, cmd, flags[cmd])
			} else {
				writeRow(&rows, cmd, common.Flags())
			}
		}
		if rows.Len() > 0 {
			b.WriteString("\n| Command | Purpose | Flags |\n| --- | --- | --- |\n")
		}
		b.WriteString(rows.String() + sections.String())
	}
	settings, _, _ := root.Find([]string{"settings", "set"})
	fmt.Fprintf(&b, "\n## Cluster settings\n\n```text\n%s\n```\n", settings.Long)
	return b.String()
}

// hasSection reports whether the reference describes the flags of cmd. Other commands get only a row in a table.
func hasSection(group *cobra.Group, cmd *cobra.Command) bool {
	path := cmd.CommandPath()
	return group.Title == "Everyday commands:" || path == "hearth schedule run" || path == "hearth wait"
}

// runnableCommands returns the commands of a group and their subcommands, without those that only hold subcommands.
func runnableCommands(root *cobra.Command, group string) []*cobra.Command {
	var commands []*cobra.Command
	for _, top := range root.Commands() {
		switch {
		case top.Hidden || top.GroupID != group:
		case top.Name() == "completion": // its subcommands are the shells
			commands = append(commands, top)
		default:
			commands = append(commands, slices.DeleteFunc(allCommands(top), func(cmd *cobra.Command) bool {
				return isHidden(cmd) || onlyHoldsSubcommands(cmd)
			})...)
		}
	}
	return commands
}

func onlyHoldsSubcommands(cmd *cobra.Command) bool {
	return cmd.HasAvailableSubCommands() && !isDaemon(cmd)
}

// writeRow documents cmd with the names of its own flags.
func writeRow(b *strings.Builder, cmd *cobra.Command, common *pflag.FlagSet) {
	var names []string
	for _, group := range cmdutil.FlagGroups(cmd) {
		for _, f := range group.Flags {
			if !sameFlag(f, common.Lookup(f.Name)) {
				names = append(names, "`--"+f.Name+"`")
			}
		}
	}
	if isDaemon(cmd) {
		names = []string{"see [configuration](configuration.md)"}
	}
	usage := strings.NewReplacer(" [flags]", "", "|", `\|`).Replace(cmd.UseLine())
	fmt.Fprintf(b, "| `%s` | %s | %s |\n", usage, cmd.Short, strings.Join(names, ", "))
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
	var commands []*cobra.Command
	for _, group := range root.Groups() {
		for _, cmd := range runnableCommands(root, group.ID) {
			if hasSection(group, cmd) {
				commands = append(commands, cmd)
			}
		}
	}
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

// writeCommand documents cmd with its flags. Only hearth wait also gets its long help, which defines the exit codes
// of jobs.
func writeCommand(b *strings.Builder, cmd *cobra.Command, flags *referenceFlags) {
	path := cmd.CommandPath()
	sections := []string{usageLine(cmd)}
	if path == "hearth wait" {
		sections = append(sections, strings.Replace(cmd.Long, "\n\n"+jobwatch.ArgumentHelp, "", 1))
	}
	sections = append(sections, flagSections(cmd, flags.described)...)
	fmt.Fprintf(b, "\n### %s\n\n%s.\n\n```text\n%s\n```\n", path, cmd.Short, strings.Join(sections, "\n\n"))
	for _, sentence := range flags.references {
		fmt.Fprintf(b, "\n%s\n", sentence)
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
		path := cmd.CommandPath()
		if isHidden(cmd) || isDaemon(cmd) || cmd.HasAvailableSubCommands() {
			continue
		}
		_, section, _ := strings.Cut(page, "\n### "+path+"\n")
		section, _, _ = strings.Cut(section, "\n##")
		section += regexp.MustCompile("(?m)^\\| `" + path + "[ `].*").FindString(page)
		if section == "" {
			t.Errorf("the reference lacks %s", path)
		}
		section = strings.Replace(section, "[-o ", "--output ", 1)
		for _, group := range cmdutil.FlagGroups(cmd) {
			for _, f := range group.Flags {
				if !regexp.MustCompile("--" + f.Name + "[ `\n]").MatchString(connection + section) {
					t.Errorf("the reference lacks %s --%s", path, f.Name)
				}
			}
		}
	}
}

func isHidden(cmd *cobra.Command) bool {
	return cmd != nil && (cmd.Hidden || isHidden(cmd.Parent()))
}
