package explain

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// minBorrowedMiB is the smallest excess that is worth advice. A JVM's own overhead varies by about as much.
const minBorrowedMiB = 128

// borrowedMemory reports the process of a job that uses, or has used, the most memory beyond its allocation.
func (x *Explainer) borrowedMemory(j *model.Job) []api.WhyReason {
	if j.HistoryOf != "" { // its user does not choose its size
		return nil
	}
	most := borrower{allocatedMiB: j.Spec.Profile.MemoryMiB, mib: j.Footprint.MaxBorrowedMiB}
	if x.opt.UsedMemoryMiB != nil {
		x.v.ExecutorsOf(j.ID, func(e *model.Executor) bool {
			if b := x.borrowerOf(e); b.mib > most.mib && b.notable() {
				most = b
			}
			return true
		})
	}
	who := "an executor"
	if j.IsDriver() {
		who = "the driver"
	} else if most.running != nil {
		who = fmt.Sprintf("executor %d", most.running.ID)
	}
	switch e := most.running; {
	case e != nil && e.Profile != model.ProfileDefault: // Spark's settings size only the default profile
		return most.remark(who, fmt.Sprintf("resource profile %d with a memory of ", e.Profile))
	case j.Spec.Kind == model.KindSpark:
		most.configuredMiB = j.Spec.Profile.HeapMiB()
		return most.remark(who, "spark.executor.memory=")
	case j.Spec.SparkSubmit || j.LatestEventLog != "": // the history keeps only the latter
		return most.remark(who, "spark.driver.memory=")
	}
	return most.remark(who, "--memory ")
}

// borrower is a process that may have used more memory than its allocation.
type borrower struct {
	allocatedMiB int64
	mib          int64           // beyond the allocation
	running      *model.Executor // nil if it has exited
	// configuredMiB is the setting's present value, which a smaller executor's peak can be below.
	// Advice never lowers it.
	configuredMiB int64
}

func (x *Explainer) borrowerOf(e *model.Executor) borrower {
	usedMiB := min(x.opt.UsedMemoryMiB(e), model.MaxMemoryMiB)
	return borrower{allocatedMiB: e.MemoryMiB, mib: max(0, usedMiB) - e.MemoryMiB, running: e}
}

func (b borrower) notable() bool { return b.mib >= max(minBorrowedMiB, b.allocatedMiB/10) }

// remark says what b risks, and which value of setting avoids it. who names the process.
func (b borrower) remark(who, setting string) []api.WhyReason {
	if !b.notable() {
		return nil
	}
	const step = 256
	peakMiB := b.allocatedMiB + b.mib
	enough := model.FormatMemory((max(peakMiB, b.configuredMiB) + step - 1) / step * step)
	what := fmt.Sprintf("borrowed %d MiB of idle memory", b.mib)
	if b.running != nil {
		what = fmt.Sprintf("uses %d MiB of memory, which is %d MiB", peakMiB, b.mib)
	}
	text := fmt.Sprintf("%s %s beyond its allocation of %d MiB, "+
		"and would be killed if its host ran short of memory; %s%s would reserve enough",
		who, what, b.allocatedMiB, setting, enough)
	return []api.WhyReason{{
		Code: api.WhyBorrowedMemory, Resource: api.ResourceMemory, Need: peakMiB, Have: b.allocatedMiB, Text: text,
	}}
}
