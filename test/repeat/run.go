package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	// batchTime is how long one test process should run, unless a single run takes longer.
	batchTime = 5 * time.Second
	// hangTimeout fails a batch that does not finish.
	hangTimeout = 10 * time.Minute
)

// runner repeats tests with several processes at a time.
type runner struct {
	options
	out      io.Writer
	deadline time.Time                         // zero without a budget
	binaries map[string]func() (string, error) // by directory; builds on the first call

	mu    sync.Mutex // guards out and the results in tests
	tests []*test
}

// run returns when all tests have their count, the budget is used up or ctx is canceled.
func (r *runner) run(ctx context.Context) error {
	bin, err := os.MkdirTemp("", "hearth-repeat-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(bin) }()
	r.binaries = map[string]func() (string, error){}
	for _, t := range r.tests {
		r.binaries[t.dir] = sync.OnceValues(func() (string, error) {
			path := filepath.Join(bin, fileName(t.dir)+".test")
			_, err := output(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", path, "./"+t.dir)
			return path, err
		})
	}
	results := make(chan error)
	for range r.jobs {
		go func() { results <- r.work(ctx) }()
	}
	for range r.jobs {
		if failed := <-results; failed != nil && ctx.Err() == nil {
			err = failed
		}
	}
	return err
}

func (r *runner) work(ctx context.Context) error {
	for t, n := r.next(); t != nil; t, n = r.next() {
		binary, err := r.binaries[t.dir]()
		if err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, binary, "-test.short", "-test.v", "-test.paniconexit0", "-test.run=^"+t.name+"$",
			fmt.Sprint("-test.count=", n), fmt.Sprint("-test.timeout=", hangTimeout))
		cmd.Dir = t.dir
		cmd.WaitDelay = time.Second // a child of a failed test may keep the pipe open
		began := time.Now()
		text, err := cmd.CombinedOutput()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if cmd.ProcessState == nil {
			return err
		}
		if err := r.record(t, string(text), cmd.ProcessState.Success(), time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}

// next returns the test with the least weighted time and the size of its next batch, or nil if no
// batch fits before the deadline. Batches are never killed, because tests must clean up.
func (r *runner) next() (best *test, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := func(t *test) time.Duration {
		switch {
		case r.deadline.IsZero():
			return hangTimeout
		case t.fresh:
			return time.Until(r.deadline) + (freshBudgets-1)*r.budget
		}
		return time.Until(r.deadline)
	}
	// The added second orders the tests that have not run yet.
	share := func(t *test) time.Duration { return (t.spent + time.Second) * time.Duration(t.weight) }
	perRun := func(t *test) time.Duration { return t.spent / time.Duration(max(1, t.runs)) }
	for _, t := range r.tests {
		if !t.busy && !t.skipped && t.runs < r.count && perRun(t) < left(t) && (best == nil || share(t) < share(best)) {
			best = t
		}
	}
	if best == nil {
		return nil, 0
	}
	best.busy = true
	if best.runs == 0 {
		return best, 1
	}
	return best, min(r.count-best.runs, max(1, int(min(batchTime, left(best))/perRun(best))))
}

// record adds the results of a batch to t, and keeps its output if it failed.
func (r *runner) record(t *test, text string, ok bool, took time.Duration) error {
	count := func(result string) int {
		return len(regexp.MustCompile(`(?m)^--- `+result+`: `+t.name+` \(`).FindAllString(text, -1))
	}
	passed, failed := count("PASS"), count("FAIL")
	if !ok && failed == 0 { // a crash, a timeout or leaked goroutines
		failed = 1
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t.busy, t.skipped = false, passed+failed == 0
	t.runs, t.failures, t.spent = min(r.count, t.runs+passed+failed), t.failures+failed, t.spent+took
	if failed == 0 {
		return nil
	}
	path := filepath.Join(r.dir, fmt.Sprintf("%s.%d.log", fileName(t.String()), t.failures))
	fmt.Fprintf(r.out, "failed: %s: %s\n", t, path)
	return os.WriteFile(path, []byte(text), 0o644)
}

func fileName(path string) string { return strings.ReplaceAll(path, "/", "-") }
