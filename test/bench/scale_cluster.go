package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	clusterLimit    = 4 * time.Minute // for all measurements of one cluster
	executorsPerApp = 100
	appsPerBatch    = 20
	workerCores     = 256 // leaves room for the submit probes
	submitProbes    = 100
	joinPause       = 500 * time.Millisecond // each join is gossiped to all workers, which share one machine
	slowPoll        = 500 * time.Millisecond
	logPoll         = 50 * time.Millisecond
)

// scaleRun measures one cluster.
type scaleRun struct {
	scaleResult
	cfg     ScaleConfig
	cluster *cluster
	client  *client.Client
	fleet   *fleet // nil with real workers
	apps    []model.JobID
}

// measureCluster starts a cluster of n workers, measures it and stops it.
func measureCluster(ctx context.Context, cfg ScaleConfig, n int, simulated bool) (_ scaleResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, clusterLimit)
	defer cancel()
	dir, err := os.MkdirTemp(cfg.Dir, "hearth-bench-scale-")
	if err != nil {
		return scaleResult{}, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s := &scaleRun{cfg: cfg, scaleResult: scaleResult{workers: n}}
	if s.load, err = loadAverage(); err != nil {
		return scaleResult{}, err
	}
	s.cluster, err = startMasters(ctx, cfg.Rig, dir)
	defer s.cluster.stop()
	if err != nil {
		return scaleResult{}, err
	}
	if s.client, err = client.New(client.Config{Masters: s.cluster.grpc, Principal: "bench"}); err != nil {
		return scaleResult{}, err
	}
	defer func() { _ = s.client.Close() }()
	start := s.startReal
	if simulated {
		start = s.startSimulated
	}
	defer func() { s.fleet.close() }()
	for _, step := range []struct {
		what string
		run  func(context.Context) error
	}{
		{"start workers", start},
		{"start executors", s.fill},
		{"measure at rest", s.rest},
		{"measure submit latency", s.submit},
		{"kill and restart the leader", s.failOver},
		{"count losses", s.countLosses},
	} {
		cfg.progress("%d workers: %s", n, step.what)
		if err := step.run(ctx); err != nil {
			return scaleResult{}, fmt.Errorf("%s: %w", step.what, err)
		}
	}
	return s.scaleResult, nil
}

func (s *scaleRun) startReal(ctx context.Context) error {
	for range s.workers {
		if err := s.cluster.startWorker(ctx, workerCores); err != nil {
			return err
		}
		if err := retry.Sleep(ctx, joinPause); err != nil {
			return err
		}
	}
	return nil
}

// startSimulated starts the fleet and a listener that stands for the workers' ports. Without it
// the leader would take a worker that is slow to reconnect for an exited one.
func (s *scaleRun) startSimulated(ctx context.Context) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	addr := l.Addr().String()
	s.fleet = &fleet{masters: s.cluster.grpc, started: model.ExecutorRunning, offer: model.Offer{
		Hostname: "simulated", GRPCAddr: addr, SerfAddr: addr, Cores: workerCores, MemoryMiB: 2048,
	}}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
	return s.fleet.start(ctx, s.workers)
}

func sleepers(n int) model.JobSpec {
	return model.JobSpec{
		Name: "bench", Kind: model.KindService, Executors: n,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 1},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sleep", "600"}}},
	}
}

// fill waits for the workers, submits the background load and waits until all of it is running.
func (s *scaleRun) fill(ctx context.Context) error {
	if err := poll(ctx, slowPoll, func() (bool, error) {
		list, err := s.client.Workers(ctx)
		return len(list.Workers) == s.workers, err
	}); err != nil {
		return err
	}
	total := s.workers * executorsPerRealWorker
	if s.fleet != nil {
		total = s.workers * executorsPerSimWorker
	}
	var specs []model.JobSpec
	for left := total; left > 0; left -= executorsPerApp {
		specs = append(specs, sleepers(min(left, executorsPerApp)))
	}
	for batch := range slices.Chunk(specs, appsPerBatch) {
		apps, err := registerAll(ctx, batch, s.client)
		if err != nil {
			return err
		}
		s.apps = append(s.apps, apps...)
		if err := poll(ctx, logPoll, func() (bool, error) {
			last, err := s.client.Job(ctx, api.JobRequest{ID: string(s.apps[len(s.apps)-1]), RecordOnly: true})
			return last.Running == batch[len(batch)-1].Executors, err
		}); err != nil {
			return err
		}
	}
	return poll(ctx, slowPoll, func() (bool, error) {
		list, err := s.client.Jobs(ctx, api.JobsRequest{})
		running := 0
		for _, a := range list.Jobs {
			running += a.Running
		}
		return running == total, err
	})
}

// findLeader returns the leader's index among the masters.
func (s *scaleRun) findLeader(ctx context.Context) (i int, err error) {
	err = poll(ctx, pollInterval, func() (bool, error) {
		st, err := s.client.Staleness(ctx)
		i = slices.Index(s.cluster.grpc, st.LeaderAddr)
		return i >= 0, err
	})
	return i, err
}

// rest measures the resource use of the idle daemons.
func (s *scaleRun) rest(ctx context.Context) error {
	leader, err := s.findLeader(ctx)
	if err != nil {
		return err
	}
	var workers, supervisors []int
	for _, w := range s.cluster.procs[masters:] {
		children, err := proc.Children(w.ID.PID)
		if err != nil {
			return err
		}
		workers, supervisors = append(workers, w.ID.PID), append(supervisors, children...)
	}
	if err := retry.Sleep(ctx, s.cfg.Window); err != nil { // gossip and garbage collection settle
		return err
	}
	meters := map[*usage]func() (usage, error){
		&s.leader: meter(s.cluster.procs[leader].ID.PID), &s.worker: meter(workers...), &s.supervisor: meter(supervisors...),
	}
	if err := retry.Sleep(ctx, s.cfg.Window); err != nil {
		return err
	}
	for into, read := range meters {
		if *into, err = read(); err != nil {
			return err
		}
	}
	return nil
}

// submit runs jobs one at a time.
func (s *scaleRun) submit(ctx context.Context) error {
	for range submitProbes {
		began := time.Now()
		if err := s.runJob(ctx); err != nil {
			return err
		}
		s.submitMs = append(s.submitMs, float64(time.Since(began))/float64(time.Millisecond))
		if err := retry.Sleep(ctx, s.cfg.Window/submitProbes/4); err != nil {
			return err
		}
	}
	return nil
}

// runJob submits a job of one executor. It waits until a simulated worker has received the launch
// request, or until a real one has reported the process.
func (s *scaleRun) runJob(ctx context.Context) error {
	var launched <-chan struct{}
	if s.fleet != nil {
		launched = s.fleet.launches.expect(1)
	}
	res, err := s.client.SubmitJob(ctx, sleepers(1))
	if err != nil {
		return err
	}
	if s.fleet == nil {
		return poll(ctx, pollInterval, func() (bool, error) {
			app, err := s.client.Job(ctx, api.JobRequest{ID: string(res.Job), Strong: true, RecordOnly: true})
			return slices.ContainsFunc(app.Executors, func(e api.ExecutorView) bool { return e.PID != 0 }), err
		})
	}
	select {
	case <-launched:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// failOver kills the leader, observes the recovery and then restarts that master.
func (s *scaleRun) failOver(ctx context.Context) error {
	leader, err := s.findLeader(ctx)
	if err != nil {
		return err
	}
	old := s.cluster.procs[leader]
	endpoints, err := await(ctx, old, endpointfile.Ready)
	if err != nil {
		return err
	}
	logs, err := openSessionLogs(s.cluster.procs[:masters])
	defer logs.close()
	if err != nil {
		return err
	}
	killed := time.Now()
	if err := old.Kill(); err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer func() { s.nextJob = time.Since(killed) }()
		return s.runJob(gctx)
	})
	g.Go(func() error {
		defer func() { s.reconnected = time.Since(killed) }()
		return poll(gctx, logPoll, func() (bool, error) {
			n, err := logs.workers()
			return n == s.workers, err
		})
	})
	g.Go(func() error { return retry.Sleep(gctx, s.cfg.Window) })
	if err := g.Wait(); err != nil {
		return err
	}
	return s.restartMaster(ctx, leader, endpoints)
}

// restartMaster starts a killed master on its old ports and waits until it has caught up.
func (s *scaleRun) restartMaster(ctx context.Context, i int, old endpointfile.Endpoints) error {
	want, err := s.client.Staleness(ctx)
	if err != nil {
		return err
	}
	args := masterArgs()
	for flag, addr := range map[string]string{"--grpc-port": old.GRPC, "--raft-port": old.Raft, "--serf-port": old.Serf} {
		_, port, _ := net.SplitHostPort(addr) // the master wrote it
		args = append(args, flag, port)
	}
	began, procs := time.Now(), s.cluster.procs
	p, err := s.cluster.daemon(procs[i].Name, "master", args)
	if err != nil {
		return err
	}
	procs[i], s.cluster.procs = p, procs
	if _, err := await(ctx, p, endpointfile.Ready); err != nil {
		return err
	}
	c, err := client.New(client.Config{Masters: []string{old.GRPC}, Principal: "bench"})
	if err != nil {
		return err
	}
	defer func() { s.restart, _ = time.Since(began), c.Close() }()
	return poll(ctx, pollInterval, func() (bool, error) {
		got, err := c.Staleness(ctx)
		return string(got.Master) == old.ID && got.AppliedIndex >= want.AppliedIndex, err
	})
}

// countLosses counts the workers that were ever DEAD and the executors that have terminated.
func (s *scaleRun) countLosses(ctx context.Context) error {
	list, err := s.client.Workers(ctx)
	if err != nil {
		return err
	}
	s.dead = s.workers
	for _, w := range list.Workers {
		if !w.State.Gone() && w.Incarnation == 1 {
			s.dead--
		}
	}
	for _, id := range s.apps {
		app, err := s.client.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
		if err != nil {
			return err
		}
		for _, n := range app.EndedExecutors {
			s.restarted += n
		}
	}
	return nil
}

// sessionLogs follows the masters' logs to see workers reconnect. Polling the API instead would
// load the new leader while it is being measured.
type sessionLogs struct {
	files  map[*os.File][]byte // with the incomplete last line of each
	opened *regexp.Regexp
	seen   map[string]bool
}

// openSessionLogs starts at the current end of each log. Close the result even on error.
func openSessionLogs(procs []*localcluster.Process) (*sessionLogs, error) {
	l := &sessionLogs{files: map[*os.File][]byte{}, opened: regexp.MustCompile(`worker session open.* worker=(\S+)`), seen: map[string]bool{}}
	for _, p := range procs {
		f, err := os.Open(p.LogPath)
		if err != nil {
			return l, err
		}
		l.files[f] = nil
		if _, err := f.Seek(0, io.SeekEnd); err != nil {
			return l, err
		}
	}
	return l, nil
}

// workers returns how many workers have opened a session.
func (l *sessionLogs) workers() (int, error) {
	for f, rest := range l.files {
		more, err := io.ReadAll(f)
		if err != nil {
			return 0, err
		}
		text := append(rest, more...)
		end := bytes.LastIndexByte(text, '\n') + 1
		for _, match := range l.opened.FindAllSubmatch(text[:end], -1) {
			l.seen[string(match[1])] = true
		}
		l.files[f] = text[end:]
	}
	return len(l.seen), nil
}

func (l *sessionLogs) close() {
	for f := range l.files {
		_ = f.Close()
	}
}
