package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/localcluster"
)

const (
	// taskExecutors is the number of executors, one per worker.
	taskExecutors = 2
	// taskWindow is the maximum number of tasks in flight.
	taskWindow = 4096
	// taskLimit is the timeout of one run.
	taskLimit = 10 * time.Minute
	// warmTasks run before the measurement starts.
	warmTasks = 20_000
	// tasksOverEcho is the minimum ratio of the task rate to the gRPC echo rate.
	tasksOverEcho = 0.75
)

// TasksConfig configures Tasks.
type TasksConfig struct {
	Rig
	EchoServer []string // command line of a program that calls ServeEcho
	Profile    string   // optional path for a CPU profile of the driver
	Tasks      int      // tasks per run
}

// Tasks compares the rate of SDK calls that return their 256-byte argument with
// an echo of the same payload over one gRPC stream. The calling process is the
// driver. Tasks stops all processes and removes their data before it returns.
func Tasks(ctx context.Context, cfg TasksConfig) (r *Report, err error) {
	dir, err := os.MkdirTemp(cfg.Dir, "hearth-bench-tasks-")
	if err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &tasks{cfg: cfg, dir: dir, report: NewReport("tasks")}
	defer b.stop(ctx)
	if err := b.start(ctx); err != nil {
		return nil, err
	}
	stop, err := b.profile()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(b.throughput(ctx), stop()); err != nil {
		return nil, err
	}
	return b.report, nil
}

// tasks is the state of the SDK task benchmark.
type tasks struct {
	cfg     TasksConfig
	dir     string
	report  *Report
	cluster *cluster
	client  *client.Client
	driver  *taskDriver
	echo    *echoClient
}

func (b *tasks) start(ctx context.Context) (err error) {
	b.cfg.progress("starting three masters, two workers and two executors in %s", b.dir)
	if b.cluster, err = startMasters(ctx, b.cfg.Exe, b.cfg.Env, b.dir); err != nil {
		return err
	}
	for n := range taskExecutors {
		p, err := b.cluster.daemon(fmt.Sprintf("worker-%d", n+1), "worker", localcluster.LoopbackArgs(
			"--masters", strings.Join(b.cluster.grpc, ","), "--join", b.cluster.serf, "--cores", "2", "--memory", "2g",
		))
		if err != nil {
			return err
		}
		if _, err := await(ctx, p, localcluster.ReadyFile); err != nil {
			return err
		}
	}
	if b.client, err = client.New(client.Config{Masters: b.cluster.grpc, Principal: "bench"}); err != nil {
		return err
	}
	if b.driver, err = startTaskDriver(ctx, b.client); err != nil {
		return err
	}
	if b.echo, err = startEcho(ctx, b.dir, b.cfg.Env, b.cfg.EchoServer); err != nil {
		return err
	}
	if _, err := b.driver.rate(ctx, warmTasks); err != nil {
		return err
	}
	_, err = b.echo.rate(ctx, warmTasks)
	return err
}

func (b *tasks) stop(ctx context.Context) {
	b.driver.stop(ctx)
	b.echo.stop()
	b.cluster.stop()
	if b.client != nil {
		_ = b.client.Close()
	}
}

// profile starts the CPU profile, if one was requested.
func (b *tasks) profile() (stop func() error, err error) {
	if b.cfg.Profile == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(b.cfg.Profile)
	if err != nil {
		return nil, fmt.Errorf("create CPU profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("start CPU profile: %w", err), f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// bounded applies taskLimit to each run of m.
func bounded(m Measure) Measure {
	return func(ctx context.Context) (float64, error) {
		ctx, cancel := context.WithTimeout(ctx, taskLimit)
		defer cancel()
		return m(ctx)
	}
}

// throughput alternates task runs with echo runs and fills in the report.
func (b *tasks) throughput(ctx context.Context) error {
	n := b.cfg.Tasks
	b.cfg.progress("measuring %d tasks against a gRPC echo", n)
	got, err := Alternate(ctx, b.cfg.Pairs,
		bounded(func(ctx context.Context) (float64, error) { return b.driver.rate(ctx, n) }),
		bounded(func(ctx context.Context) (float64, error) { return b.echo.rate(ctx, n) }))
	if err != nil {
		return err
	}
	r := b.report
	r.Figure("batched tasks", "/s", got.A)
	r.Figure("gRPC stream echo", "/s", got.B)
	r.AtLeast("batched tasks / gRPC stream echo", got.Ratio(), tasksOverEcho)
	r.Note("Tasks: %d single-core executors over TLS, %d bytes each way, at most %d in flight.", taskExecutors, payloadBytes, taskWindow)
	r.Note("Echo: one pipelined stream to another process, default gRPC settings, no TLS, one payload per message.")
	return nil
}
