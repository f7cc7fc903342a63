package model

import "fmt"

// Overhead is the memory that a Spark executor or driver is allocated besides its heap. The parts are those
// of Spark's ResourceProfile.getResourcesForClusterManager.
type Overhead struct {
	BaseMiB    int64 // memoryOverhead, or what its factor and minimum yield
	OffHeapMiB int64
	PySparkMiB int64
}

// MiB returns the sum of the parts.
func (o Overhead) MiB() int64 { return o.BaseMiB + o.OffHeapMiB + o.PySparkMiB }

// Explain writes an allocation that includes o as a sum, such as "1g heap + 384m memoryOverhead". It
// returns "" if there is no overhead.
func (o Overhead) Explain(totalMiB int64) string {
	if o.MiB() == 0 {
		return ""
	}
	term := func(mib int64, name string) string {
		if mib == 0 {
			return ""
		}
		return " + " + FormatMemory(mib) + " " + name
	}
	return FormatMemory(totalMiB-o.MiB()) + " heap" +
		term(o.BaseMiB, "memoryOverhead") + term(o.OffHeapMiB, "offHeap") + term(o.PySparkMiB, "pyspark.memory")
}

func (o Overhead) validate(totalMiB int64) []error {
	least, most := min(o.BaseMiB, o.OffHeapMiB, o.PySparkMiB), max(o.BaseMiB, o.OffHeapMiB, o.PySparkMiB)
	leavesNoHeap := most > 0 && o.MiB() >= totalMiB
	if least < 0 || most > MaxMemoryMiB || leavesNoHeap {
		return []error{fmt.Errorf("%w: memory overhead %+v: must not be negative, and must leave a heap within %d MiB",
			ErrInvalid, o, totalMiB)}
	}
	return nil
}

// HeapMiB returns the memory without the overhead.
func (p Profile) HeapMiB() int64 { return p.MemoryMiB - p.Overhead.MiB() }

// WithOverhead returns a profile with the same heap and the overhead o.
func (p Profile) WithOverhead(o Overhead) Profile {
	p.MemoryMiB, p.Overhead = p.HeapMiB()+o.MiB(), o
	return p
}

// Values of Settings.SparkOverhead.
const (
	OverheadAuto = "auto" // on with PolicyFair
	OverheadOn   = "on"
	OverheadOff  = "off"
)

// Allocation returns what the cluster allocates for a request: all of it, or only the heap, like Spark
// Standalone. The FSM applies it once, at submission, so a change of the settings affects only new requests.
func (s Settings) Allocation(p Profile) Profile {
	onByPolicy := s.SparkOverhead != OverheadOff && s.Policy == PolicyFair
	if s.SparkOverhead == OverheadOn || onByPolicy {
		return p
	}
	return p.WithOverhead(Overhead{})
}

// A Spark registration reveals neither spark.executor.memoryOverheadFactor nor
// spark.executor.minMemoryOverhead. These executor environment variables carry them.
const (
	SparkOverheadFactorVar = "HEARTH_OVERHEAD_FACTOR"
	SparkMinOverheadVar    = "HEARTH_MIN_OVERHEAD"
)
