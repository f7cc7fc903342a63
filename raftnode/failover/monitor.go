package failover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
)

// Limits of the fast failover.
const (
	// MaxRounds is the number of failover attempts per leader failure.
	MaxRounds = 3
	// maxVoters bounds the number of concurrent requests.
	maxVoters = 64
	// refusedPortTTL and OpenPortTTL are how long a probe result is cached. They also limit the
	// rate of dials that a peer can trigger.
	refusedPortTTL = 5 * time.Millisecond
	OpenPortTTL    = 20 * time.Millisecond
	// firstReprobe and lastReprobe bound the doubling delay between probes of an exiting process.
	firstReprobe = time.Millisecond
	lastReprobe  = 8 * time.Millisecond
	// PingInterval is how often a follower refreshes its connections to the other voters.
	PingInterval = 2 * time.Second
	// disagreedInterval rate-limits the warning that other voters can still reach the leader.
	disagreedInterval = time.Minute
	// silentInterval rate-limits the same message for an unresponsive leader.
	silentInterval = 10 * time.Second
)

// Network is how a Monitor reaches the other masters. All fields are required.
type Network struct {
	Peers PeerAsker
	// Ports returns the current host:port of a master's Raft and gRPC listeners. It must not block.
	Ports func(model.MasterID) (raft, grpc string, ok bool)
	// Dial opens a plain TCP connection, even if the port uses TLS.
	Dial transport.DialFunc
}

// PeerAsker sends a Request to another voter. The deadline is a fraction of the election timeout,
// so implementations should keep their connections open.
type PeerAsker interface {
	AskLeaderGone(ctx context.Context, peer model.MasterID, q Request) (Response, error)
}

// Request asks a voter to confirm that the leader's process has exited or, if Silent is set, that
// the leader is unresponsive.
type Request struct {
	From    model.MasterID
	Cluster model.ClusterIdentity
	Leader  model.MasterID // the suspected leader
	Term    uint64         // the suspected leader's term
	Last    LogEnd         // the sender's last log entry
	Silent  bool
}

// Response is a voter's reply to a Request.
type Response struct {
	ID     model.MasterID // the responder
	Gone   bool
	Reason string // set if Gone is false
	Last   LogEnd // the responder's last log entry
	Begun  bool   // the responder has already started or joined an election
}

// LogEnd identifies the last entry of a log.
type LogEnd struct{ Index, Term uint64 }

// newer reports whether e is more up to date (Raft paper, section 5.4.1).
func (e LogEnd) newer(than LogEnd) bool {
	if e.Term != than.Term {
		return e.Term > than.Term
	}
	return e.Index > than.Index
}

// timings are the failover timeouts. They scale up with election timeouts above one second.
type timings struct {
	ask      time.Duration // one request or dial, allowing for an overloaded machine
	step     time.Duration // delay between successive candidates
	grace    time.Duration // wait for more responses after a majority has agreed
	retry    time.Duration // delay between rounds
	election time.Duration // wait for an election in progress, which takes four disk writes
}

func timingsFor(timeout time.Duration) timings {
	scaled := func(d time.Duration) time.Duration {
		return max(d, time.Duration(int64(d)*int64(timeout)/int64(time.Second)))
	}
	return timings{
		ask:      scaled(100 * time.Millisecond),
		step:     scaled(15 * time.Millisecond),
		grace:    scaled(5 * time.Millisecond),
		retry:    scaled(40 * time.Millisecond),
		election: scaled(200 * time.Millisecond),
	}
}

// Monitor detects the leader's failure on a follower and starts an election. The goroutine that
// calls Run makes all decisions.
type Monitor struct {
	replica    *Replica
	trans      Transport
	cluster    func() model.ClusterIdentity
	onTakeover func(silent bool)
	log        hclog.Logger
	peers      PeerAsker
	times      timings

	followed followed
	ports    *portProbe
	silence  silence
	wake     chan struct{} // signals that the leader may have exited
	silent   chan struct{} // signals that the leader is unresponsive
	changed  chan struct{} // signals a change of leader, term or state
	tasks    sync.WaitGroup

	mu        sync.Mutex
	pinging   map[model.MasterID]bool // voters with a ping in flight
	exhausted suspect                 // a leader for which all rounds have failed
	warned    time.Time               // last log message about an unconfirmed exit
	noted     time.Time               // last log message about an unconfirmed timeout

	ctx    func() (context.Context, context.CancelFunc) // derives a context that ends with Run
	cancel context.CancelFunc
}

// suspect identifies a leader and its term.
type suspect struct {
	leader model.MasterID
	term   uint64
}

// followed holds the last known leader. Raft clears its own copy when an election starts.
type followed struct {
	mu   sync.Mutex
	last suspect
}

func (f *followed) set(s suspect) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = s
}

func (f *followed) get() suspect {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// Transport is the part of the Raft transport that a Monitor uses. See [transport.Transport].
type Transport interface {
	WatchConns(changed func(peer model.MasterID, opened bool))
	InboundConns(peer model.MasterID) (open int, changed <-chan struct{})
	StartElection(check func() error, maxWait time.Duration) error
	Ping(peer model.MasterID)
}

// Config holds a Monitor's dependencies. All fields are required.
type Config struct {
	Replica         *Replica
	Transport       Transport
	Network         Network
	ElectionTimeout time.Duration
	// Cluster returns the identity of the local cluster.
	Cluster func() model.ClusterIdentity
	// OnTakeover is called after the Monitor has started an election. It must not block.
	OnTakeover func(silent bool)
	Logger     hclog.Logger
}

// New creates a Monitor and subscribes it to the replica and the transport. Call Run next.
func New(cfg Config) *Monitor {
	ctx, cancel := context.WithCancel(context.Background())
	f := &Monitor{
		replica: cfg.Replica, trans: cfg.Transport, cluster: cfg.Cluster, onTakeover: cfg.OnTakeover,
		log: cfg.Logger, peers: cfg.Network.Peers, times: timingsFor(cfg.ElectionTimeout),
		wake: make(chan struct{}, 1), silent: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		pinging: make(map[model.MasterID]bool),
		ctx:     func() (context.Context, context.CancelFunc) { return context.WithCancel(ctx) },
		cancel:  cancel,
	}
	f.silence.limit = cfg.ElectionTimeout
	f.ports = &portProbe{dial: cfg.Network.Dial, ports: cfg.Network.Ports, limit: f.times.ask, ctx: f.ctx, log: f.log}
	f.replica.raft.RegisterObserver(raft.NewObserver(nil, false, f.observe))
	if at := f.replica.Position(); at.State == raft.Follower && at.Leader != "" && f.followed.get() == (suspect{}) {
		f.followed.set(suspect{at.Leader, at.Term}) // elected before the observer was registered
	}
	f.trans.WatchConns(f.ConnChanged)
	return f
}

// observe is a raft.FilterFn, which runs synchronously on Raft's goroutine.
func (f *Monitor) observe(o *raft.Observation) bool {
	switch data := o.Data.(type) {
	case raft.LeaderObservation:
		switch leader := model.MasterID(data.LeaderID); leader {
		case "":
		case f.replica.id:
			f.followed.set(suspect{})
		default:
			f.followed.set(suspect{leader, o.Raft.CurrentTerm()})
		}
	case raft.RaftState:
	default:
		return false
	}
	notify(f.changed)
	return false
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// ConnChanged records that an inbound connection from peer opened or closed. A new connection shows
// that the leader is alive, which re-enables failover rounds. It does not block.
func (f *Monitor) ConnChanged(peer model.MasterID, opened bool) {
	target := f.followed.get()
	if peer != target.leader {
		return
	}
	if !opened {
		f.ports.invalidate(peer)
		notify(f.wake)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.exhausted == target {
		f.exhausted = suspect{}
	}
}

func (f *Monitor) isExhausted(target suspect) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.exhausted == target
}

func (f *Monitor) exhaust(target suspect) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.exhausted = target
}

// Run monitors the leader until closing is closed.
func (f *Monitor) Run(closing <-chan struct{}) {
	defer f.tasks.Wait()
	defer f.cancel()
	ctx, cancel := f.ctx()
	defer cancel()
	f.tasks.Go(func() {
		select {
		case <-closing:
			cancel()
		case <-ctx.Done():
		}
	})
	tick := time.NewTicker(PingInterval)
	defer tick.Stop()
	f.tasks.Go(func() { f.watchSilence(ctx) })
	for {
		select {
		case <-closing:
			return
		case <-f.silent:
			f.handleSilence(ctx)
			continue
		case <-tick.C:
			f.pingVoters()
			continue
		case <-f.wake:
		}
		target := f.followed.get()
		f.handleDisconnect(ctx, target)
		f.throttle(ctx, target)
	}
}

// pingVoters keeps a pooled connection to each follower. Followers do not otherwise talk to each
// other, and connecting during an election would add several round trips.
func (f *Monitor) pingVoters() {
	at := f.replica.Position()
	voters, err := f.replica.Voters()
	if at.State != raft.Follower || err != nil || !slices.Contains(voters, f.replica.id) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range voters {
		if id == f.replica.id || id == at.Leader || f.pinging[id] {
			continue
		}
		f.pinging[id] = true
		f.tasks.Go(func() {
			f.trans.Ping(id)
			f.mu.Lock()
			defer f.mu.Unlock()
			delete(f.pinging, id)
		})
	}
}

// throttle limits the work caused by a flapping leader to one check per retry interval, unless its
// last connection closes.
func (f *Monitor) throttle(ctx context.Context, target suspect) {
	timer := time.NewTimer(f.times.retry)
	defer timer.Stop()
	for f.followed.get() == target {
		open, changed := f.trans.InboundConns(target.leader)
		if open == 0 && !f.isExhausted(target) {
			return
		}
		select {
		case <-changed:
		case <-f.changed:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}
