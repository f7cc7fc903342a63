package job

import (
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// printUsed compares what the active processes use with their allocation. It prints nothing if there are none.
func printUsed(w io.Writer, used api.UsedView, allocated api.AmountView) {
	if allocated.Cores == 0 {
		return
	}
	fieldf(w, "used now", "%s of %s, %s of %s memory, %s scratch disk",
		cmdutil.OrDash(cmdutil.UsedCores(used.Cores)), model.Plural(allocated.Cores, "allocated core"),
		cmdutil.OrDash(cmdutil.UsedSize(used.MemoryMiB)), cmdutil.Size(allocated.MemoryMiB),
		cmdutil.OrDash(cmdutil.UsedSize(used.DiskMiB)))
	if used.Note != "" {
		fieldf(w, "", "(%s)", used.Note)
	}
}

// printAccounting compares what a terminated job has used with its allocation.
func printAccounting(w io.Writer, v api.JobView) {
	if v.CoreMs == 0 {
		return
	}
	if f := v.Footprint; f.PeakExecutors > 0 && cmdutil.IsWide(w) {
		fieldf(w, "peak size", "%s, %s, %s",
			model.Plural(f.PeakExecutors, "executor"), model.Plural(f.PeakCores, "core"), cmdutil.Size(f.PeakMemoryMiB))
	}
	if cmdutil.IsWide(w) {
		fieldf(w, "allocated", "%s core-seconds, %s GiB-seconds",
			cmdutil.Seconds(v.CoreMs), cmdutil.Seconds(v.MemoryMiBMs/1024))
	}
	if v.Footprint.MaxRSSMiB > 0 { // otherwise no process was measured
		printMeasured(w, v)
	}
}

func printMeasured(w io.Writer, v api.JobView) {
	f := v.Footprint
	cores, gib := f.Hours(v.CoreMs, v.MemoryMiBMs)
	cpu, memory := "not measured", "not measured"
	if cores.UsedPercent != nil {
		cpu = fmt.Sprintf("%s seconds, %.0f%% of the allocated core-seconds%s",
			cmdutil.Seconds(f.CPUMs), *cores.UsedPercent, unmeasuredNote(cores))
	}
	if slices.ContainsFunc(v.Processes(), func(e api.ExecutorView) bool { return !e.Terminal }) {
		cpu = fmt.Sprintf("at least %s seconds; processes that still run are missing", cmdutil.Seconds(f.CPUMs))
	}
	var usedMiB int64
	if gib.UsedPercent != nil {
		allocatedMiB := meanAllocatedMiB(v)
		usedMiB = int64(math.Round(*gib.UsedPercent / 100 * float64(allocatedMiB)))
		memory = fmt.Sprintf("%s in all processes, which were allocated %s%s",
			cmdutil.Size(usedMiB), cmdutil.Size(allocatedMiB), unmeasuredNote(gib))
	}
	field(w, "CPU time", cpu)
	field(w, "mean memory", memory)
	largest := cmdutil.Size(f.MaxRSSMiB) + " in the largest process, which was allocated " +
		cmdutil.Size(f.MaxRSSAllocatedMiB)
	if v.PeakUsedMiB == 0 {
		field(w, "peak memory", largest)
		return
	}
	// usedMiB extrapolates to the processes that were not measured.
	fieldf(w, "peak memory", "%s in all processes, and %s", cmdutil.Size(max(v.PeakUsedMiB, usedMiB)), largest)
}

// meanAllocatedMiB averages the allocation from the first placement to the termination.
func meanAllocatedMiB(v api.JobView) int64 {
	started, _ := time.Parse(time.RFC3339, v.StartedAt) // both are set if anything was allocated
	ended, _ := time.Parse(time.RFC3339, v.EndedAt)
	elapsedMs := max(1, ended.Sub(started).Milliseconds())
	// Processes may exit after the termination, and the allocation is timed by another clock than the job. A mean
	// within that error of the peak is the peak, so that a constant 1g does not become 1023m.
	errorMs := 2 + elapsedMs/100
	if v.MemoryMiBMs >= v.Footprint.PeakMemoryMiB*(elapsedMs-errorMs) {
		return v.Footprint.PeakMemoryMiB
	}
	return v.MemoryMiBMs / elapsedMs
}

// unmeasuredNote says how much of the allocation a figure leaves out, unless that rounds to nothing.
func unmeasuredNote(h api.UsageHours) string {
	if 200*h.Unmeasured <= h.Allocated {
		return ""
	}
	return fmt.Sprintf(" (%.0f%% of the allocation was not measured, and is left out)", 100*h.Unmeasured/h.Allocated)
}
