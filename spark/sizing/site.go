package sizing

import (
	"cmp"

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

// AttainableCores returns the cores of all the executors that an application would get if no other executor ran.
// For example, two workers of 8 cores, one of which runs a driver, hold three executors of 4 cores.
// It takes O(workers).
func (s Site) AttainableCores(spec model.JobSpec) int {
	executor := spec.Profile.Amount(max(spec.Profile.Cores, 1))
	count := 0
	for _, w := range s.suitable(Request{Require: spec.Require}) {
		count += howManyFit(executor, w.Offer.Plus(-1, w.Drivers))
	}
	for _, l := range []Limit{s.QueueLimit, s.UserLimit} {
		cores, memoryMiB := l.Left(l.Drivers)
		room := model.Amount{Cores: cores, MemoryMiB: memoryMiB}
		count = min(count, howManyFit(model.Amount{Cores: executor.Cores, MemoryMiB: executor.MemoryMiB}, room))
	}
	if total := cmp.Or(spec.CoresMax, s.CoresMax); total > 0 {
		count = min(count, total/executor.Cores)
	}
	return count * executor.Cores
}

func howManyFit(executor, room model.Amount) int {
	count := min(room.Cores/executor.Cores, int(room.MemoryMiB/max(executor.MemoryMiB, 1)))
	for name, need := range executor.Resources {
		count = min(count, room.Resources[name]/max(need, 1))
	}
	return max(count, 0)
}
