package explain

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// minBorrowedMiB is the smallest excess that is worth advice. A JVM's own overhead varies by about as much.
const minBorrowedMiB = 128

// appBorrowedMemory reports executors that have exited after using more memory than their allocation.
func appBorrowedMemory(a *model.App) []api.WhyReason {
	setting := "--memory "
	if a.Spec.Kind == model.KindSpark {
		setting = "spark.executor.memory="
	}
	return borrowedMemory("an executor", setting, a.Spec.Profile.MemoryMiB, a.Footprint)
}

// driverBorrowedMemory is appBorrowedMemory for the attempts of a driver.
func driverBorrowedMemory(d *model.Driver) []api.WhyReason {
	setting := "--memory "
	if d.Spec.Spark || d.EventLogApp != "" { // the history keeps only the latter
		setting = "spark.driver.memory="
	}
	return borrowedMemory("the driver", setting, d.Spec.MemoryMiB, d.Footprint)
}

func borrowedMemory(who, setting string, allocatedMiB int64, used model.Footprint) []api.WhyReason {
	if used.MaxBorrowedMiB < max(minBorrowedMiB, allocatedMiB/10) {
		return nil
	}
	const step = 256
	peakMiB := allocatedMiB + used.MaxBorrowedMiB
	enough := model.FormatMemory((peakMiB + step - 1) / step * step)
	text := fmt.Sprintf("%s borrowed %d MiB of idle memory beyond its allocation of %d MiB, "+
		"and would be killed if its host ran short; %s%s would guarantee it",
		who, used.MaxBorrowedMiB, allocatedMiB, setting, enough)
	return []api.WhyReason{{
		Code: api.WhyBorrowedMemory, Resource: api.ResourceMemory, Need: peakMiB, Have: allocatedMiB, Text: text,
	}}
}
