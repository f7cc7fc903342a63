package model

import (
	"math"
	"math/bits"
)

// UsageSums holds what processes were allocated and what they used, multiplied by time. No field is negative.
// Sums stop at math.MaxInt64, because a worker can report any value.
type UsageSums struct {
	// CoreMs and MemoryMiBMs are the allocation, from placement to exit.
	CoreMs      int64
	MemoryMiBMs int64
	// MeasuredCoreMs and MeasuredMemoryMiBMs are the part of the allocation whose use is known. They leave out
	// a process that was lost with its worker, for example, so that it does not look idle.
	MeasuredCoreMs      int64
	MeasuredMemoryMiBMs int64
	// CPUMs and UsedMemoryMiBMs are what was used of the measured part. They can exceed it.
	CPUMs           int64
	UsedMemoryMiBMs int64
}

// Add adds other to u.
func (u *UsageSums) Add(other UsageSums) {
	u.CoreMs = saturatingAdd(u.CoreMs, other.CoreMs)
	u.MemoryMiBMs = saturatingAdd(u.MemoryMiBMs, other.MemoryMiBMs)
	u.MeasuredCoreMs = saturatingAdd(u.MeasuredCoreMs, other.MeasuredCoreMs)
	u.MeasuredMemoryMiBMs = saturatingAdd(u.MeasuredMemoryMiBMs, other.MeasuredMemoryMiBMs)
	u.CPUMs = saturatingAdd(u.CPUMs, other.CPUMs)
	u.UsedMemoryMiBMs = saturatingAdd(u.UsedMemoryMiBMs, other.UsedMemoryMiBMs)
}

// Between spreads u evenly over totalMs, and returns the part from fromMs to toMs. The parts of adjacent periods
// add up exactly. It requires 0 <= fromMs <= toMs <= totalMs and totalMs > 0.
func (u UsageSums) Between(fromMs, toMs, totalMs int64) UsageSums {
	part := func(sum int64) int64 { return scale(sum, toMs, totalMs) - scale(sum, fromMs, totalMs) }
	return UsageSums{
		CoreMs: part(u.CoreMs), MemoryMiBMs: part(u.MemoryMiBMs),
		MeasuredCoreMs: part(u.MeasuredCoreMs), MeasuredMemoryMiBMs: part(u.MeasuredMemoryMiBMs),
		CPUMs: part(u.CPUMs), UsedMemoryMiBMs: part(u.UsedMemoryMiBMs),
	}
}

// UsageUntil returns the usage of e from its placement until tick. cpuMs and usedMemoryMiBMs are what it has
// used in that time, or Unmeasured.
func (e *Executor) UsageUntil(tick, cpuMs, usedMemoryMiBMs int64) UsageSums {
	elapsed := max(0, tick-e.PlacedTick)
	u := UsageSums{CoreMs: scale(int64(e.Cores), elapsed, 1), MemoryMiBMs: scale(e.MemoryMiB, elapsed, 1)}
	if cpuMs >= 0 {
		u.MeasuredCoreMs, u.CPUMs = u.CoreMs, cpuMs
	}
	if usedMemoryMiBMs >= 0 {
		u.MeasuredMemoryMiBMs, u.UsedMemoryMiBMs = u.MemoryMiBMs, usedMemoryMiBMs
	}
	return u
}

// FinalUsage returns the usage of a process that has terminated.
func (e *Executor) FinalUsage() UsageSums {
	cpuMs, usedMemoryMiBMs := e.CPUMs, e.UsedMemoryMiBMs
	if cpuMs == 0 && e.MaxRSSMiB == 0 { // a measured process can use less than 1 ms, but has a peak
		cpuMs = Unmeasured
	}
	if usedMemoryMiBMs == 0 {
		usedMemoryMiBMs = Unmeasured
	}
	return e.UsageUntil(e.StateTick, cpuMs, usedMemoryMiBMs)
}

// UsageRecord sums the usage of one user in one queue during one day. It outlives the history.
type UsageRecord struct {
	Day   int64 // days since 1970, in UTC
	Queue string
	User  string
	UsageSums
}

// UsageRetentionDays is how long a UsageRecord is kept.
const UsageRetentionDays = 400

// Footprint compares what a job was allocated with what its processes used.
type Footprint struct {
	// PeakExecutors, PeakCores and PeakMemoryMiB are the largest allocation at any one time.
	PeakExecutors int
	PeakCores     int
	PeakMemoryMiB int64
	// These four fields are as in UsageSums, for the processes that have terminated. Compare CPUMs with
	// MeasuredCoreMs, and UsedMemoryMiBMs with MeasuredMemoryMiBMs, not with the whole allocation.
	CPUMs               int64
	UsedMemoryMiBMs     int64
	MeasuredCoreMs      int64
	MeasuredMemoryMiBMs int64
	// MaxRSSMiB is the most memory that one of them used, and MaxRSSAllocatedMiB is that process's allocation.
	MaxRSSMiB          int64
	MaxRSSAllocatedMiB int64
	// MaxBorrowedMiB is the most memory that one of them used beyond its allocation.
	MaxBorrowedMiB int64
}

// AddProcess adds a process that has terminated.
func (f *Footprint) AddProcess(e *Executor) {
	u := e.FinalUsage()
	f.addUsed(Footprint{
		CPUMs: u.CPUMs, UsedMemoryMiBMs: u.UsedMemoryMiBMs,
		MeasuredCoreMs: u.MeasuredCoreMs, MeasuredMemoryMiBMs: u.MeasuredMemoryMiBMs,
		MaxRSSMiB: e.MaxRSSMiB, MaxRSSAllocatedMiB: e.MemoryMiB, MaxBorrowedMiB: e.MaxRSSMiB - e.MemoryMiB,
	})
}

// JobFootprint merges the footprints of a cluster-mode driver and its applications. The peaks count the driver
// and the largest application, because a driver runs one at a time.
func JobFootprint(driver Footprint, apps ...Footprint) Footprint {
	job := driver
	for _, app := range apps {
		job.PeakExecutors = max(job.PeakExecutors, app.PeakExecutors)
		job.PeakCores = max(job.PeakCores, driver.PeakCores+app.PeakCores)
		job.PeakMemoryMiB = max(job.PeakMemoryMiB, driver.PeakMemoryMiB+app.PeakMemoryMiB)
		job.addUsed(app)
	}
	return job
}

// addUsed merges all fields but the peaks of the allocation.
func (f *Footprint) addUsed(other Footprint) {
	f.CPUMs = saturatingAdd(f.CPUMs, other.CPUMs)
	f.UsedMemoryMiBMs = saturatingAdd(f.UsedMemoryMiBMs, other.UsedMemoryMiBMs)
	f.MeasuredCoreMs = saturatingAdd(f.MeasuredCoreMs, other.MeasuredCoreMs)
	f.MeasuredMemoryMiBMs = saturatingAdd(f.MeasuredMemoryMiBMs, other.MeasuredMemoryMiBMs)
	if other.MaxRSSMiB > f.MaxRSSMiB {
		f.MaxRSSMiB, f.MaxRSSAllocatedMiB = other.MaxRSSMiB, other.MaxRSSAllocatedMiB
	}
	f.MaxBorrowedMiB = max(f.MaxBorrowedMiB, other.MaxBorrowedMiB)
}

// Sums combines f with the whole allocation of the same processes.
func (f Footprint) Sums(coreMs, memoryMiBMs int64) UsageSums {
	return UsageSums{
		CoreMs: coreMs, MemoryMiBMs: memoryMiBMs,
		MeasuredCoreMs: f.MeasuredCoreMs, MeasuredMemoryMiBMs: f.MeasuredMemoryMiBMs,
		CPUMs: f.CPUMs, UsedMemoryMiBMs: f.UsedMemoryMiBMs,
	}
}

// saturatingAdd returns a+b, or math.MaxInt64 if that is less. a must not be negative.
func saturatingAdd(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// scale returns n*numerator/denominator rounded down, or math.MaxInt64 if that is less. No argument may be
// negative. It avoids floating point, whose results differ between CPU architectures.
func scale(n, numerator, denominator int64) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(numerator))
	if hi >= uint64(denominator) {
		return math.MaxInt64
	}
	quotient, _ := bits.Div64(hi, lo, uint64(denominator))
	return int64(min(quotient, math.MaxInt64))
}
