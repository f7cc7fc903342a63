package health

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// peerCallTimeout bounds an RPC to another master.
const peerCallTimeout = 5 * time.Second

// Replicas derive the same checkpoints independently: the first entry past each multiple of
// checkpointEvery indexes or checkpointMs of cluster time.
const (
	checkpointEvery = 1000
	checkpointMs    = 60_000
	// checkpointsKept limits both queued checkpoints and those the leader holds reports for.
	checkpointsKept = 8
)

// reportDelays returns the delay before each report of a checkpoint. Reports are repeated because a
// majority may not have reached the checkpoint yet.
func reportDelays() []time.Duration {
	return []time.Duration{500 * time.Millisecond, 2 * time.Second, 5 * time.Second}
}

type checkpoint struct {
	index uint64
	hash  [16]byte
}

// HashLog detects checkpoints as entries are applied. On the leader it also stores the hashes that
// masters report. It is safe for concurrent use.
type HashLog struct {
	fresh chan checkpoint // read by HashChecker; overflow is dropped

	mu       sync.Mutex
	index    uint64 // last entry seen
	tick     int64
	reported map[uint64]map[model.MasterID][16]byte
}

// NewHashLog returns an empty HashLog.
func NewHashLog() *HashLog {
	return &HashLog{
		fresh:    make(chan checkpoint, checkpointsKept),
		reported: make(map[uint64]map[model.MasterID][16]byte),
	}
}

// Observe must be called after each applied entry. It never blocks.
func (h *HashLog) Observe(v *fsm.View) {
	if v.FeatureLevel() >= fsm.FeatureLevel4 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	index, tick := v.Index(), v.Tick()
	firstEntry := h.index == 0
	crossed := index/checkpointEvery != h.index/checkpointEvery || tick/checkpointMs != h.tick/checkpointMs
	h.index, h.tick = index, tick
	if firstEntry || !crossed || v.Converting() {
		return
	}
	c := checkpoint{index: index, hash: v.Hash()}
	select {
	case h.fresh <- c:
	default:
	}
}

// hashComparison is the result of comparing a report with those of the voters.
type hashComparison int

const (
	hashUndecided hashComparison = iota // too few voters have reported
	hashAgrees                          // matches the majority
	hashDiffers                         // contradicts the majority
	hashesSplit                         // all voters have reported, and no majority agrees
)

// record stores a report and compares it with those of the voters.
func (h *HashLog) record(r wire.HashReport, voters map[model.MasterID]bool) hashComparison {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := h.reported[r.Index]
	if at == nil {
		at = make(map[model.MasterID][16]byte)
		h.reported[r.Index] = at
		h.trimLocked()
	}
	at[r.From] = r.Hash
	count := make(map[[16]byte]int)
	reports := 0
	for id, hash := range at {
		if voters[id] {
			count[hash]++
			reports++
		}
	}
	majority := len(voters)/2 + 1
	for hash, n := range count {
		if n >= majority {
			if hash != r.Hash {
				return hashDiffers
			}
			return hashAgrees
		}
	}
	if reports == len(voters) && len(count) > 1 {
		return hashesSplit
	}
	return hashUndecided
}

func (h *HashLog) trimLocked() {
	for len(h.reported) > checkpointsKept {
		oldest := uint64(0)
		for index := range h.reported {
			if oldest == 0 || index < oldest {
				oldest = index
			}
		}
		delete(h.reported, oldest)
	}
}

// HashChecker compares state hashes across masters below feature level 4. From that level on, Checkpointer
// replaces it.
type HashChecker struct {
	ID     model.MasterID
	Hashes *HashLog
	Node   Node
	View   func() *fsm.View
	Leader Leader
	Conn   func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Alarms *Alarms
	Log    hclog.Logger
}

// Run reports each checkpoint to the leader until ctx is canceled. It returns an error, which stops
// the master, if the local state differs from the majority's.
func (h *HashChecker) Run(ctx context.Context) error {
	for {
		var c checkpoint
		select {
		case <-ctx.Done():
			return nil
		case c = <-h.Hashes.fresh:
		}
		for _, wait := range reportDelays() {
			if watch.Sleep(ctx, wait) != nil {
				return nil //nolint:nilerr // cancellation is a clean shutdown
			}
			result, err := h.reportHash(ctx, c)
			if err != nil {
				h.Log.Debug("failed to report state hash", "index", c.index, "err", err)
				continue
			}
			if result.Differs {
				return h.stopOnDifference(ctx, c, result)
			}
		}
	}
}

func (h *HashChecker) reportHash(ctx context.Context, c checkpoint) (wire.HashComparison, error) {
	r := wire.HashReport{From: h.ID, Index: c.index, Hash: c.hash}
	if h.Leader.Leading() {
		return h.Compare(r)
	}
	conn, err := h.Conn(h.Leader.LeaderAddr())
	if err != nil {
		return wire.HashComparison{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	return rpc.PeerClient(conn).ReportHash(ctx, r)
}

// Compare handles a hash report on the leader.
func (h *HashChecker) Compare(r wire.HashReport) (wire.HashComparison, error) {
	if !h.Leader.Leading() {
		return wire.HashComparison{}, h.Leader.NotLeader()
	}
	servers, _, err := h.Node.Servers()
	if err != nil {
		return wire.HashComparison{}, err
	}
	voters := make(map[model.MasterID]bool)
	for _, s := range servers {
		if s.Voter {
			voters[s.ID] = true
		}
	}
	switch h.Hashes.record(r, voters) {
	case hashUndecided:
	case hashAgrees:
		h.Alarms.set(api.AlarmStatesDiffer, nil)
	case hashesSplit:
		h.Alarms.set(api.AlarmStatesDiffer, statesDiffer(h.View(), r.Index))
	case hashDiffers:
		reason := fmt.Sprintf("a majority of %d voters has a different state at index %d", len(voters), r.Index)
		return wire.HashComparison{Differs: true, Reason: reason}, nil
	}
	return wire.HashComparison{}, nil
}

// statesDiffer returns the text of api.AlarmStatesDiffer by subject.
func statesDiffer(v *fsm.View, index uint64) map[string]string {
	text := fmt.Sprintf("master states differ at index %d and no majority agrees; compare the masters manually", index)
	return map[string]string{v.Cluster().ID: text}
}

// stopOnDifference returns the fatal divergence error. A leader transfers leadership first.
func (h *HashChecker) stopOnDifference(ctx context.Context, c checkpoint, v wire.HashComparison) error {
	if h.Leader.Leading() {
		if err := h.Leader.Transfer(ctx, ""); err != nil {
			h.Log.Warn("failed to transfer leadership before stopping", "err", err)
		}
	}
	return fmt.Errorf("state hash %x at index %d has diverged: %s; "+
		"move the data directory aside and restart this master to rejoin", c.hash, c.index, v.Reason)
}
