package explain

import (
	"iter"

	"github.com/hearthd/hearth/model"
)

// Removable reports for each host with a present worker whether its workers can stop without harm. They
// cannot if they run a process, have unarchived logs, hold capacity for a preemption, or if the host's
// shuffle service may serve an active Spark application.
// The unit is a host because its workers share that service.
// workers must include the retained DEAD and LEFT ones, whose output the service may still have.
func Removable(v View, workers iter.Seq[*model.Worker]) map[string]bool {
	hosts := make(map[model.WorkerID]string)
	for w := range workers {
		hosts[w.ID] = w.Offer.Hostname
	}
	busy, output, anywhere := make(map[string]bool), make(map[string]bool), false
	hold := func(holds []model.Hold) bool {
		for _, h := range holds {
			busy[hosts[h.Worker]] = true
		}
		return true
	}
	v.QueuedDrivers(func(d *model.Job) bool { return hold(d.Holds) })
	v.ActiveApps(func(a *model.Job) bool {
		if a.Spec.Kind == model.KindSpark && !a.ContextStopped {
			anywhere = anywhere || len(a.FinishedCount) > 0 // evicted executors may have run on any host
			for _, e := range a.Finished {
				output[hosts[e.Worker]] = true
			}
		}
		return hold(a.Holds)
	})
	removable := make(map[string]bool)
	v.PresentWorkers(func(w *model.Worker, used model.Usage) bool {
		host := w.Offer.Hostname
		mayHaveOutput := anywhere || output[host]
		serves := w.Offer.Labels[model.SparkLabelShuffle] != "" && mayHaveOutput
		busy[host] = busy[host] || used.Holds() || serves || AwaitsArchive(w, v.Tick())
		removable[host] = !busy[host]
		return true
	})
	return removable
}

// archiveGraceMs is the time to archive the output of processes that a drain's deadline has killed.
const archiveGraceMs = 60_000

// AwaitsArchive reports whether an empty worker must stay for its logs. A drain's deadline ends the
// wait, but no sooner than archiveGraceMs after the worker became empty.
func AwaitsArchive(w *model.Worker, tick int64) bool {
	overdue := w.Drain != nil && w.Drain.Due(tick) && tick >= w.StateTick+archiveGraceMs
	return w.Archiving && !overdue
}
