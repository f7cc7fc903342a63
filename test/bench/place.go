package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/convert"
)

const (
	// payloadBytes is the size of an application spec and of an etcd value.
	payloadBytes = 256
	// inFlight is the number of concurrent submissions, and of concurrent etcd puts.
	inFlight = 1024
	// submitters is the number of users who submit. The masters pace each user, so that one user would measure
	// that limit and not the cluster.
	submitters = 64
	// gangApps and gangSize define the workload of few, large applications.
	gangApps, gangSize = 64, 64
	simulatedWorkers   = 2
	// placeLimit is the timeout of one run.
	placeLimit = 2 * time.Minute
	// placeOverPuts is the minimum ratio of placements to etcd's single puts.
	placeOverPuts = 3
)

// PlaceConfig configures Place.
type PlaceConfig struct {
	Rig
	Etcd      string // path of the bench/peers/etcd binary; empty if unavailable
	Saturated int    // placements per run
}

// Place compares the rate of durable placements on three masters with the rate of
// single puts on three etcd members that use the same file system. It stops all
// processes and removes their data before it returns.
func Place(ctx context.Context, cfg PlaceConfig) (r *Report, err error) {
	dir, err := os.MkdirTemp(cfg.Dir, "hearth-bench-place-")
	if err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := CheckDurable(dir); err != nil {
		return nil, err
	}
	p := &place{cfg: cfg, dir: dir, report: NewReport("place")}
	defer p.stop()
	if err := p.start(ctx); err != nil {
		return nil, err
	}
	for _, s := range []shape{
		{"placements, 1 executor per app", cfg.Saturated, 1, false},
		{"placements, 64 executors per app", gangApps, gangSize, true},
	} {
		if err := p.compare(ctx, s); err != nil {
			return nil, err
		}
	}
	p.notes()
	return p.report, nil
}

// place is the state of the placement benchmark.
type place struct {
	cfg     PlaceConfig
	dir     string
	report  *Report
	cluster *cluster
	clients []*client.Client // one for each user
	fleet   *fleet
	etcd    *etcd // nil if unavailable
	apps    int   // registered so far
}

func (p *place) start(ctx context.Context) (err error) {
	p.cfg.progress("starting three masters in %s", p.dir)
	if p.cluster, err = startMasters(ctx, p.cfg.Rig, p.dir); err != nil {
		return err
	}
	for user := range submitters {
		c, err := client.New(client.Config{Masters: p.cluster.grpc, Principal: userName(user)})
		if err != nil {
			return err
		}
		p.clients = append(p.clients, c)
	}
	p.fleet = &fleet{masters: p.cluster.grpc, started: model.ExecutorLaunching, offer: model.Offer{
		Hostname: "simulated", GRPCAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:1", Cores: model.MaxCores, MemoryMiB: model.MaxMemoryMiB,
	}}
	if err := p.fleet.start(ctx, simulatedWorkers); err != nil {
		return err
	}
	if p.cfg.Etcd == "" {
		return nil
	}
	p.cfg.progress("starting three etcd members")
	p.etcd, err = startEtcd(ctx, p.cfg.Etcd, p.cfg.Rig, p.dir)
	return err
}

func (p *place) stop() {
	p.fleet.close()
	for _, c := range p.clients {
		_ = c.Close()
	}
	p.etcd.stop()
	p.cluster.stop()
}

// spec returns an application with n executors, padded to about payloadBytes.
func (p *place) spec(n int) model.JobSpec {
	p.apps++
	s := model.JobSpec{
		Name: fmt.Sprintf("bench-%09d", p.apps), Kind: model.KindBatch, Executors: n, Completions: n,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 1},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}, Env: []string{"P="}}},
	}
	s.Command.Env[0] += strings.Repeat("x", max(0, payloadBytes-proto.Size(convert.JobSpecToProto(s))-1))
	return s
}

// placed waits for the expected launch requests.
func (p *place) placed(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
	case <-ctx.Done():
		return fmt.Errorf("received only %d launch requests: %w", p.fleet.launches.seen(), ctx.Err())
	}
	if p.fleet.sessions.Load() > simulatedWorkers {
		return errors.New("a worker reconnected during the run; retry on a less busy machine")
	}
	return nil
}

// shape is a workload.
type shape struct {
	name      string
	apps      int  // applications per round
	each      int  // executors per application
	hasTarget bool // placeOverPuts applies; otherwise the ratio is only reported
}

// compare measures one workload, alternating with etcd if that is available.
func (p *place) compare(ctx context.Context, s shape) error {
	p.cfg.progress("measuring %s", s.name)
	got, err := Alternate(ctx, p.cfg.Pairs,
		func(ctx context.Context) (float64, error) { return p.rounds(ctx, s) },
		func(context.Context) (float64, error) {
			if p.etcd == nil {
				return 0, nil
			}
			return p.etcd.putRate(p.cfg.Saturated)
		})
	if err != nil {
		return err
	}
	p.report.Figure(s.name, "/s", got.A)
	claim := s.name + " / etcd single puts"
	if p.etcd == nil {
		if s.hasTarget {
			p.report.PeerMissing(claim, placeOverPuts, "etcd")
		}
		return nil
	}
	p.report.Figure("etcd single puts", "/s", got.B)
	if s.hasTarget {
		p.report.AtLeast(claim, got.Ratio(), placeOverPuts)
	} else {
		p.report.Figure(claim, "ratio", got.Ratios())
	}
	return nil
}

// rounds returns placements per second. Each round is timed from its first
// submission until the last launch request reaches a worker.
func (p *place) rounds(ctx context.Context, s shape) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, placeLimit)
	defer cancel()
	var spent time.Duration
	n := 0
	for n < p.cfg.Saturated {
		specs := make([]model.JobSpec, s.apps)
		for i := range specs {
			specs[i] = p.spec(s.each)
		}
		done := p.fleet.launches.expect(s.apps * s.each)
		begin := time.Now()
		if _, err := registerAll(ctx, specs, p.clients...); err != nil {
			return 0, err
		}
		if err := p.placed(ctx, done); err != nil {
			return 0, err
		}
		spent += p.fleet.launches.reached().Sub(begin)
		n += s.apps * s.each
		if err := p.fleet.finish(ctx); err != nil {
			return 0, err
		}
	}
	return float64(n) / spent.Seconds(), nil
}

// registerAll registers applications concurrently, through the clients in rotation, and returns their IDs in the
// order of specs.
func registerAll(ctx context.Context, specs []model.JobSpec, clients ...*client.Client) ([]model.JobID, error) {
	apps := make([]model.JobID, len(specs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(inFlight)
	for i, spec := range specs {
		g.Go(func() error {
			resp, err := clients[i%len(clients)].SubmitJob(ctx, spec)
			apps[i] = resp.Job
			return err
		})
	}
	return apps, g.Wait()
}

func (p *place) notes() {
	r := p.report
	r.Note("3 masters and 3 etcd members share one file system. Each side has %d requests of %d bytes in flight.",
		inFlight, payloadBytes)
	r.Note("A placement counts once it is committed and its launch request has reached one of %d simulated workers, which start no processes.", simulatedWorkers)
}
