package launch

import (
	"fmt"
	"regexp"
	"slices"
)

// A heap may borrow idle memory, so that one skewed key does not kill a job on an almost empty host (ADR 0031).
// -Xmx is then above the request, while Spark's memory pool and the collector stay at the request. The heap
// grows only if its live data does not fit, and shrinks afterwards.
//
// An executor with fewer cores than its profile has a smaller request, but always the -Xmx of a full-size executor,
// because a broadcast table or a model takes as much heap for one task as for four.

// heapGrowth is how many times its request a heap may grow to.
const heapGrowth = 4

// heapBytesVar has the requested heap of a process, in bytes.
const heapBytesVar = "_HEARTH_HEAP_BYTES"

// poolOption makes Spark size its memory pool for the request instead of -Xmx. It is a reference and not a number,
// because executors adopt their driver's properties. Spark expands it in each process, to that process's request.
const poolOption = "-Dspark.testing.memory=${env:" + heapBytesVar + "}"

// tunesHeap matches the options that size the heap or replace the default collector, and files that could hold some.
var tunesHeap = regexp.MustCompile(`-Xm([snx]|inf|axf)|-XX:\+?(` +
	`Use(Serial|Parallel|ParallelOld|ConcMarkSweep|Z|Shenandoah|Epsilon)GC|` +
	`(Initial|Min|Max|SoftMax)HeapSize|InitialRAM|(Min|Max)HeapFreeRatio|GCTimeRatio|` +
	`(Max)?NewSize|NewRatio|G1(Max)?NewSizePercent|` +
	`AggressiveHeap|AlwaysPreTouch|UseLargePages)|` + optionsFile)

// setsLeastHeap matches the options with which a JVM may refuse to start under a smaller -Xmx.
var setsLeastHeap = regexp.MustCompile(`-Xms|-XX:(Initial|Min|SoftMax)HeapSize|` + optionsFile)

// heapOptions size the heap. chosen holds the options of the application and the installation. If they tune the
// heap, it gets only its configured size.
func (j jvmSpec) heapOptions(chosen []string) []string {
	isTuned := slices.ContainsFunc(chosen, tunesHeap.MatchString)
	if isTuned && !slices.ContainsFunc(chosen, setsLeastHeap.MatchString) {
		j.fullHeapMiB -= j.nativeMiB // garbage alone can fill such a heap
	}
	ceilingMiB := j.heapCeilingMiB()
	exceedsHost := j.heapLimitMiB > 0 && j.heapMiB >= j.heapLimitMiB // the JVM could not commit such an -Xms
	if ceilingMiB <= j.heapMiB || exceedsHost || isTuned {
		return j.fixedHeapOptions()
	}
	return []string{
		fmt.Sprintf("-Xmx%dM", ceilingMiB),
		fmt.Sprintf("-Xms%dM", j.heapMiB),
		poolOption,
		// G1 would otherwise grow the heap for a larger young generation, or to collect less often.
		fmt.Sprintf("-XX:MaxNewSize=%dM", youngMiB(j.heapMiB)),
		"-XX:GCTimeRatio=1",
		// Return borrowed memory soon after the data is gone.
		"-XX:MinHeapFreeRatio=10", "-XX:MaxHeapFreeRatio=30",
	}
}

// fixedHeapOptions give the heap its configured size.
func (j jvmSpec) fixedHeapOptions() []string {
	options := []string{fmt.Sprintf("-Xmx%dM", j.configuredHeapMiB())}
	if j.heapMiB < j.configuredHeapMiB() {
		options = append(options, poolOption)
	}
	return options
}

// youngMiB bounds the young generation. With -Xms, G1 soon fills whatever it is allowed, even if little data is live,
// so a large heap gets only an eighth. That is about what G1 chooses when it grows a heap by itself.
func youngMiB(heapMiB int64) int64 {
	small := min(heapMiB*2/5, 1024)
	return max(small, heapMiB/8)
}

// heapCeilingMiB returns the size to which the heap may grow.
func (j jvmSpec) heapCeilingMiB() int64 {
	configured := j.configuredHeapMiB()
	ceiling := min(heapGrowth*configured, j.heapLimitMiB)
	if configured <= maxClassCacheHeapMiB { // beyond it, every object would be larger, and classes would not be shared
		ceiling = min(ceiling, maxClassCacheHeapMiB)
	}
	return max(ceiling, configured)
}

// configuredHeapMiB returns spark.executor.memory or spark.driver.memory.
func (j jvmSpec) configuredHeapMiB() int64 { return max(j.heapMiB, j.fullHeapMiB) }
