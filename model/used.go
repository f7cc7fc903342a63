package model

// Unmeasured is the value of a measurement that the worker could not take.
const Unmeasured = -1

// Used is what processes really consume at one time, as opposed to their allocation. Each field may be
// Unmeasured.
type Used struct {
	// MilliCores is the CPU time since the previous sample, divided by the time that has passed. One busy
	// thread uses 1,000.
	MilliCores int64
	// MemoryMiB leaves out the page cache that the kernel can reclaim.
	MemoryMiB int64
	// DiskMiB is scratch disk: work directories and Spark's local directories.
	DiskMiB int64
}

// UnmeasuredUse returns a Used in which every field is Unmeasured.
func UnmeasuredUse() Used {
	return Used{MilliCores: Unmeasured, MemoryMiB: Unmeasured, DiskMiB: Unmeasured}
}

// PlausibleUse returns the most that a worker's processes can be believed to use together: twice its host, or twice
// its offer if that is larger. Their samples are not simultaneous, and may count shared pages twice.
func (o *Offer) PlausibleUse() (cores, memoryMiB int64) {
	return 2 * int64(max(o.CoresTotal, o.Cores)), 2 * max(o.MemoryTotalMiB, o.MemoryMiB)
}
