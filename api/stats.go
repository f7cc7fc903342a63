package api

import (
	"cmp"
	"math"
	"strings"

	"github.com/hearthd/hearth/model"
)

// UsedView is what processes really consume now, as opposed to their allocation. A value that is not known is
// absent, and never zero.
type UsedView struct {
	Cores     *float64 `json:"cores,omitempty"`
	MemoryMiB *int64   `json:"memory_mib,omitempty"`
	DiskMiB   *int64   `json:"disk_mib,omitempty"`
	// Note says why a value is absent, or that a sum leaves out some processes.
	Note string `json:"note,omitempty"`
}

// UsedViewOf omits the values that are model.Unmeasured.
func UsedViewOf(u model.Used) UsedView {
	var v UsedView
	if u.MilliCores != model.Unmeasured {
		v.Cores = new(math.Round(float64(u.MilliCores)/10) / 100)
	}
	if u.MemoryMiB != model.Unmeasured {
		v.MemoryMiB = new(u.MemoryMiB)
	}
	if u.DiskMiB != model.Unmeasured {
		v.DiskMiB = new(u.DiskMiB)
	}
	return v
}

// Notes of a UsedView.
const (
	// NoteNotYet explains the absent values of processes that have only just started. It is not a fault.
	NoteNotYet = "not measured yet"
	// NotePartial precedes the reason in the Note of a sum that leaves out some processes.
	NotePartial = "some processes are not measured: "
)

// Plus adds two views. If only one has a value, the sum has that value, and its Note says that it is partial.
// The zero UsedView stands for no processes, and adds nothing.
func (u UsedView) Plus(o UsedView) UsedView {
	sum := UsedView{
		Cores: plus(u.Cores, o.Cores), MemoryMiB: plus(u.MemoryMiB, o.MemoryMiB), DiskMiB: plus(u.DiskMiB, o.DiskMiB),
	}
	if sum.Cores != nil {
		sum.Cores = new(math.Round(*sum.Cores*100) / 100)
	}
	for _, part := range []UsedView{u, o} {
		switch {
		case part.Note == "", part.Note == NoteNotYet:
		case strings.HasPrefix(part.Note, NotePartial):
			sum.Note = part.Note
		case part.known() < sum.known():
			sum.Note = NotePartial + part.Note
		default:
			sum.Note = cmp.Or(sum.Note, part.Note)
		}
	}
	const all = 3
	if sum.known() < all {
		sum.Note = cmp.Or(sum.Note, u.Note, o.Note)
	}
	return sum
}

// known counts the values that are present.
func (u UsedView) known() (n int) {
	for _, present := range []bool{u.Cores != nil, u.MemoryMiB != nil, u.DiskMiB != nil} {
		if present {
			n++
		}
	}
	return n
}

func plus[T int64 | float64](a, b *T) *T {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return new(*a + *b)
}

// Point summarizes one period in the life of a job or of the cluster. It lasts until the next Point.
type Point struct {
	StartMs                   int64 // since 1970
	Cores, MemoryMiB, DiskMiB Gauge
	// BorrowedMiB is the most memory that a job's processes used beyond their own allocations.
	BorrowedMiB int64
	// Queues and Users split the cluster's allocation at its peak. They must not be modified.
	Queues, Users []Holding
}

// Gap reports whether the master recorded nothing in the period, for example because it was down. All values of
// the gauges are then model.Unmeasured.
func (p Point) Gap() bool { return p.Cores.Allocated == model.Unmeasured }

// Gauge is one resource during the period of a Point.
type Gauge struct {
	// Offered and Allocated are the largest values in the period. Only the cluster has Offered, and disk has
	// neither.
	Offered, Allocated float64
	// Used is the mean of the samples, and Peak the largest. Both are model.Unmeasured if there was none.
	Used, Peak float64
}

// Holding is the allocation of one queue or user.
type Holding struct {
	Name             string // or OtherHoldings
	Cores, MemoryMiB int64
}

// OtherHoldings names the sum of the holdings that are too small to be listed.
const OtherHoldings = "(others)"
