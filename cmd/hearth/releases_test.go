package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/test/support/openapitest"
	"github.com/hearthd/hearth/test/support/testtier"
)

// releasesDir has a directory for each stored format, which is named after the commit or the tag that wrote it.
// tools/check-stored.sh fails if one of them changes.
const releasesDir = "../testdata/releases"

var record = flag.String("record", "", "first add a fixture of this name; see make -C deploy release-fixture")

func TestReleases_DataOpens(t *testing.T) {
	testtier.Real(t)
	root, err := filepath.Abs(releasesDir)
	if err != nil {
		t.Fatal(err)
	}
	run := func(script, archive string) func(*testing.T) {
		return func(t *testing.T) {
			p := scriptParams(t, "ARCHIVE="+archive)
			p.Files = []string{filepath.Join(releasesDir, script)}
			testscript.Run(t, p)
		}
	}
	if *record != "" {
		if err := os.Mkdir(filepath.Join(root, *record), 0o755); err != nil {
			t.Fatalf("%v: a fixture is never recorded again", err)
		}
		if !t.Run("record", run("record.txtar", filepath.Join(root, *record, "data.tar.gz"))) {
			return
		}
	}
	archives, err := filepath.Glob(filepath.Join(root, "*", "data.tar.gz"))
	if err != nil || len(archives) < 2 {
		t.Fatalf("got the fixtures %v in %s, want at least two: %v", archives, root, err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), run("open.txtar", archive))
	}
}

// mainAtRecording is main with a master's clock that goes on from the last event of a fixture. By today's clock,
// its audit lines would expire and its schedules would gain due times, so the test would fail with age.
func mainAtRecording() {
	var audit struct{ Lines []struct{ At time.Time } }
	data, err := os.ReadFile("want/audit.json")
	if err = errors.Join(err, json.Unmarshal(data, &audit)); err != nil {
		log.Fatal(err)
	}
	age := time.Since(audit.Lines[len(audit.Lines)-1].At)
	os.Exit(cli.Main(os.Args[1:], cmdutil.Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Environ(),
		Wall: func() time.Time { return time.Now().Add(-age) },
	}))
}

// tools/check-stored.sh demands an upgrade step for each line that the list loses.
func TestReleases_InterfacesAreListed(t *testing.T) {
	path, current := filepath.Join(releasesDir, "interfaces.txt"), interfaces(t)
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(path, []byte(strings.Join(current, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	listed := strings.Split(strings.TrimSpace(readFile(t, path)), "\n")
	for _, line := range listed {
		if _, found := slices.BinarySearch(current, line); !found {
			t.Errorf("%q was removed or changed; see docs/reference/compatibility.md", line)
		}
	}
	for _, line := range current {
		if _, found := slices.BinarySearch(listed, line); !found {
			t.Errorf("%q is new: run make golden", line)
		}
	}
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
	isInternal := cmd.Hidden && cmd.Name() != "completion"
	if isInternal || slices.Contains(unpromised, cmd.CommandPath()) {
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
