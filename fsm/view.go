package fsm

import (
	"crypto/subtle"
	"slices"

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

// Job looks up a job, including retained terminated ones.
func (v *View) Job(id model.JobID) (*model.Job, bool) { return v.s.job(id) }

// JobOrEvicted is like Job, but falls back to the fields that the history has kept.
func (v *View) JobOrEvicted(id model.JobID) (*model.Job, bool) {
	if j, ok := v.Job(id); ok {
		return j, true
	}
	if rec, ok := v.HistoryRecord(id); ok {
		return rec.AsJob(), true
	}
	return nil, false
}

// Jobs visits all jobs that have a full record until visit returns false: the applications in submission order, and
// then the drivers in submission order.
func (v *View) Jobs(visit func(*model.Job) bool) { v.s.jobs.walk(nil, visit) }

// ActiveJobs is like Jobs for the active ones.
func (v *View) ActiveJobs(visit func(*model.Job) bool) { v.s.activeJobs(nil, visit) }

// ActiveApps is like ActiveJobs, but does not touch the drivers.
func (v *View) ActiveApps(visit func(*model.Job) bool) { v.s.activeJobs(classApps.prefix(), visit) }

// ActiveDrivers is like ActiveJobs, but does not touch the applications.
func (v *View) ActiveDrivers(visit func(*model.Job) bool) {
	v.s.activeJobs(classDrivers.prefix(), visit)
}

func (s *state) activeJobs(prefix []byte, visit func(*model.Job) bool) {
	s.jobs.walk(prefix, func(j *model.Job) bool { return j.State.Terminal() || visit(j) })
}

// SparkApps visits the Spark applications that have a SparkContext until visit returns false.
func (v *View) SparkApps(visit func(*model.Job) bool) {
	v.s.spark.tree.walk(func(_ string, number uint64) bool {
		a, ok := v.s.jobs.get(numKey(number))
		return !ok || visit(a)
	})
}

// CountActiveApps counts the active applications.
func (v *View) CountActiveApps() int {
	return v.s.jobs.n - v.CountActiveDrivers() - v.CountEndedApps() - v.CountEndedDrivers()
}

// CountActiveDrivers counts the active drivers.
func (v *View) CountActiveDrivers() int { return v.CountQueuedDrivers() + v.PlacedDrivers() }

// CountEndedApps counts the retained terminated applications.
func (v *View) CountEndedApps() int { return v.s.ended[classApps].n }

// CountEndedDrivers counts the retained terminated drivers.
func (v *View) CountEndedDrivers() int { return v.s.ended[classDrivers].n }

// EndedApps visits the retained terminated applications, newest first, until visit returns false.
func (v *View) EndedApps(visit func(*model.Job) bool) { v.s.endedJobs(classApps, visit) }

// EndedDrivers is like EndedApps for the drivers.
func (v *View) EndedDrivers(visit func(*model.Job) bool) { v.s.endedJobs(classDrivers, visit) }

func (s *state) endedJobs(c class, visit func(*model.Job) bool) {
	s.ended[c].tree.reverse(func(_ string, row uint64) bool {
		j, found := s.jobs.get(numKey(row))
		return !found || visit(j)
	})
}

// Executor looks up an executor or driver attempt, including retained terminated ones.
func (v *View) Executor(ref model.ExecutorRef) (*model.Executor, bool) {
	a, ok := v.s.job(ref.Job)
	if !ok || ref.Executor < 0 {
		return nil, false
	}
	if e, live := v.s.executors.get(processKey(ref)); live {
		return e, true
	}
	for _, e := range slices.Backward(a.Finished) {
		if e.ID == ref.Executor {
			return e, true
		}
	}
	return nil, false
}

// Policy returns the policy of a job, or the zero Policy if it is unknown.
func (v *View) Policy(id model.JobID) model.Policy {
	j, ok := v.s.job(id)
	if !ok {
		return model.Policy{}
	}
	if d, ok := v.s.job(j.Spec.Driver); ok {
		return j.Spec.PolicyUnder(d)
	}
	return j.Spec.Policy()
}

// VerifiedOwner returns the authenticated user who submitted a job. It returns "" if the name is unverified or the
// job is unknown.
func (v *View) VerifiedOwner(id model.JobID) string {
	if j, ok := v.s.job(id); ok && j.Verified {
		return j.Principal
	}
	return ""
}

// Executors visits a job's unfinished executors, or the attempt of a driver, by ID until visit returns false.
func (v *View) Executors(id model.JobID, visit func(*model.Executor) bool) {
	if j, ok := v.s.job(id); ok {
		v.s.executors.walk(jobKey(j), visit)
	}
}

// WorkerExecutors is like AllExecutors for one worker.
func (v *View) WorkerExecutors(worker model.WorkerID, visit func(*model.Executor) bool) {
	v.s.walkWorker(worker, visit)
}

// AllExecutors visits the non-terminal executors and then the driver attempts, ordered by job and
// ID, until visit returns false.
func (v *View) AllExecutors(visit func(*model.Executor) bool) { v.s.executors.walk(nil, visit) }

// CountProcesses counts the non-terminal executors and driver attempts.
func (v *View) CountProcesses() int { return v.s.executors.n }

// CountExecutors counts the non-terminal executors, excluding driver attempts.
func (v *View) CountExecutors() int { return v.s.executors.n - v.s.sums.placedDrivers }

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

// QueuedDrivers visits the queued drivers in order, including those in backoff, until visit returns
// false.
func (v *View) QueuedDrivers(visit func(*model.Job) bool) { v.s.queuedDrivers(visit) }

// CountQueuedDrivers counts the queued drivers.
func (v *View) CountQueuedDrivers() int { return v.s.queued.n }

// PlacedDrivers counts the drivers that are assigned to a worker and so count against max_drivers.
func (v *View) PlacedDrivers() int { return v.s.sums.placedDrivers }

// DriverCursor returns the worker of the latest driver placement. The worker may no longer exist.
func (v *View) DriverCursor() model.WorkerID { return v.s.meta.driverCursor }

// DriverApps visits a driver's active applications in registration order until visit returns false.
func (v *View) DriverApps(id model.JobID, visit func(*model.Job) bool) {
	d, ok := v.s.job(id)
	if !ok {
		return
	}
	v.s.activeChildren.tree.walkPrefix(jobKey(d), func(_ string, n uint64) bool {
		a, found := v.s.jobs.get(numKey(n))
		return !found || visit(a)
	})
}

// Attempt finds the unfinished process of a driver, if it has one.
func (v *View) Attempt(d *model.Job) (*model.Executor, bool) {
	if !d.IsDriver() {
		return nil, false
	}
	return v.s.executors.get(processKey(d.Ref()))
}

func (s *state) queuedDrivers(visit func(*model.Job) bool) {
	s.queued.tree.walk(func(k string, _ struct{}) bool {
		d, ok := s.jobs.get([]byte(k))
		return !ok || visit(d)
	})
}
