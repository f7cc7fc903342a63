package api

import (
	"math"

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

// Point summarizes one period in the life of a job or of the cluster. It lasts until the next Point.
type Point struct {
	StartMs                   int64 // since 1970
	Cores, MemoryMiB, DiskMiB Gauge
	// BorrowedMiB is the most memory that a job's processes used beyond their own allocations.
	BorrowedMiB int64
	// Queues and Users split the cluster's allocation at its peak. They must not be modified.
	Queues, Users []Holding
}

// Gauge is one resource during the period of a Point.
type Gauge struct {
	// Offered and Allocated are the largest values in the period. Only the cluster has Offered, and disk is
	// not allocated.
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
