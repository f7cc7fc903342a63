package demo

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
)

// Master describes a running master.
type Master struct {
	ID     string `json:"id"`
	PID    int    `json:"pid"`
	GRPC   string `json:"grpc"`
	Raft   string `json:"raft"`
	Serf   string `json:"serf"`
	HTTP   string `json:"http"`
	Leader bool   `json:"leader"`
	// Spark and SparkREST are empty if the port is closed.
	Spark     string `json:"spark,omitempty"`
	SparkREST string `json:"spark_rest,omitempty"`
	// SparkConnect is the address for sc:// URLs, or empty if Spark Connect is off.
	SparkConnect string `json:"spark_connect,omitempty"`
	// SparkProxy is the address of the reverse proxy for Spark's UIs, for `hearth dev`.
	SparkProxy string `json:"-"`
}

// Worker describes a running worker.
type Worker struct {
	ID   string `json:"id"`
	PID  int    `json:"pid"`
	GRPC string `json:"grpc"`
	Serf string `json:"serf"`
	HTTP string `json:"http"`
}

// Cluster describes a running cluster. Env holds the environment variables that
// clients need to connect.
type Cluster struct {
	Masters []Master          `json:"masters"`
	Workers []Worker          `json:"workers"`
	Env     map[string]string `json:"env"`
}

// Run runs the demo on a cluster of the default size, and stops all processes before it returns.
func Run(ctx context.Context, cfg Config) error {
	cfg.Masters, cfg.Workers = DefaultMasters, DefaultWorkers
	cfg.WorkerCores, cfg.WorkerMemory = DefaultWorkerCores, DefaultWorkerMemory
	tl := newTimeline(cfg.Out)
	in, err := findInput(ctx, cfg.Input, cfg.Env)
	if err != nil {
		return err
	}
	defer in.remove()
	temporary := cfg.Dir == ""
	cfg.Dir, err = prepareDir(cfg.Dir)
	if err != nil {
		return err
	}
	c := &cluster{cfg: cfg}
	err = play(ctx, cfg, tl, c, in)
	if stopErr := c.stop(context.WithoutCancel(ctx)); stopErr != nil {
		err = errors.Join(err, fmt.Errorf("stop the cluster: %w", stopErr))
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\nlogs and data are in %s", err, cfg.Dir)
	}
	if temporary {
		err = errors.Join(err, dirtree.RemovePath(cfg.Dir))
	}
	if err != nil {
		return err
	}
	tl.logf("all processes stopped")
	tl.plain("demo: OK in %.1f s", time.Since(tl.start).Seconds())
	return nil
}

// Start starts a new cluster in cfg.Dir, which runs in the background until Stop. Tests use it.
func Start(ctx context.Context, cfg Config) (running *Cluster, err error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.SparkHomes, err = findSparkHomes("--spark-home", cfg.SparkHomes...)
	if err != nil {
		return nil, err
	}
	cfg.Dir, err = prepareDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	c := &cluster{cfg: cfg}
	if err = c.start(ctx); err == nil {
		running, err = c.describe(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.stop(context.WithoutCancel(ctx)))
	}
	return running, nil
}

// play starts the cluster, runs the word count and verifies the result.
func play(ctx context.Context, cfg Config, tl *timeline, c *cluster, in *input) error {
	tl.logf("starting %d masters and %d workers in %s", cfg.Masters, cfg.Workers, cfg.Dir)
	if err := c.start(ctx); err != nil {
		return err
	}
	leader, err := c.awaitLeader(ctx)
	if err != nil {
		return err
	}
	tl.logf("cluster is ready; leader is %s (%s)", leader.Name, leader.endpoints.ID)
	return playJob(ctx, cfg, tl, c, in, leader)
}

func playJob(ctx context.Context, cfg Config, tl *timeline, c *cluster, in *input, leader *node) error {
	standby := c.masters[slices.IndexFunc(c.masters, func(n *node) bool { return n != leader })]
	times := ""
	if in.passes > 1 {
		times = fmt.Sprintf(", %d times each", in.passes)
	}
	tl.logf("counting lines, words and bytes of %d %s%s", len(in.files), in.what, times)
	out, err := runWordCount(ctx, cfg, tl, c, in, standby, runtime.NumCPU())
	if err != nil {
		return err
	}
	tl.logf("done: %d results, %d executors replaced, %d tasks re-run", out.results, out.replaced, out.reruns)
	if err := c.checkNoOrphans(ctx); err != nil {
		return err
	}
	want, err := in.expected(ctx)
	if err != nil {
		return err
	}
	total, err := compare(in, out.counts, want)
	if err != nil {
		return err
	}
	tl.logf("result matches a local count: %d lines, %d words, %d bytes", total.Lines, total.Words, total.Bytes)
	return checkRecovery(out)
}

// compare checks every task result against want and returns the totals.
func compare(in *input, got [][]Counts, want []Counts) (Counts, error) {
	var total Counts
	for _, w := range want {
		total.add(w)
	}
	seen := make([]int, len(in.files))
	for t, files := range in.tasks {
		for n, f := range files {
			if got[t][n] != want[f] {
				return total, fmt.Errorf("wrong result: %s has %+v, the cluster counted %+v",
					in.files[f], want[f], got[t][n])
			}
			seen[f]++
		}
	}
	for f, times := range seen {
		if times != in.passes {
			return total, fmt.Errorf("wrong result: %s was counted %d times instead of %d",
				in.files[f], times, in.passes)
		}
	}
	return total, nil
}

// checkRecovery verifies that killing the worker exercised recovery.
func checkRecovery(out *outcome) error {
	switch {
	case out.replaced == 0:
		return errors.New("no executor was replaced after the worker was killed")
	case out.reruns == 0:
		return errors.New("no task was rerun after the worker was killed")
	}
	return nil
}

// checkNoOrphans verifies that the killed worker's processes have exited.
func (c *cluster) checkNoOrphans(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, orphanTimeout)
	defer cancel()
	for _, w := range c.workers {
		if w.killed {
			if err := (marks{"HEARTH_WORKER_ID=" + w.endpoints.ID, w.endpoints.ID}).awaitExit(ctx); err != nil {
				return fmt.Errorf("after killing %s: %w", w.Name, err)
			}
		}
	}
	return nil
}

func (c *cluster) describe(ctx context.Context) (*Cluster, error) {
	leader, err := c.awaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	out := &Cluster{
		Masters: []Master{}, Workers: []Worker{},
		Env: map[string]string{"HEARTH_MASTERS": strings.Join(c.addresses(), ",")},
	}
	c.sec.env(out.Env)
	for _, m := range c.masters {
		w := m.endpoints
		out.Masters = append(out.Masters, Master{
			ID: w.ID, PID: w.PID, GRPC: w.GRPC, Raft: w.Raft, Serf: w.Serf, HTTP: w.HTTP, Leader: m == leader,
			Spark: w.Spark, SparkREST: w.SparkREST, SparkConnect: w.SparkConnect, SparkProxy: w.SparkProxy,
		})
	}
	for _, x := range c.workers {
		w := x.endpoints
		out.Workers = append(out.Workers, Worker{ID: w.ID, PID: w.PID, GRPC: w.GRPC, Serf: w.Serf, HTTP: w.HTTP})
	}
	return out, nil
}
