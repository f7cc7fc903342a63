package stats

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	// allocationInterval is how often the cluster's allocation is sampled. A shorter peak may be missed.
	allocationInterval = time.Second
	sweepInterval      = time.Minute
	// A master that has recorded nothing, or has failed to poll the leader, for maxAbsence copies the series of its
	// peers.
	maxAbsence = 3 * wire.StatsInterval
	// pollTimeout limits one poll of the leader, with all its pages.
	pollTimeout = 3 * time.Second
)

// Peer is another master. rpc.PeerService includes it, and *Store implements it.
type Peer interface {
	Samples(ctx context.Context, after string) (wire.SamplesPage, error)
	Series(ctx context.Context, after string) (wire.SeriesPage, error)
}

// Deps holds the dependencies of a Store.
type Deps struct {
	ID      model.MasterID
	DataDir string
	View    func() *fsm.View
	// Tick reads the cluster clock. That of a view advances only with the log.
	Tick func() int64
	// Leader returns the leader's ID, or "" if there is none.
	Leader func() model.MasterID
	// CatchUp waits briefly until the replica has everything that the leader has applied.
	CatchUp func(context.Context) error
	Peer    func(model.MasterID) (Peer, error)
	Wall    func() time.Time
	Log     hclog.Logger
}

// Store holds one master's samples and series. It is safe for concurrent use, and reads never wait for I/O.
type Store struct {
	deps           Deps
	timePerProcess time.Duration // tests raise it
	sums           atomic.Pointer[Sums]
	// upToDate is set while the replica follows the leader. Only then do the series change.
	upToDate atomic.Bool
	// missed is set while peers may have points that this master lacks.
	missed atomic.Bool
	// loaded is set once the file has been read, or has failed to be.
	loaded atomic.Bool

	// Only update uses these.
	pollDue     time.Time      // the first update after this time polls the leader
	pollCursor  string         // the page at which the last poll failed
	leader      model.MasterID // at the last poll
	leaderSince time.Time

	samplesMu sync.Mutex
	samples   map[model.WorkerID]*sample

	seriesMu sync.Mutex
	jobs     map[model.JobID]*jobSeries
	cluster  clusterSeries
}

// NewStore returns an empty Store. Call Run and Preserve once each.
func NewStore(deps Deps) *Store {
	s := &Store{
		deps: deps, timePerProcess: timePerProcess, pollDue: time.Now(), leaderSince: time.Now(),
		samples: make(map[model.WorkerID]*sample), jobs: make(map[model.JobID]*jobSeries), cluster: newClusterSeries(),
	}
	s.sums.Store(&Sums{interval: wire.StatsInterval})
	return s
}

// Sums returns the result of the latest interval. A nil Store has measured nothing.
func (s *Store) Sums() *Sums {
	if s == nil {
		return &Sums{interval: wire.StatsInterval}
	}
	return s.sums.Load()
}

// Run updates the sums and the series until ctx is canceled, and then returns nil.
func (s *Store) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { every(ctx, wire.StatsInterval, func() { s.update(ctx) }) })
	loops.Go(func() { every(ctx, sweepInterval, s.sweep) })
	var latest allocation
	var recorded time.Time
	every(ctx, allocationInterval, func() {
		absent := time.Since(recorded) > maxAbsence
		if absent || !s.upToDate.Load() {
			if s.deps.Leader() == "" || s.deps.CatchUp(ctx) != nil {
				s.upToDate.Store(false)
				return
			}
			s.upToDate.Store(true)
		}
		if absent {
			s.missed.Store(true)
		}
		recorded = time.Now()
		if v := s.deps.View(); v.Index() != latest.index {
			latest = allocationAt(v)
		}
		s.recordCluster(latest)
	})
	loops.Wait()
	return nil
}

// every calls f after each interval until ctx is canceled.
func every(ctx context.Context, interval time.Duration, f func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f()
		}
	}
}

// update does the work of one interval.
func (s *Store) update(ctx context.Context) {
	now, wallMs := time.Now(), s.deps.Wall().UnixMilli()
	interval := s.nextInterval(s.deps.View())
	silence := s.poll(ctx, interval)
	v := s.deps.View()
	sums, jobs := sumUp(v, s.deps.Tick(), interval, s.freshSamples(v, interval), silence)
	if time.Since(s.leaderSince) >= maxAge(interval) { // workers need time to reach a new leader
		sums.overdue = sums.overdueWorkers(v)
	}
	s.sums.Store(sums)
	if s.upToDate.Load() {
		s.recordJobs(v, jobs, now, wallMs)
	}
}

// poll fetches the leader's samples once per interval, unless this master leads. It returns the note for a worker
// that then has no fresh sample.
func (s *Store) poll(ctx context.Context, interval time.Duration) (silence string) {
	leader := s.deps.Leader()
	if leader != s.leader {
		s.leader, s.leaderSince = leader, time.Now()
	}
	if leader == "" {
		s.upToDate.Store(false)
		return noteNoLeader
	}
	if time.Now().Before(s.pollDue) {
		return noteSilent
	}
	if leader != s.deps.ID {
		if err := s.fetchSamples(ctx, leader); err != nil {
			s.deps.Log.Debug("failed to fetch samples from the leader", "leader", string(leader), "err", err)
			return noteCutOff
		}
	}
	if time.Since(s.pollDue) > maxAbsence { // copying during the failure would add to a slow leader's load
		s.missed.Store(true)
	}
	s.pollDue = time.Now().Add(interval - wire.StatsInterval)
	return noteSilent
}
