package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/test/support/openapitest"
	"github.com/hearthd/hearth/test/support/testtier"
)

// releasesDir has one fixture per release. They enforce docs/reference/compatibility.md, so make golden must not
// rewrite them.
const releasesDir = "../testdata/releases"

var record = flag.String("record", "", "write the fixture of this tag first; see make -C deploy release-fixture")

// eachRelease runs check on the directory of each fixture. With -record, it first runs write on a new one.
func eachRelease(t *testing.T, write, check func(t *testing.T, dir string)) {
	t.Helper()
	root, err := filepath.Abs(releasesDir)
	if err != nil {
		t.Fatal(err)
	}
	if *record != "" {
		dir := filepath.Join(root, *record)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if !t.Run("record", func(t *testing.T) { write(t, dir) }) {
			return
		}
	}
	dirs, err := filepath.Glob(filepath.Join(root, "v*"))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("found no fixture in %s: %v", root, err)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) { check(t, dir) })
	}
}

func TestReleases_DataOpens(t *testing.T) {
	testtier.Real(t)
	script := func(name string) func(*testing.T, string) {
		return func(t *testing.T, dir string) {
			p := scriptParams(t, "ARCHIVE="+filepath.Join(dir, "data.tar.gz"))
			p.Files = []string{filepath.Join(releasesDir, name)}
			testscript.Run(t, p)
		}
	}
	eachRelease(t, script("record.txtar"), script("open.txtar"))
}

func TestReleases_InterfacesRemain(t *testing.T) {
	const file = "interfaces.txt"
	current := interfaces(t)
	write := func(t *testing.T, dir string) {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.Join(current, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	eachRelease(t, write, func(t *testing.T, dir string) {
		for line := range strings.SplitSeq(strings.TrimSpace(readFile(t, filepath.Join(dir, file))), "\n") {
			if _, found := slices.BinarySearch(current, line); !found {
				t.Errorf("%q was removed or changed; see docs/reference/compatibility.md", line)
			}
		}
	})
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// interfaces returns a sorted line for each name that users can depend on. Other tests keep the generated
// files that it reads current.
func interfaces(t *testing.T) []string {
	t.Helper()
	lines := commandLines(cli.Tree(cmdutil.Streams{}))
	lines = append(lines, jsonLines(t)...)
	for page, row := range map[string]string{
		"configuration": "(?m)^\\| `([^`]+)` \\|",
		"metrics":       "(?m)^\\| `([^`]+)` \\| (\\w+)",
	} {
		for _, m := range regexp.MustCompile(row).FindAllStringSubmatch(readFile(t, "../../docs/reference/"+page+".md"), -1) {
			lines = append(lines, page+" "+strings.Join(m[1:], " "))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// commandLines lists cmd, its subcommands and their flags.
func commandLines(cmd *cobra.Command) []string {
	unpromised := []string{"hearth run", "hearth operator simulate"}
	if cmd.Hidden || slices.Contains(unpromised, cmd.CommandPath()) {
		return nil
	}
	lines := []string{cmd.CommandPath()}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden && f.Deprecated == "" {
			return
		}
		lines = append(lines, cmd.CommandPath()+" --"+f.Name)
		if f.Shorthand != "" {
			lines = append(lines, cmd.CommandPath()+" -"+f.Shorthand)
		}
	})
	for _, sub := range cmd.Commands() {
		lines = append(lines, commandLines(sub)...)
	}
	return lines
}

// jsonLines lists the routes and the fields of the OpenAPI document, and what -o json promises.
func jsonLines(t *testing.T) (lines []string) {
	t.Helper()
	doc := openapitest.Load(t)
	for route, message := range doc.Responses() {
		lines = append(lines, fmt.Sprintf("http %s returns %s", route, cmp.Or(message, "text")))
		method, path, _ := strings.Cut(route, " ")
		for _, parameter := range doc.Paths[path][strings.ToLower(method)].Parameters {
			if parameter.In == "query" {
				lines = append(lines, fmt.Sprintf("http %s takes %s", route, parameter.Name))
			}
		}
	}
	for message, definition := range doc.Definitions {
		for name, field := range definition.Properties {
			lines = append(lines, fmt.Sprintf("json %s.%s %s", message, name, field))
		}
	}
	for command, promises := range openapitest.Outputs(t, "../../docs/reference/compatibility.md") {
		for _, promise := range promises {
			lines = append(lines, fmt.Sprintf("output of %s has %s", command, promise))
		}
	}
	return lines
}

// retains asserts that the JSON in the last stdout has every value of a file, except under the given keys.
// It may have more fields, and longer lists: retains FILE [KEY...].
func retains(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: retains FILE [KEY...]")
	}
	var got, want any
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &got))
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[0])), &want))
	if diffs := lostValues("", got, want, append([]string{"staleness"}, args[1:]...)); len(diffs) > 0 {
		ts.Fatalf("the output differs from %s:\n%s", args[0], strings.Join(diffs, "\n"))
	}
}

func lostValues(path string, got, want any, ignored []string) (diffs []string) {
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if !slices.Contains(ignored, key) {
				diffs = append(diffs, lostValues(path+"."+key, fields[key], want[key], ignored)...)
			}
		}
	case []any:
		items, _ := got.([]any)
		if len(items) < len(want) {
			return []string{fmt.Sprintf("%s: got %d items, want %d", path, len(items), len(want))}
		}
		for i := range want {
			diffs = append(diffs, lostValues(fmt.Sprintf("%s[%d]", path, i), items[i], want[i], ignored)...)
		}
	default:
		if got != want {
			return []string{fmt.Sprintf("%s: got %v, want %v", path, got, want)}
		}
	}
	return diffs
}
