package fsm

import (
	"crypto/subtle"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// View is an immutable version of the state. The records it returns are shared and must not be
// modified.
type View struct{ s *state }

// Index is the index of the last entry applied; 0 before the first.
func (v *View) Index() uint64 { return v.s.index }

// Tick is the cluster clock of the last entry applied, in ms.
func (v *View) Tick() int64 { return v.s.tick }

// readOnly returns a transaction that is never committed, so that a View can run the checks of a command.
func (v *View) readOnly() *tx { return begin(v.s, v.Index()+1, 0) }

// Cluster is the cluster's identity; zero before the bootstrap.
func (v *View) Cluster() model.ClusterIdentity { return v.s.meta.cluster }

// Predecessor is the ID of the other cluster whose snapshot was restored, or "".
func (v *View) Predecessor() string { return v.s.meta.predecessor }

// TicketKey is the key of wire.LogTicket. It must not leave the masters.
func (v *View) TicketKey() model.Secret { return model.Secret(v.s.meta.ticketKey) }

// Settings returns the scheduler settings.
func (v *View) Settings() model.Settings { return *v.s.meta.settings }

// FeatureLevel is the level of replicated features in use.
func (v *View) FeatureLevel() uint32 { return v.s.meta.featureLevel }

// Hash is the state hash; see type Hash for what it covers.
func (v *View) Hash() [16]byte { return v.s.hash.bytes() }

// HashString is Hash as 32 hexadecimal digits.
func (v *View) HashString() string { return v.s.hash.String() }

// Master finds a master.
func (v *View) Master(id model.MasterID) (*model.Master, bool) { return v.s.masters.get([]byte(id)) }

// Masters visits the masters by id until visit returns false.
func (v *View) Masters(visit func(*model.Master) bool) { v.s.masters.walk(nil, visit) }

// CountMasters counts the masters, including removed ones.
func (v *View) CountMasters() int { return v.s.masters.n }

// Worker looks up a worker, including retained DEAD and LEFT ones.
func (v *View) Worker(id model.WorkerID) (*model.Worker, bool) { return v.s.worker(id) }

// Workers visits the workers by id until visit returns false.
func (v *View) Workers(visit func(*model.Worker) bool) { v.s.workers.walk(nil, visit) }

// CountWorkers counts the workers, including retained DEAD and LEFT ones.
func (v *View) CountWorkers() int { return v.s.workers.n }

// Usage returns the resources allocated on a worker.
func (v *View) Usage(id model.WorkerID) model.Usage { return v.s.used(id) }

// App looks up an application, including retained terminated ones.
func (v *View) App(id model.JobID) (*model.Job, bool) { return v.s.app(id) }

// ActiveApps visits the active applications in registration order until visit returns false.
func (v *View) ActiveApps(visit func(*model.Job) bool) {
	v.s.apps.walk(nil, func(a *model.Job) bool { return a.State.Terminal() || visit(a) })
}

// SparkApps visits the Spark applications that have a SparkContext until visit returns false.
func (v *View) SparkApps(visit func(*model.Job) bool) {
	v.s.spark.tree.walk(func(_ string, number uint64) bool {
		a, ok := v.s.apps.get(numKey(number))
		return !ok || visit(a)
	})
}

// CountActive counts the active applications.
func (v *View) CountActive() int { return v.s.apps.n - v.s.ended.n }

// EndedApps visits the retained terminated applications, newest first, until visit returns false.
func (v *View) EndedApps(visit func(*model.Job) bool) {
	v.s.ended.tree.reverse(func(_ string, n uint64) bool {
		a, found := v.s.apps.get(numKey(n))
		return !found || visit(a)
	})
}

// CountEnded counts the retained terminated applications.
func (v *View) CountEnded() int { return v.s.ended.n }

// AppByPrefix lists the applications whose ids begin with prefix, in order of
// registration.
func (v *View) AppByPrefix(prefix string) []model.JobID {
	var out []model.JobID
	v.s.apps.walk(nil, func(a *model.Job) bool {
		if strings.HasPrefix(string(a.ID), prefix) {
			out = append(out, a.ID)
		}
		return true
	})
	return out
}

// Executor looks up an executor or driver attempt, including retained terminated ones.
func (v *View) Executor(ref model.ExecutorRef) (*model.Executor, bool) {
	if model.IsDriver(ref.Job) {
		return v.s.attempt(ref)
	}
	a, ok := v.s.app(ref.Job)
	if !ok || ref.Executor < 0 {
		return nil, false
	}
	if e, live := v.s.executors.get(executorKey(a.Number, ref.Executor)); live {
		return e, true
	}
	for _, e := range slices.Backward(a.Finished) {
		if e.ID == ref.Executor {
			return e, true
		}
	}
	return nil, false
}

// Policy returns the policy of an application or cluster-mode driver, or the zero Policy if it is
// unknown.
func (v *View) Policy(owner model.JobID) model.Policy {
	if a, ok := v.s.app(owner); ok {
		if d, ok := v.s.driver(a.Spec.Driver); ok {
			return a.Spec.PolicyUnder(d)
		}
		return a.Spec.Policy()
	}
	if d, ok := v.s.driver(model.DriverID(owner)); ok {
		return d.Spec.Policy()
	}
	return model.Policy{}
}

// VerifiedOwner returns the authenticated user who submitted an application or cluster-mode driver. It
// returns "" if the name is unverified or the workload is unknown.
func (v *View) VerifiedOwner(id model.JobID) string {
	if a, ok := v.s.app(id); ok && a.Verified {
		return a.Principal
	}
	if d, ok := v.s.driver(model.DriverID(id)); ok && d.Verified {
		return d.Principal
	}
	return ""
}

// Executors visits an application's unfinished executors by id until visit
// returns false.
func (v *View) Executors(app model.JobID, visit func(*model.Executor) bool) {
	if a, ok := v.s.app(app); ok {
		v.s.executors.walk(numKey(a.Number), visit)
	}
}

// WorkerExecutors is like AllExecutors for one worker.
func (v *View) WorkerExecutors(worker model.WorkerID, visit func(*model.Executor) bool) {
	v.s.walkWorker(worker, visit)
}

// AllExecutors visits the non-terminal executors and then the driver attempts, ordered by owner and
// ID, until visit returns false.
func (v *View) AllExecutors(visit func(*model.Executor) bool) { v.s.executors.walk(nil, visit) }

// CountProcesses counts the non-terminal executors and driver attempts.
func (v *View) CountProcesses() int { return v.s.executors.n }

// CountExecutors counts the non-terminal executors, excluding driver attempts.
func (v *View) CountExecutors() int { return v.s.executors.n - v.s.placedDrivers() }

// Audit returns the newest audit lines, newest first; limit ≤ 0 means all.
func (v *View) Audit(limit int) []model.AuditLine {
	if limit <= 0 || limit > v.s.audit.n {
		limit = v.s.audit.n
	}
	out := make([]model.AuditLine, 0, limit)
	v.s.audit.tree.reverse(func(_ string, e *entry[model.AuditLine]) bool {
		if len(out) == limit {
			return false
		}
		out = append(out, *e.rec)
		return true
	})
	return out
}

// AuditAfter returns the audit lines after log index index that match, oldest first.
func (v *View) AuditAfter(index uint64, match func(*model.AuditLine) bool) (lines []model.AuditLine) {
	v.s.audit.tree.reverse(func(_ string, e *entry[model.AuditLine]) bool {
		if e.rec.Index <= index {
			return false
		}
		if match(e.rec) {
			lines = append(lines, *e.rec)
		}
		return true
	})
	slices.Reverse(lines)
	return lines
}

// Token looks up a token by hash. The token may have expired.
func (v *View) Token(h model.TokenHash) (*model.Token, bool) {
	t, ok := v.s.tokens.get([]byte(h.ID()))
	if !ok || subtle.ConstantTimeCompare(t.Hash[:], h[:]) != 1 {
		return nil, false
	}
	return t, true
}

// TokenByID looks up a token, which may have expired.
func (v *View) TokenByID(id model.TokenID) (*model.Token, bool) { return v.s.tokens.get([]byte(id)) }

// Tokens visits the tokens by id until visit returns false.
func (v *View) Tokens(visit func(*model.Token) bool) { v.s.tokens.walk(nil, visit) }

// CheckInvariants validates all records and derived data, including the state hash. The error wraps
// ErrBroken.
func (v *View) CheckInvariants() error { return v.s.checkInvariants() }

// At returns the scheduler's view at tick, which should be at least v.Tick().
func (v *View) At(tick int64) *Scheduling { return &Scheduling{s: v.s, tick: tick} }

// Driver looks up a driver, including retained terminated ones.
func (v *View) Driver(id model.DriverID) (*model.Driver, bool) { return v.s.driver(id) }

// ActiveDrivers visits the active drivers in submission order until visit returns false.
func (v *View) ActiveDrivers(visit func(*model.Driver) bool) {
	v.s.drivers.walk(nil, func(d *model.Driver) bool { return d.State.Terminal() || visit(d) })
}

// CountActiveDrivers counts the active drivers.
func (v *View) CountActiveDrivers() int { return v.s.drivers.n - v.s.endedDrivers.n }

// CountEndedDrivers counts the retained terminated drivers.
func (v *View) CountEndedDrivers() int { return v.s.endedDrivers.n }

// EndedDrivers visits the retained terminated drivers, newest first, until visit returns false.
func (v *View) EndedDrivers(visit func(*model.Driver) bool) {
	v.s.endedDrivers.tree.reverse(func(_ string, n uint64) bool {
		d, found := v.s.drivers.get(numKey(n))
		return !found || visit(d)
	})
}

// QueuedDrivers visits the queued drivers in order, including those in backoff, until visit returns
// false.
func (v *View) QueuedDrivers(visit func(*model.Driver) bool) { v.s.queuedDrivers(visit) }

// CountQueuedDrivers counts the queued drivers.
func (v *View) CountQueuedDrivers() int { return v.s.waiting.n }

// PlacedDrivers counts the drivers that are assigned to a worker and so count against max_drivers.
func (v *View) PlacedDrivers() int { return v.s.placedDrivers() }

// DriverCursor returns the worker of the latest driver placement. The worker may no longer exist.
func (v *View) DriverCursor() model.WorkerID { return v.s.meta.driverCursor }

// DriverByPrefix lists the drivers whose ids begin with prefix, in order of
// submission.
func (v *View) DriverByPrefix(prefix string) []model.DriverID {
	var out []model.DriverID
	v.s.drivers.walk(nil, func(d *model.Driver) bool {
		if strings.HasPrefix(string(d.ID), prefix) {
			out = append(out, d.ID)
		}
		return true
	})
	return out
}

// DriverApps visits a driver's active applications in registration order until visit returns false.
func (v *View) DriverApps(id model.DriverID, visit func(*model.Job) bool) {
	d, ok := v.s.driver(id)
	if !ok {
		return
	}
	v.s.byDriver.tree.walkPrefix(numKey(d.Number), func(_ string, n uint64) bool {
		a, found := v.s.apps.get(numKey(n))
		return !found || visit(a)
	})
}

// Attempt finds the unfinished process of a driver, if it has one.
func (v *View) Attempt(d *model.Driver) (*model.Executor, bool) {
	return v.s.executors.get(attemptKey(d))
}

func (s *state) queuedDrivers(visit func(*model.Driver) bool) {
	s.waiting.tree.walk(func(k string, _ struct{}) bool {
		d, ok := s.drivers.get([]byte(k))
		return !ok || visit(d)
	})
}

func (s *state) placedDrivers() int { return s.drivers.n - s.endedDrivers.n - s.waiting.n }

// AttemptAt looks up a current or retained driver attempt.
func (v *View) AttemptAt(ref model.ExecutorRef) (*model.Executor, bool) { return v.s.attempt(ref) }
