// Command skips summarizes the skipped tests in the output of go test -json.
//
//	skips [-strict] TARGET FILE
//
// With -strict, it fails if allowed.txt does not permit a skip in that make target. The tiers are
// strict, because a test that is skipped there never runs (ADR 0007).
package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	modulePrefix = "github.com/hearthd/hearth/"
	// maxNames is how many tests the summary names for each allowed message.
	maxNames = 3
)

//go:embed allowed.txt
var allowedList string

// logLine matches the first line of a message from t.Log or t.Skip.
var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

func main() {
	strict := flag.Bool("strict", false, "fail on a skip that is not in allowed.txt")
	flag.Parse()
	if err := run(flag.Arg(0), flag.Arg(1), *strict, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(target, path string, strict bool, out io.Writer) error {
	allowed, err := parseRules(allowedList, target)
	if err != nil {
		return err
	}
	events, err := os.Open(path)
	if err != nil {
		return err
	}
	defer events.Close()
	skipped, err := readSkips(events)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	var forbidden []string
	for _, message := range slices.Sorted(maps.Keys(skipped)) {
		tests := slices.Sorted(slices.Values(skipped[message]))
		names := strings.Join(tests[:min(maxNames, len(tests))], ", ")
		if len(tests) > maxNames {
			names += ", ..."
		}
		fmt.Fprintf(out, "SKIP %3d  %s (%s)\n", len(tests), message, names)
		for _, test := range tests {
			skip := test + ": " + message
			if !slices.ContainsFunc(allowed, func(r *regexp.Regexp) bool { return r.MatchString(skip) }) {
				forbidden = append(forbidden, skip)
			}
		}
	}
	if strict && len(forbidden) > 0 {
		return fmt.Errorf("make %s must not skip these tests in a tier; provide what they need, or add a rule to "+
			"test/support/skips/allowed.txt:\n  %s", target, strings.Join(forbidden, "\n  "))
	}
	return nil
}

// parseRules returns the patterns that list has for target.
func parseRules(list, target string) ([]*regexp.Regexp, error) {
	var rules []*regexp.Regexp
	isTarget := func(pattern string) bool {
		matched, _ := filepath.Match(pattern, target) // a malformed pattern allows nothing
		return matched
	}
	previous := ""
	for line := range strings.SplitSeq(list, "\n") {
		hasReason := strings.HasPrefix(previous, "#")
		previous = line
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		targets, pattern, _ := strings.Cut(line, " ")
		pattern = strings.TrimSpace(pattern)
		if pattern == "" || !hasReason {
			return nil, fmt.Errorf("allowed.txt: %q: want targets and a pattern, below a comment with the reason", line)
		}
		rule, err := regexp.Compile(pattern)
		if err != nil {
			return nil, fmt.Errorf("allowed.txt: %w", err)
		}
		if slices.ContainsFunc(strings.Split(targets, ","), isTarget) {
			rules = append(rules, rule)
		}
	}
	return rules, nil
}

// readSkips returns the skipped tests by message, which is the last that a test has logged.
func readSkips(events io.Reader) (map[string][]string, error) {
	skipped, lastMessage := map[string][]string{}, map[string]string{}
	for decoder := json.NewDecoder(events); ; {
		var e struct{ Action, Package, Test, Output string }
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return skipped, nil
		} else if err != nil {
			return nil, err
		}
		test := strings.TrimPrefix(e.Package, modulePrefix) + "." + e.Test
		if m := logLine.FindStringSubmatch(e.Output); m != nil {
			lastMessage[test] = m[1]
		}
		if e.Action == "skip" && e.Test != "" { // a package without tests is skipped too
			skipped[lastMessage[test]] = append(skipped[lastMessage[test]], test)
		}
	}
}
