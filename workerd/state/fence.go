//go:build linux

package state

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// FenceFile is the name of the fence's file in the data directory.
const FenceFile = "fence.json"

const fenceVersion = 1

// Reasons for which the fence rejects a request.
var (
	errStaleTerm   = errors.New("request from an older term")
	errStaleView   = errors.New("request based on a stale view")
	errIncarnation = errors.New("request for another incarnation")
	errNoCluster   = errors.New("request has no cluster ID")
)

// Fence rejects requests from deposed, lagging or foreign leaders. It persists the cluster ID,
// recovery epoch and highest accepted term, and tracks the highest view index in memory. Not safe
// for concurrent use.
type Fence struct {
	path string
	log  hclog.Logger
	save func(path string, v any) error // replaced in tests

	cluster model.ClusterIdentity
	term    uint64

	incarnation uint64
	viewIndex   uint64 // the highest seen in any session

	logged map[error]bool // rejection reasons already logged in this term
}

type fenceState struct {
	Version int                   `json:"version"`
	Cluster model.ClusterIdentity `json:"cluster"`
	Term    uint64                `json:"term"`
}

// OpenFence loads the fence from path. If the file is missing, the fence accepts any leader.
func OpenFence(path string, log hclog.Logger) (*Fence, error) {
	f := &Fence{path: path, log: log, save: statefile.Write}
	var state fenceState
	err := statefile.Read(path, &state)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, nil
	case errors.Is(err, statefile.ErrCorrupt):
		return nil, fmt.Errorf(
			"%w; delete it and restart the worker, which then accepts the first leader that it reaches", err)
	case err != nil:
		return nil, fmt.Errorf("fence: %w", err)
	case state.Version != fenceVersion:
		return nil, fmt.Errorf("fence: %s has version %d, this build reads %d", path, state.Version, fenceVersion)
	}
	f.cluster, f.term = state.Cluster, state.Term
	return f, nil
}

// Cluster returns the worker's cluster, or the zero value if it has not joined one.
func (f *Fence) Cluster() model.ClusterIdentity { return f.cluster }

// Term returns the highest accepted term.
func (f *Fence) Term() uint64 { return f.term }

// SetIncarnation sets the incarnation that requests must be addressed to.
func (f *Fence) SetIncarnation(incarnation uint64) {
	f.incarnation = incarnation
}

// Admit returns nil if a request with the given fencing token may be executed. It first persists a new
// cluster, epoch or term, and rejects the request if a new cluster or epoch cannot be persisted.
func (f *Fence) Admit(token wire.Fence) error {
	if token.Incarnation != f.incarnation {
		return fmt.Errorf("%w: got %d, want %d", errIncarnation, token.Incarnation, f.incarnation)
	}
	if err := f.AdmitTerm(token); err != nil {
		return err
	}
	// The view index never decreases, even across leaders, so a lower index means a lagging master.
	// Only cluster recovery resets it.
	if token.ViewIndex < f.viewIndex {
		return fmt.Errorf("%w: %d after %d", errStaleView, token.ViewIndex, f.viewIndex)
	}
	f.viewIndex = token.ViewIndex
	return nil
}

// AdmitTerm is like Admit but checks only the cluster, epoch and term. It is for messages such as
// Reregister, whose sender may not know the current incarnation.
func (f *Fence) AdmitTerm(token wire.Fence) error {
	if token.Cluster.IsZero() {
		return errNoCluster
	}
	restoredFromOurs := token.Predecessor == f.cluster.ID // the worker follows its cluster's snapshot to a new cluster
	if err := f.cluster.Accepts(token.Cluster); err != nil && !restoredFromOurs {
		return err
	}
	// Terms are comparable only within an epoch: cluster recovery may reset them.
	if token.Cluster == f.cluster && token.Term < f.term {
		return fmt.Errorf("%w: %d after %d", errStaleTerm, token.Term, f.term)
	}
	if token.Cluster == f.cluster && token.Term == f.term {
		return nil
	}
	if token.Cluster != f.cluster {
		f.viewIndex = 0
	}
	next := fenceState{Version: fenceVersion, Cluster: token.Cluster, Term: token.Term}
	if err := f.save(f.path, next); err != nil {
		if token.Cluster != f.cluster {
			return fmt.Errorf("persist term %d: %w", token.Term, err)
		}
		// Otherwise a failover would cost a worker with a full disk its executors. Forgetting the term
		// is safe: a restart begins a new incarnation, which a deposed leader cannot register.
		f.log.Warn("failed to persist term", "term", token.Term, "err", err)
	}
	f.cluster, f.term, f.logged = token.Cluster, token.Term, nil
	return nil
}

// LogRejection logs a rejected request, once per reason and term.
func (f *Fence) LogRejection(what string, err error) {
	kind := err
	kinds := []error{
		errStaleTerm, errStaleView, errIncarnation, errNoCluster, model.ErrForeignCluster, model.ErrStaleEpoch,
	}
	for _, k := range kinds {
		if errors.Is(err, k) {
			kind = k
		}
	}
	if f.logged[kind] {
		return
	}
	if f.logged == nil {
		f.logged = make(map[error]bool)
	}
	f.logged[kind] = true
	f.log.Warn("request rejected; suppressing similar messages for this term", "request", what, "err", err)
}

// Reset durably clears the cluster, epoch and term, so that the fence accepts any leader.
func (f *Fence) Reset() error {
	if err := f.save(f.path, fenceState{Version: fenceVersion}); err != nil {
		return fmt.Errorf("leave cluster %s: %w", f.cluster.ID, err)
	}
	f.cluster, f.term, f.viewIndex = model.ClusterIdentity{}, 0, 0
	return nil
}
