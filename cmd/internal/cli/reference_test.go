package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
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
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands"}) {
		fmt.Fprintf(&b, "\n## %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID {
				writeCommand(&b, cmd, common.Flags())
			}
		}
	}
	return b.String()
}

// writeCommand documents cmd and its subcommands, without the flags in common.
func writeCommand(b *strings.Builder, cmd *cobra.Command, common *pflag.FlagSet) {
	if cmd.Hidden {
		return
	}
	path := cmd.CommandPath()
	fmt.Fprintf(b, "\n### %s\n\n%s.\n", path, cmd.Short)
	if path == "hearth completion" {
		return
	}
	sections := []string{cmd.Long}
	if cmd.Example != "" {
		sections = append(sections, "Examples:\n"+cmd.Example)
	}
	if path == "hearth master" || path == "hearth worker" {
		b.WriteString("See [configuration.md](configuration.md) for its flags.\n")
	} else {
		sections = append(sections, flagSections(cmd, common)...)
	}
	fmt.Fprintf(b, "\n```text\nUsage: %s\n", cmd.UseLine())
	for _, section := range sections {
		if section != "" {
			fmt.Fprintf(b, "\n%s\n", strings.TrimRight(section, "\n"))
		}
	}
	b.WriteString("```\n")
	for _, sub := range cmd.Commands() {
		writeCommand(b, sub, common)
	}
}

// flagSections returns the groups of flags as --help prints them, without the flags in common.
func flagSections(cmd *cobra.Command, common *pflag.FlagSet) []string {
	var sections []string
	for _, group := range cmdutil.FlagGroups(cmd) {
		group.Flags = slices.DeleteFunc(group.Flags, func(f *pflag.Flag) bool {
			c := common.Lookup(f.Name)
			return c != nil && c.Usage == f.Usage && c.DefValue == f.DefValue
		})
		if len(group.Flags) > 0 {
			sections = append(sections, group.String())
		}
	}
	return sections
}
