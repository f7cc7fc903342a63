package model

import (
	"cmp"
	"maps"
	"math"
)

// SchedulingPolicy says how the cluster is shared.
type SchedulingPolicy string

// Scheduling policies.
const (
	// PolicyFIFO serves queues by their cores and weights, and the work in a queue in submission order.
	PolicyFIFO SchedulingPolicy = "fifo"
	// PolicyFair serves queues, and the users in a queue, by ascending Share. It also preempts.
	PolicyFair SchedulingPolicy = "fair"
)

// Amount is a quantity of every resource. Its map is never modified, so copies may share it.
type Amount struct {
	Cores     int
	MemoryMiB int64
	Resources map[string]int // number of addresses by resource name; no entry is zero
}

// Plus returns a + n*b. n may be negative.
func (a Amount) Plus(n int, b Amount) Amount {
	sum := Amount{Cores: a.Cores + n*b.Cores, MemoryMiB: a.MemoryMiB + int64(n)*b.MemoryMiB, Resources: a.Resources}
	if len(b.Resources) == 0 {
		return sum
	}
	sum.Resources = make(map[string]int, len(b.Resources))
	maps.Copy(sum.Resources, a.Resources)
	for name, count := range b.Resources {
		sum.Resources[name] += n * count
		if sum.Resources[name] == 0 {
			delete(sum.Resources, name)
		}
	}
	return sum
}

// Equal compares amounts.
func (a Amount) Equal(b Amount) bool {
	return a.Cores == b.Cores && a.MemoryMiB == b.MemoryMiB && maps.Equal(a.Resources, b.Resources)
}

// Overdrawn reports whether any resource is negative.
func (a Amount) Overdrawn() bool {
	for _, n := range a.Resources {
		if n < 0 {
			return true
		}
	}
	return a.Cores < 0 || a.MemoryMiB < 0
}

// Covers reports whether need can be taken from a.
func (a Amount) Covers(need Amount) bool { return !a.Plus(-1, need).Overdrawn() }

// Amount returns what one executor of the profile holds if it has the given cores.
func (p Profile) Amount(cores int) Amount {
	return Amount{}.Plus(1, Amount{Cores: cores, MemoryMiB: p.WithCores(cores).MemoryMiB, Resources: p.Resources})
}

// Amount returns what the process holds until it exits.
func (e *Executor) Amount() Amount { return amountOf(e.Cores, e.MemoryMiB, e.Resources) }

// Amount returns the capacity of the offer.
func (o *Offer) Amount() Amount { return amountOf(o.Cores, o.MemoryMiB, o.Resources) }

func amountOf(cores int, memoryMiB int64, addresses Resources) Amount {
	a := Amount{Cores: cores, MemoryMiB: memoryMiB}
	for name, list := range addresses {
		if len(list) == 0 {
			continue
		}
		if a.Resources == nil {
			a.Resources = make(map[string]int, len(addresses))
		}
		a.Resources[name] = len(list)
	}
	return a
}

// Share is a weighted fraction of the cluster, as in Dominant Resource Fairness (Ghodsi et al., NSDI
// 2011). Cores break ties. Every process has a core, so each one strictly raises the Share of its
// holder, even if another resource is dominant. The termination of preemption depends on that.
type Share struct {
	Dominant float64 // the largest fraction of any resource
	Cores    float64
}

// Share returns a's share of total, divided by weight. Each fraction is a single division, so all
// masters compute the same result, and equal ratios are equal.
func (a Amount) Share(total Amount, weight int) Share {
	fraction := func(used, of int64) float64 { return float64(used) / float64(max(of, 1)*int64(weight)) }
	s := Share{Cores: fraction(int64(a.Cores), int64(total.Cores))}
	s.Dominant = max(s.Cores, fraction(a.MemoryMiB, total.MemoryMiB))
	for name, n := range a.Resources {
		s.Dominant = max(s.Dominant, fraction(int64(n), int64(total.Resources[name])))
	}
	return s
}

// Compare returns a negative number if s is smaller than o.
func (s Share) Compare(o Share) int {
	return cmp.Or(cmp.Compare(s.Dominant, o.Dominant), cmp.Compare(s.Cores, o.Cores))
}

// Scope names a queue, a user, or a user in one queue. Limits and shares count what is allocated to
// it: executors that are not Leaving, placed drivers, and holds.
type Scope string

// QueueScope returns the scope of a queue.
func QueueScope(queue string) Scope { return Scope("q" + queue) }

// UserScope returns the scope of a user in all queues.
func UserScope(user string) Scope { return Scope("u" + user) }

// MemberScope returns the scope of a user in one queue.
func MemberScope(t Tenant) Scope { return Scope("m" + t.Queue + "/" + t.User) }

// Tenant is a user in a queue. Every job has one.
type Tenant struct {
	Queue string
	User  string
}

// Scopes returns the scopes to which the tenant's resources are charged.
func (t Tenant) Scopes() [3]Scope {
	return [3]Scope{QueueScope(t.Queue), UserScope(t.User), MemberScope(t)}
}

// Tenant returns the job's queue and its user: the submitting principal if known, otherwise the user in the spec.
func (j *Job) Tenant() Tenant { return Tenant{j.Spec.QueueName(), cmp.Or(j.Principal, j.Spec.User)} }

// Limit caps a scope. Zero fields mean no limit.
type Limit struct {
	Cores     int
	MemoryMiB int64
}

// Left returns what may be added to used: the maximum of the type if there is no limit, and a negative
// number if the limit was lowered below used.
func (l Limit) Left(used Amount) (cores int, memoryMiB int64) {
	cores, memoryMiB = math.MaxInt, math.MaxInt64
	if l.Cores > 0 {
		cores = l.Cores - used.Cores
	}
	if l.MemoryMiB > 0 {
		memoryMiB = l.MemoryMiB - used.MemoryMiB
	}
	return cores, memoryMiB
}

// Allows reports whether more may be added to used.
func (l Limit) Allows(used, more Amount) bool {
	cores, memoryMiB := l.Left(used)
	return more.Cores <= cores && more.MemoryMiB <= memoryMiB
}

// Hold keeps capacity on a worker for one executor or driver while preempted executors stop. It
// counts against its claimant's target and limits, and only the claimant may use the capacity.
type Hold struct {
	Profile     int
	Worker      WorkerID
	Incarnation uint64
	Cores       int
	UntilTick   int64 // cluster clock
	// ReservedTick is that of the claimant if the process will be Executor.Shielded, and otherwise 0.
	ReservedTick int64
}

// HoldSlackMs is how long a hold outlasts the time that its victims have to exit. That time is longer for a
// handover, which must not use up all of the slack.
const HoldSlackMs = HandoverMs + 15_000

// ClaimKind says what a Claim does. The Raft log stores it as flags: see codec.ClaimFromProto.
type ClaimKind string

// Kinds of claims.
const (
	// ClaimOrdinary preempts its victims, of which there may be none, and gives the claimant its holds.
	ClaimOrdinary ClaimKind = ""
	// ClaimOverbook has no victims, and its one hold may take the worker up to Offer.MaxBookedCores.
	ClaimOverbook ClaimKind = "overbook"
	// ClaimResize stops some of the claimant's own executors on one worker. The holds, of which there may be none,
	// replace them there with at most as many cores.
	ClaimResize ClaimKind = "resize"
	// ClaimPause only pauses its victims for the claimant.
	ClaimPause ClaimKind = "pause"
	// ClaimResume only ends the pause of its victims.
	ClaimResume ClaimKind = "resume"
	// ClaimReserve only starts the reservation of the claimant.
	ClaimReserve ClaimKind = "reserve"
	// ClaimRelease only ends the reservation of the claimant.
	ClaimRelease ClaimKind = "release"
)

// Claim is a scheduling decision other than a placement. An ordinary claim preempts executors for one executor, one
// gang or one driver. The FSM applies a claim atomically and sets UntilTick.
type Claim struct {
	Kind     ClaimKind
	Claimant JobID
	Holds    []Hold
	Victims  []Victim
}

// Preempts reports whether the claim takes capacity from its victims. A pause and a resumption stop nothing. Neither
// does a job lose anything by a merge, which is a ClaimResize of several executors.
func (c Claim) Preempts() bool {
	switch c.Kind {
	case ClaimOrdinary:
		return len(c.Victims) > 0
	case ClaimResize:
		return len(c.Victims) == 1
	default:
		return false
	}
}

// Victim is a process that a claim stops.
type Victim struct {
	Ref ExecutorRef
	// ReturnedCores, if not 0, are held on its worker for a smaller replacement.
	ReturnedCores int
	// Handover is set if the victim should keep running tasks until its replacement has started.
	Handover bool
}
