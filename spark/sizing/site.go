package sizing

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Site is the part of a cluster that the size of one tenant's executors depends on.
type Site struct {
	Workers []Worker
	// QueueLimit and UserLimit are the tenant's.
	QueueLimit, UserLimit Limit
	// CoresMax is the total of an application that names none; see model.Settings.DefaultCores.
	CoresMax int
}

// Worker is a worker in service.
type Worker struct {
	Labels map[string]string
	Offer  model.Amount
	// Drivers is what cluster-mode drivers hold there. Preemption cannot free it for an executor.
	Drivers model.Amount
}

// Limit is a limit, and what drivers hold of it.
type Limit struct {
	model.Limit
	Drivers model.Amount
}

// NewSite returns a Site without workers and drivers.
func NewSite(s model.Settings, t model.Tenant) Site {
	return Site{
		QueueLimit: Limit{Limit: s.Queue(t.Queue).Limit()},
		UserLimit:  Limit{Limit: s.UserLimit(t.User)},
		CoresMax:   s.DefaultCores,
	}
}

func (s Site) withoutDrivers() Site {
	s.Workers = slices.Clone(s.Workers)
	for i := range s.Workers {
		s.Workers[i].Drivers = model.Amount{}
	}
	s.QueueLimit.Drivers, s.UserLimit.Drivers = model.Amount{}, model.Amount{}
	return s
}

// AttainableCores returns the cores of all the executors that an application would get if no other executor ran.
// For example, two workers of 8 cores, one of which runs a driver, hold three executors of 4 cores, and also one of
// 3 cores if the profile is elastic. It takes O(workers).
func (s Site) AttainableCores(spec model.JobSpec) int {
	p := spec.Profile
	cores := 0
	for _, w := range s.suitable(Request{Require: spec.Require}) {
		cores += coresThatFit(p, w.Offer.Plus(-1, w.Drivers))
	}
	p.Resources = nil // limits do not cover them
	for _, l := range []Limit{s.QueueLimit, s.UserLimit} {
		coresLeft, memoryMiB := l.Left(l.Drivers)
		cores = coresThatFit(p, model.Amount{Cores: min(cores, coresLeft), MemoryMiB: memoryMiB})
	}
	if total := cmp.Or(spec.CoresMax, s.CoresMax); total > 0 {
		cores = min(cores, total-total%p.FewestCores())
	}
	return cores
}

// coresThatFit returns the cores of the full executors that fit in room, and of a smaller executor in the rest.
func coresThatFit(p model.Profile, room model.Amount) int {
	full := p.Amount(max(p.Cores, 1))
	count := howManyFit(full, room)
	rest := room.Plus(-count, full)
	extra := 0
	if p.Elastic() {
		extra = p.CoresWithin(rest.Cores)
	}
	for extra > 0 && p.WithCores(extra).MemoryMiB > rest.MemoryMiB {
		extra -= p.MinCores
	}
	return count*full.Cores + extra
}

func howManyFit(executor, room model.Amount) int {
	count := min(room.Cores/executor.Cores, int(room.MemoryMiB/max(executor.MemoryMiB, 1)))
	for name, need := range executor.Resources {
		count = min(count, room.Resources[name]/max(need, 1))
	}
	return max(count, 0)
}
