package explain

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// minBorrowedMiB is the smallest excess that is worth advice. A JVM's own overhead varies by about as much.
const minBorrowedMiB = 128

// appBorrowedMemory reports the executor that uses, or has used, the most memory beyond its allocation.
func (x *Explainer) appBorrowedMemory(a *model.Job) []api.WhyReason {
	most := borrower{who: "an executor", allocatedMiB: a.Spec.Profile.MemoryMiB, mib: a.Footprint.MaxBorrowedMiB}
	setting := "--memory "
	if a.Spec.Kind == model.KindSpark {
		setting = "spark.executor.memory="
	}
	if x.opt.UsedMemoryMiB != nil {
		x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
			if b := x.borrowerOf(e); b.mib > most.mib && b.notable() {
				most = b
			}
			return true
		})
	}
	if e := most.running; e != nil {
		most.who = fmt.Sprintf("executor %d", e.ID)
		if e.Profile != 0 { // Spark's settings size only the default profile
			setting = fmt.Sprintf("resource profile %d with a memory of ", e.Profile)
		}
	}
	return most.remark(setting)
}

// driverBorrowedMemory is appBorrowedMemory for the attempts of a driver.
func (x *Explainer) driverBorrowedMemory(d *model.Driver) []api.WhyReason {
	if d.HistoryOf != "" { // its user does not choose its size
		return nil
	}
	most := borrower{allocatedMiB: d.Spec.MemoryMiB, mib: d.Footprint.MaxBorrowedMiB}
	if e, ok := x.v.Attempt(d); ok && x.opt.UsedMemoryMiB != nil {
		if b := x.borrowerOf(e); b.mib > most.mib {
			most = b
		}
	}
	most.who = "the driver"
	if d.Spec.Spark || d.EventLogApp != "" { // the history keeps only the latter
		return most.remark("spark.driver.memory=")
	}
	return most.remark("--memory ")
}

// borrower is a process that may have used more memory than its allocation.
type borrower struct {
	who          string
	allocatedMiB int64
	mib          int64           // beyond the allocation
	running      *model.Executor // nil if it has exited
}

func (x *Explainer) borrowerOf(e *model.Executor) borrower {
	usedMiB := min(x.opt.UsedMemoryMiB(e), model.MaxMemoryMiB)
	return borrower{allocatedMiB: e.MemoryMiB, mib: max(0, usedMiB) - e.MemoryMiB, running: e}
}

func (b borrower) notable() bool { return b.mib >= max(minBorrowedMiB, b.allocatedMiB/10) }

// remark says what b risks, and which value of setting avoids it.
func (b borrower) remark(setting string) []api.WhyReason {
	if !b.notable() {
		return nil
	}
	const step = 256
	peakMiB := b.allocatedMiB + b.mib
	enough := model.FormatMemory((peakMiB + step - 1) / step * step)
	what := fmt.Sprintf("borrowed %d MiB of idle memory", b.mib)
	if b.running != nil {
		what = fmt.Sprintf("uses %d MiB of memory, which is %d MiB", peakMiB, b.mib)
	}
	text := fmt.Sprintf("%s %s beyond its allocation of %d MiB, "+
		"and would be killed if its host ran short; %s%s would guarantee it",
		b.who, what, b.allocatedMiB, setting, enough)
	return []api.WhyReason{{
		Code: api.WhyBorrowedMemory, Resource: api.ResourceMemory, Need: peakMiB, Have: b.allocatedMiB, Text: text,
	}}
}
