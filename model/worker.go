package model

import (
	"fmt"
	"maps"
	"slices"
)

// Resources maps a resource name such as "gpu" to its addresses, in allocation order.
type Resources map[string][]string

// Clone returns a deep copy.
func (r Resources) Clone() Resources {
	if r == nil {
		return nil
	}
	out := make(Resources, len(r))
	for k, v := range r {
		out[k] = slices.Clone(v)
	}
	return out
}

// Worker is the replicated record of a worker.
type Worker struct {
	ID          WorkerID
	Incarnation uint64 // increases on each start; messages for other incarnations are stale
	BootID      string // of the machine
	Offer       Offer
	State       WorkerState
	StateReason string
	// ReportSeq is the highest report sequence applied for this incarnation.
	ReportSeq      uint64
	RegisteredWall int64 // ms since 1970, for display
	StateWall      int64 // ms since 1970, for display
	StateTick      int64 // cluster clock, ms
	// RestartUntil is the tick at which the window of the last planned restart closes, or 0. It
	// outlasts the RESTARTING state because the worker's singleton lease may do so too.
	RestartUntil int64
	// LastContactTick is the tick at which the worker's last registration or report was applied. The FSM
	// rejects a MarkWorker command based on an older heartbeat.
	LastContactTick int64
	// Overcommitted is set while usage exceeds a reduced offer. It blocks new placements.
	Overcommitted bool
	// Archiving is set while the worker has output that is not in the log archive.
	Archiving bool
	// Purged is the Removal.Generation up to which the worker has killed the processes of removed users, and
	// discarded their files.
	Purged int64
	// Certificate is the certificate name that the worker first registered with, or empty without
	// TLS. Later registrations must use the same name.
	Certificate string
	// Drain is the active drain, or nil. It survives restarts and the DEAD and LEFT states until
	// the worker is undrained. It is replaced, never modified in place.
	Drain *Drain
	// Exclusions has at most one entry per scope. It is replaced, never modified in place.
	Exclusions  []WorkerExclusion
	ChangeIndex uint64
}

// Drain takes a worker out of service. The worker gets no new placements, and its processes are
// migrated or allowed to finish.
type Drain struct {
	Index     uint64 // log index of the drain command; identifies the drain
	Reason    string
	Principal string // user who requested the drain
	SinceWall int64  // ms since 1970, for display
	SinceTick int64  // cluster clock, ms
	// DeadlineTick is the tick at which remaining processes are killed, or 0 for no deadline.
	DeadlineTick int64
	// IdleOnly lets processes finish instead of migrating them.
	IdleOnly bool
}

// DrainTerms holds the parameters of a drain request.
type DrainTerms struct {
	Reason string
	// DeadlineMs is the time until remaining processes are killed, or 0 for no deadline.
	DeadlineMs int64
	IdleOnly   bool // as Drain.IdleOnly
}

// Validate checks the deadline. Errors wrap ErrInvalid.
func (t DrainTerms) Validate() error {
	if t.DeadlineMs < 0 || t.DeadlineMs > MaxDrainMs {
		return fmt.Errorf("%w: deadline of %d ms: must be between 0 (none) and %d",
			ErrInvalid, t.DeadlineMs, int64(MaxDrainMs))
	}
	return nil
}

// Due reports whether the deadline has passed.
func (d *Drain) Due(tick int64) bool { return d.DeadlineTick > 0 && tick >= d.DeadlineTick }

// Schedulable reports whether new executors and drivers may be placed on the worker.
func (w *Worker) Schedulable() bool {
	return w.State == WorkerAlive && !w.Overcommitted && w.Offer.Fault == "" && !w.SetAside()
}

// UpState returns the state that w has while it is responsive. holds is whether it runs any
// executors or drivers.
func (w *Worker) UpState(holds bool) WorkerState {
	switch {
	case w.Drain == nil:
		return WorkerAlive
	case holds:
		return WorkerDraining
	}
	return WorkerDrained
}

// Offer is a worker's advertised addresses and capacity.
type Offer struct {
	Hostname  string
	GRPCAddr  string // host:port that masters and clients dial
	SerfAddr  string // host:port of its gossip TCP listener
	HTTPAddr  string
	Cores     int
	MemoryMiB int64
	Resources Resources
	Labels    map[string]string
	Version   string
	// CoresTotal and MemoryTotalMiB are the capacity of the host or of the worker's most
	// restrictive cgroup. Zero means unknown.
	CoresTotal     int
	MemoryTotalMiB int64
	// Fault says why the worker can launch nothing, such as a full disk or a failed health command. It blocks
	// new placements. The worker registers again when a fault appears or clears.
	Fault string
	// Withdrawn says which labels and resources the worker has stopped offering after a failed check, and why.
	Withdrawn string
	// Name is chosen by the operator. It may be empty and need not be unique.
	Name string
	// SharedAccount is set if the worker runs the work of all users under one Unix account.
	SharedAccount bool
}

// Clone returns a deep copy.
func (w *Worker) Clone() *Worker {
	c := *w
	c.Offer = w.Offer.Clone()
	return &c
}

// Clone returns a deep copy.
func (o Offer) Clone() Offer {
	o.Resources = o.Resources.Clone()
	o.Labels = maps.Clone(o.Labels)
	return o
}

// Usage is the total of the resources allocated on a worker.
type Usage struct {
	Cores     int
	MemoryMiB int64
	Resources Resources
	Executors int
}

// Holds reports whether anything is in use.
func (u Usage) Holds() bool { return u.Executors > 0 || u.Cores > 0 }

// Clone returns a deep copy.
func (u Usage) Clone() Usage {
	u.Resources = u.Resources.Clone()
	return u
}

// Master is the replicated record of a master's addresses. The voter set is in the Raft
// configuration.
type Master struct {
	ID       MasterID
	GRPCAddr string
	RaftAddr string
	SerfAddr string
	HTTPAddr string
	// SparkAddr is the address of the Spark RPC port, or empty if it is closed.
	SparkAddr string
	Version   string
	// Name is chosen by the operator. It may be empty and need not be unique.
	Name string
	// Key is the Ed25519 public key that authenticates the master's address claims. It is empty
	// until known and immutable afterwards.
	Key string
	// Removed marks a master that an operator has removed. The record is kept as a tombstone so
	// that the master cannot rejoin.
	Removed     bool
	ChangeIndex uint64
}

// MasterKeyBytes is the length of a Master.Key.
const MasterKeyBytes = 32

// Clone returns a copy.
func (m *Master) Clone() *Master { c := *m; return &c }
