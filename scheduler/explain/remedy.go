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
func (x *Explainer) withHeapRemedy(why api.Why, apps ...*model.Job) api.Why {
	remedy := x.fittingHeapRemedy(apps)
	why.Text = strings.ReplaceAll(why.Text, diagnose.HeapRemedy, remedy)
	for i, r := range why.Reasons {
		why.Reasons[i].Text = strings.ReplaceAll(r.Text, diagnose.HeapRemedy, remedy)
	}
	return why
}

// fittingHeapRemedy returns the remedy for the first executor that has reported a full heap. A driver may stop an
// executor before it can do so. Then only a remedy that fits all executors is better than the general one.
func (x *Explainer) fittingHeapRemedy(apps []*model.Job) string {
	var remedies []string
	for _, a := range apps {
		for _, e := range a.Finished {
			if strings.Contains(e.Reason, diagnose.HeapRemedy) {
				return heapRemedy(a, e)
			}
			remedies = append(remedies, heapRemedy(a, e))
		}
		if len(a.FinishedCount) > 0 { // the sizes of evicted executors are unknown
			remedies = append(remedies, diagnose.HeapRemedy)
		}
		x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
			remedies = append(remedies, heapRemedy(a, e))
			return true
		})
	}
	if len(slices.Compact(remedies)) == 1 {
		return remedies[0]
	}
	return diagnose.HeapRemedy
}

func heapRemedy(a *model.Job, e *model.Executor) string {
	p, known := a.Profiles[e.Profile]
	if !known { // the history has no profiles, so the heap cannot be told from the overhead
		return diagnose.HeapRemedy
	}
	cores, heapMiB := e.Cores, e.MemoryMiB-p.Overhead.MiB()
	if p.Elastic() { // even a smaller executor could use the full heap
		heapMiB = p.HeapMiB()
	}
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
