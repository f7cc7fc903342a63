package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// runTimeout limits one run.
const runTimeout = 10 * time.Minute

// runOverParallel is the minimum ratio of hearth run's task rate to GNU parallel's.
const runOverParallel = 3

// RunConfig configures Run and Array.
type RunConfig struct {
	Rig
	// Xargs and Parallel are the paths of Run's peers; empty if not installed.
	Xargs, Parallel string
	Tasks           int // tasks per run
	Jobs            int // concurrent tasks
}

// Run compares the rate of no-op shell commands under hearth run, on one local
// worker, with GNU parallel and xargs. It stops all processes and removes their
// data before it returns.
func Run(ctx context.Context, cfg RunConfig) (*Report, error) {
	return withWorker(ctx, cfg, "run", func(b *shellRun) error {
		b.report.Note("Each run executes `sh -c true` %d times, %d at a time. "+
			"The time for hearth run includes registration, executor startup and shutdown.", cfg.Tasks, cfg.Jobs)
		return b.measure(ctx)
	})
}

// withWorker calls measure with a temporary cluster of one worker, and returns its report.
func withWorker(ctx context.Context, cfg RunConfig, name string, measure func(*shellRun) error) (_ *Report, err error) {
	dir, err := os.MkdirTemp(cfg.Dir, "hearth-bench-"+name+"-")
	if err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &shellRun{cfg: cfg, dir: dir, report: NewReport(name)}
	defer func() { b.cluster.stop() }()
	if err := b.start(ctx); err != nil {
		return nil, err
	}
	return b.report, measure(b)
}

// shellRun is the state of a benchmark of shell commands.
type shellRun struct {
	cfg     RunConfig
	dir     string
	report  *Report
	cluster *cluster
	inputs  string
}

func (b *shellRun) start(ctx context.Context) (err error) {
	if b.cluster, err = startMasters(ctx, b.cfg.Rig, b.dir); err != nil {
		return err
	}
	if err := b.cluster.startWorker(ctx, b.cfg.Jobs); err != nil {
		return err
	}
	var in strings.Builder
	for i := range b.cfg.Tasks {
		fmt.Fprintln(&in, i)
	}
	b.inputs = in.String()
	return nil
}

func (b *shellRun) measure(ctx context.Context) error {
	jobs := strconv.Itoa(b.cfg.Jobs)
	ours := b.hearth("run", "--jobs", jobs, "true #")
	compare := func(name, binary string, args ...string) (Pairs, error) {
		b.cfg.progress("measuring %d tasks against %s", b.cfg.Tasks, name)
		got, err := Alternate(ctx, b.cfg.Pairs, ours, b.timed(b.cfg.Env, binary, args...))
		b.report.Figure("hearth run", "/s", got.A)
		b.report.Figure(name, "/s", got.B)
		return got, err
	}
	if b.cfg.Xargs != "" { // the machine's limit, so there is no target
		got, err := compare("xargs", b.cfg.Xargs, "-n", "1", "-P", jobs, "sh", "-c", "true")
		if err != nil {
			return err
		}
		b.report.Figure("hearth run / xargs", "ratio", got.Ratios())
	}
	const claim = "hearth run / GNU parallel"
	if b.cfg.Parallel == "" {
		b.report.PeerMissing(claim, runOverParallel, "GNU parallel")
		return nil
	}
	got, err := compare("GNU parallel", b.cfg.Parallel, "--will-cite", "-j", jobs, "true #")
	if err != nil {
		return err
	}
	b.report.AtLeast(claim, got.Ratio(), runOverParallel)
	return nil
}

// hearth returns a Measure that runs a hearth subcommand against the cluster.
func (b *shellRun) hearth(args ...string) Measure {
	return b.timed(b.cluster.clientEnv("client-1"), b.cfg.Exe, args...)
}

// timed returns a Measure that pipes the inputs to a program and reports tasks per second.
func (b *shellRun) timed(env []string, binary string, args ...string) Measure {
	return func(ctx context.Context) (float64, error) {
		ctx, cancel := context.WithTimeout(ctx, runTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, binary, args...) //nolint:gosec // the caller's programs
		// Both hearth run and GNU parallel default to the caller's shell.
		cmd.Env, cmd.Stdin, cmd.Dir = append(slices.Clip(env), "PARALLEL_SHELL=/bin/sh"), strings.NewReader(b.inputs), b.dir
		begin := time.Now()
		if out, err := cmd.CombinedOutput(); err != nil {
			return 0, fmt.Errorf("run %s: %w: %s", binary, err, out[max(0, len(out)-tailBytes):])
		}
		return float64(b.cfg.Tasks) / time.Since(begin).Seconds(), nil
	}
}
