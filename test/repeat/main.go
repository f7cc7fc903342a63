// Command repeat runs short tests many times to find flaky ones (ADR 0007). Run it from the root of
// the repository, through make repeat.
//
// Each test runs alone, in batches of a few seconds. The next batch goes to the test that has used
// the least time, so cheap tests finish first and a slow simulation cannot starve the others.
//
// It exits with 1 if a test failed. Running out of time is not a failure; the report names the tests
// that ran less often than requested. SIGINT ends the run early with the same report.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// maxNames is how many incomplete tests the report names per package.
const maxNames = 5

var errFailed = errors.New("tests failed when repeated; a flaky test is a bug (see CONTRIBUTING.md)")

type options struct {
	packages            []string
	count, jobs, recent int
	budget              time.Duration
	only, dir           string
}

func main() {
	var o options
	flag.IntVar(&o.count, "count", 100, "runs per test")
	flag.IntVar(&o.jobs, "jobs", 1, "test processes at a time")
	flag.IntVar(&o.recent, "recent", 0, "select test files that are uncommitted or changed in this many commits; 0 for all")
	flag.DurationVar(&o.budget, "budget", 0, "start no run that would end after this time, or three times that for a newly changed test; 0 for no limit")
	flag.StringVar(&o.only, "run", "", "regular expression for test names")
	flag.StringVar(&o.dir, "out", ".cache/repeat", "directory for the counts and the output of failures")
	flag.Parse()
	o.packages = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := repeat(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func repeat(ctx context.Context, o options, out io.Writer) error {
	r := &runner{options: o, out: out}
	if o.budget > 0 {
		r.deadline = time.Now().Add(o.budget)
	}
	only, err := regexp.Compile(o.only)
	if err != nil {
		return err
	}
	if r.tests, err = findTests(ctx, o.packages, only); err != nil {
		return err
	}
	if o.recent > 0 {
		if r.tests, err = keepRecent(ctx, r.tests, o.recent); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	fmt.Fprintf(out, "repeating %d tests %d times\n", len(r.tests), o.count)
	return errors.Join(r.run(ctx), r.report())
}

// report prints the incomplete and the failed tests, and writes every count to runs.txt.
func (r *runner) report() error {
	var table, failures strings.Builder
	fmt.Fprintln(&table, "runs failures seconds test")
	incomplete, complete, skipped := map[string][]string{}, 0, 0
	// The most recently changed tests come first.
	slices.SortStableFunc(r.tests, func(a, b *test) int { return cmp.Compare(a.weight, b.weight) })
	for _, t := range r.tests {
		fmt.Fprintf(&table, "%4d %8d %7.1f %s\n", t.runs, t.failures, t.spent.Seconds(), t)
		switch {
		case t.skipped:
			skipped++
		case t.runs < r.count:
			incomplete[t.dir] = append(incomplete[t.dir], fmt.Sprintf("%s (%d)", t.name, t.runs))
		default:
			complete++
		}
		if t.failures > 0 {
			fmt.Fprintf(&failures, "FAIL %s: %d of %d runs\n", t, t.failures, t.runs)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(incomplete)) {
		names := incomplete[dir]
		if len(names) > maxNames {
			names = append(names[:maxNames], fmt.Sprintf("and %d more", len(names)-maxNames))
		}
		fmt.Fprintf(r.out, "fewer than %d runs in %s: %s\n", r.count, dir, strings.Join(names, ", "))
	}
	path := filepath.Join(r.dir, "runs.txt")
	fmt.Fprintf(r.out, "%d tests ran %d times, %d ran out of time, %d skipped; all counts: %s\n%s",
		complete, r.count, len(r.tests)-complete-skipped, skipped, path, &failures)
	err := os.WriteFile(path, []byte(table.String()), 0o644)
	if failures.Len() > 0 {
		return errors.Join(errFailed, err)
	}
	return err
}
