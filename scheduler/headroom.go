package scheduler

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Headroom keeps Spark drivers from taking the capacity that their executors need; see
// model.Settings.DriverHeadroom. It counts only what drivers hold, because executors finish
// eventually, while a driver without executors does not. It is not safe for concurrent use.
type Headroom struct {
	workers   []*model.Worker
	allocated map[model.WorkerID]model.Profile // by drivers
	rooms     map[processSize]*room
	wanted    []*room // of the drivers that were added
}

// room is the search for workers on which one size of executor fits beside the drivers. Drivers are
// only added, so the search never returns to a worker.
type room struct {
	profile model.Profile
	require map[string]string
	wanted  bool
	// spots holds up to two such workers. That is enough, since a new driver affects only one.
	spots []*model.Worker
	next  int  // in Headroom.workers
	idle  bool // a worker before next would fit the executor without drivers
}

// NewHeadroom returns the headroom of workers that run no drivers. It retains the slice.
func NewHeadroom(workers []*model.Worker) *Headroom {
	return &Headroom{
		workers:   workers,
		allocated: make(map[model.WorkerID]model.Profile),
		rooms:     make(map[processSize]*room),
	}
}

// Add records a placed driver of any kind. Its worker need not be one of the Headroom's.
func (h *Headroom) Add(spec *model.JobSpec, worker model.WorkerID) {
	h.allocated[worker] = plus(h.allocated[worker], spec.Profile)
	if r := h.roomOf(spec); r != nil && !r.wanted {
		r.wanted = true
		h.wanted = append(h.wanted, r)
	}
}

// Barred returns the workers on which a Spark driver would take the last room for its own executors
// or for those of an added driver. all is true if its own executors have no room already. Executors
// that fit on no idle worker are ignored, since no driver is the cause.
func (h *Headroom) Barred(spec *model.JobSpec) (workers map[model.WorkerID]bool, all bool) {
	rooms := h.wanted
	if own := h.roomOf(spec); own != nil {
		h.search(own)
		if own.idle && len(own.spots) == 0 {
			return nil, true
		}
		rooms = append(slices.Clip(rooms), own)
	}
	for _, r := range rooms {
		h.search(r)
		takesLastRoom := len(r.spots) == 1 && !h.fits(r.spots[0], plus(r.profile, spec.Profile))
		if takesLastRoom {
			if workers == nil {
				workers = make(map[model.WorkerID]bool)
			}
			workers[r.spots[0].ID] = true
		}
	}
	return workers, false
}

// roomOf returns the room for a driver's executors, or nil if it declares none.
func (h *Headroom) roomOf(spec *model.JobSpec) *room {
	if spec.ExecutorProfile.MemoryMiB == 0 {
		return nil
	}
	size := sizeOf(spec.ExecutorProfile.Smallest(), spec.ExecutorRequire)
	r := h.rooms[size]
	if r == nil {
		r = &room{profile: spec.ExecutorProfile.Smallest(), require: spec.ExecutorRequire}
		h.rooms[size] = r
	}
	return r
}

// search brings r.spots up to date.
func (h *Headroom) search(r *room) {
	r.spots = slices.DeleteFunc(r.spots, func(w *model.Worker) bool { return !h.fits(w, r.profile) })
	for ; len(r.spots) < 2 && r.next < len(h.workers); r.next++ {
		if w := h.workers[r.next]; offers(w, r.profile) && model.HasLabels(w, r.require) {
			r.idle = true
			if h.fits(w, r.profile) {
				r.spots = append(r.spots, w)
			}
		}
	}
}

// fits reports whether p fits on w beside its drivers.
func (h *Headroom) fits(w *model.Worker, p model.Profile) bool {
	return offers(w, plus(p, h.allocated[w.ID]))
}

func offers(w *model.Worker, p model.Profile) bool {
	return model.Fits(model.FreeOf(w.Offer, model.Usage{}), p.Cores, p.MemoryMiB, p.Resources)
}

// plus returns the sum of two requests. It may share a's map.
func plus(a, b model.Profile) model.Profile {
	sum := model.Profile{Cores: a.Cores + b.Cores, MemoryMiB: a.MemoryMiB + b.MemoryMiB, Resources: a.Resources}
	if len(b.Resources) > 0 {
		sum.Resources = maps.Clone(b.Resources)
		for name, n := range a.Resources {
			sum.Resources[name] += n
		}
	}
	return sum
}

// headroom returns the headroom that remains after the placed drivers and those of this pass.
func (p *Pool) headroom(v View, q *driverQueue, planned []model.Placement) *Headroom {
	workers := make([]*model.Worker, 0, len(p.slots))
	for i := range p.slots {
		if s := &p.slots[i]; !s.gone {
			workers = append(workers, s.worker)
		}
	}
	h := NewHeadroom(workers)
	v.HoldingDrivers(func(d *model.Job) bool {
		h.Add(&d.Spec, d.Worker)
		return true
	})
	for _, d := range planned {
		h.Add(&q.claims[d.Job].driver.Spec, d.Worker)
	}
	return h
}
