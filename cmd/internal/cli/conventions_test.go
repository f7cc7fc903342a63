package cli

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// These tests walk the command tree, so that a new command or flag follows the conventions in docs/reference/cli.md.

// eachFlag visits the flags of all commands that users see. It skips the options that `hearth spark submit` takes over
// from spark-submit, because Spark has chosen their names.
func eachFlag(visit func(cmd *cobra.Command, f *pflag.Flag)) {
	sparks := []string{"master", "kill", "status", "version", "verbose"}
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			ofSpark := cmd.CommandPath() == "hearth spark submit" && slices.Contains(sparks, f.Name)
			if !ofSpark && !cmd.Hidden {
				visit(cmd, f)
			}
		})
	}
}

// wantOneValue fails for each key that the flags map to several values.
func wantOneValue(t *testing.T, pair func(f *pflag.Flag) (key, value string)) {
	t.Helper()
	found := map[string]map[string]string{} // key, value, an example of a command
	eachFlag(func(cmd *cobra.Command, f *pflag.Flag) {
		key, value := pair(f)
		if found[key] == nil {
			found[key] = map[string]string{}
		}
		found[key][value] = cmd.CommandPath()
	})
	delete(found, "")
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if len(found[key]) > 1 {
			t.Errorf("%s is ambiguous: %q", key, found[key])
		}
	}
}

func TestConventions_FewTopLevelCommands(t *testing.T) {
	root := Tree(cmdutil.Streams{})
	root.InitDefaultHelpCmd()
	commands := visibleCommands(root)
	if len(commands) > 30 {
		t.Errorf("%d top-level commands, want at most 30: put the new one below a noun", len(commands))
	}
	everyday := slices.DeleteFunc(commands, func(cmd *cobra.Command) bool { return cmd.GroupID != root.Groups()[0].ID })
	if len(everyday) > 9 {
		t.Errorf("help begins with %d commands, want at most 9", len(everyday))
	}
	if first, _, _ := strings.Cut(helpOf(t, "hearth"), "\n"); !strings.Contains(first, "Spark") {
		t.Errorf("the first line of help does not mention Spark: %s", first)
	}
}

func TestConventions_FlagHasOneType(t *testing.T) {
	wantOneValue(t, func(f *pflag.Flag) (string, string) { return "--" + f.Name, f.Value.Type() })
}

func TestConventions_ShorthandHasOneFlag(t *testing.T) {
	wantOneValue(t, func(f *pflag.Flag) (string, string) {
		if f.Name == "execute" { // hearth sql has the -e of spark-sql, Beeline and mysql, and no --env
			return "", ""
		}
		return f.Shorthand, f.Name
	})
}

// A type does not tell three tries from three retries, so these flags are pinned by their descriptions.
func TestConventions_FlagHasOneMeaning(t *testing.T) {
	meanings := map[string]string{
		"retries": "again", "masters": "gRPC addresses", "tail": "lines", "timeout": "to wait", "tls-ca-file": "CA's certificate",
	}
	secondNames := map[string]string{
		"ca-file": "tls-ca-file", "ca": "ca-dir", "lines": "tail", "wide": "output", "json": "output", "app": "job", "days": "expires",
		"lifetime": "expires", "max-failures": "retries", "block-until-idle": "wait",
	}
	eachFlag(func(cmd *cobra.Command, f *pflag.Flag) {
		if !strings.Contains(f.Usage, meanings[f.Name]) {
			t.Errorf("%s --%s is described as %q, without %q", cmd.CommandPath(), f.Name, f.Usage, meanings[f.Name])
		}
		if name, ok := secondNames[f.Name]; ok {
			t.Errorf("%s --%s: other commands call this --%s", cmd.CommandPath(), f.Name, name)
		}
	})
}

func TestConventions_DurationsAcceptDays(t *testing.T) {
	// A bare --after names a schedule.
	namesDuration := regexp.MustCompile(`(^|-)(timeout|since|expires|deadline|delay|grace|runtime|retention|interval|window)$|-after$`)
	count := 0
	eachFlag(func(cmd *cobra.Command, f *pflag.Flag) {
		if kind := f.Value.Type(); kind != "duration" && kind != "time" {
			if namesDuration.MatchString(f.Name) {
				t.Errorf("%s --%s has the type %s: use cmdutil.DurationVar", cmd.CommandPath(), f.Name, f.Value.Type())
			}
			return
		}
		count++
		if err := f.Value.Set("1d12h"); err != nil {
			t.Errorf("%s --%s: %v", cmd.CommandPath(), f.Name, err)
		}
	})
	if count == 0 {
		t.Error("no flag is a duration")
	}
}

// listings returns the commands that print rows: those that say so, those that have CSV, and a few by name.
func listings() []*cobra.Command {
	return slices.DeleteFunc(allCommands(Tree(cmdutil.Streams{})), func(cmd *cobra.Command) bool {
		lists := cmd.Name() == "list" || strings.HasPrefix(cmd.Short, "List ") || slices.Contains([]string{"usage", "audit", "get"}, cmd.Name())
		hasCSV := cmd.Flag("output") != nil && strings.Contains(cmd.Flag("output").Usage, cmdutil.FormatCSV)
		isListing := lists || hasCSV
		return cmd.HasSubCommands() || !isListing
	})
}

func TestConventions_WordSelectsOneCommand(t *testing.T) {
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		for _, alias := range cmd.Aliases {
			if !cmd.Parent().HasParent() {
				t.Errorf("%s has the alias %q: suggest a top-level command instead", cmd.CommandPath(), alias)
			}
			for _, other := range cmd.Parent().Commands() {
				matches := other.Name() == alias || other.HasAlias(alias)
				if matches && other != cmd {
					t.Errorf("%q means both %s and %s", alias, cmd.CommandPath(), other.Name())
				}
			}
		}
	}
}

func TestConventions_ListingsHaveAllFormats(t *testing.T) {
	for _, cmd := range listings() {
		for _, format := range []string{cmdutil.FormatTable, cmdutil.FormatWide, cmdutil.FormatJSON, cmdutil.FormatCSV} {
			if err := cmd.ParseFlags([]string{"-o", format}); err != nil {
				t.Errorf("%s -o %s: %v", cmd.CommandPath(), format, err)
			}
		}
	}
}

func TestConventions_HelpFitsTheWidth(t *testing.T) {
	for _, cmd := range allCommands(Tree(cmdutil.Streams{})) {
		if strings.HasPrefix(cmd.CommandPath(), "hearth completion") { // provided by cobra
			continue
		}
		for line := range strings.Lines(outputOf(t, cmd.CommandPath()+" --help") + helpOf(t, cmd.CommandPath())) {
			if width := len([]rune(strings.TrimSuffix(line, "\n"))); width > cmdutil.Width {
				t.Errorf("%s --help has a line of %d columns: %s", cmd.CommandPath(), width, line)
			}
		}
	}
}
