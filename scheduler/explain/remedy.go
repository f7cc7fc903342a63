package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// This file refines what workers have diagnosed. A driver's worker reports the errors of tasks without knowing the
// size of their executors.

// minHeapPerCoreMiB is the heap that Spark's defaults give an executor of one core. With less for each, ordinary
// tasks exhaust the heap together, and more partitions do not help.
const minHeapPerCoreMiB = 1024

func advisesOnHeap(why api.Why) bool {
	advises := func(r api.WhyReason) bool { return strings.Contains(r.Text, diagnose.HeapRemedy) }
	return strings.Contains(why.Text, diagnose.HeapRemedy) || slices.ContainsFunc(why.Reasons, advises)
}

// withHeapRemedy replaces the general remedy for a full heap with the one that fits the executors of apps.
func withHeapRemedy(why api.Why, apps ...*model.Job) api.Why {
	for _, a := range apps {
		i := slices.IndexFunc(a.Finished, func(e *model.Executor) bool {
			return strings.Contains(e.Reason, diagnose.HeapRemedy)
		})
		if i < 0 {
			continue
		}
		e := a.Finished[i]
		remedy := heapRemedy(e.Cores, e.MemoryMiB-a.Profiles[e.Profile].Overhead.MiB())
		if p := a.Profiles[e.Profile]; p.Elastic() { // even a smaller executor could use the full heap
			remedy = heapRemedy(e.Cores, p.HeapMiB())
		}
		why.Text = strings.ReplaceAll(why.Text, diagnose.HeapRemedy, remedy)
		for j, r := range why.Reasons {
			why.Reasons[j].Text = strings.ReplaceAll(r.Text, diagnose.HeapRemedy, remedy)
		}
		break
	}
	return why
}

func heapRemedy(cores int, heapMiB int64) string {
	heap, enough := model.FormatMemory(heapMiB), int64(cores)*minHeapPerCoreMiB
	if cores == 1 || heapMiB >= enough {
		return fmt.Sprintf("raise spark.executor.memory from %s, use more partitions, or split a skewed key", heap)
	}
	return fmt.Sprintf("%d cores share %s, so lower spark.executor.cores to %d, or raise spark.executor.memory to %s",
		cores, heap, max(1, heapMiB/minHeapPerCoreMiB), model.FormatMemory(enough))
}

func lostItsDriver(e *model.Executor) bool { return strings.Contains(e.Reason, diagnose.DriverLost) }

// appsOfAttempt returns the applications of a driver's latest attempt that are retained in full.
func (x *Explainer) appsOfAttempt(d *model.Job) (apps []*model.Job) {
	add := func(a *model.Job) bool {
		if a.Spec.MergedInto() == d.ID && a.Spec.Attempt == d.Attempt {
			apps = append(apps, a)
		}
		return true
	}
	if d.State.Terminal() {
		x.v.EndedApps(add)
	} else {
		x.v.DriverApps(d.ID, add)
	}
	return apps
}
