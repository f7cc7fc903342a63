package attention

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Notes of an api.UsedView that describe the master that serves it, and are no fault of a worker.
const (
	NoteNoLeader = "there was no leader to collect samples"
	NoteCutOff   = "this master cannot get samples from the leader"
)

// workerRule finds one kind of item. check returns its text, or "".
type workerRule struct {
	kind  Kind
	check func(*api.WorkerView) string
}

func workerRules(workers []api.WorkerView) []workerRule {
	return []workerRule{
		{WorkerUnreachable, unreachable},
		{WorkerDead, deadAmong(workers)},
		{DrainOverdue, overdue},
		{ScratchLow, scratchLow},
		{NotMeasured, CannotMeasure},
	}
}

func unreachable(w *api.WorkerView) string {
	if w.State != model.WorkerUnreachable {
		return ""
	}
	return cmp.Or(w.Reason, "it does not respond") + "; check its host and network"
}

// deadAmong returns the check for dead workers. It ignores one that an operator had taken out of service, and one
// whose address another worker now has, as on a rebuilt host.
func deadAmong(workers []api.WorkerView) func(*api.WorkerView) string {
	inUse := make(map[string]bool, len(workers))
	for i := range workers {
		if !workers[i].State.Gone() {
			inUse[workers[i].GRPCAddr] = true
		}
	}
	return func(w *api.WorkerView) string {
		if w.State != model.WorkerDead || w.Drain != nil || inUse[w.GRPCAddr] {
			return ""
		}
		return cmp.Or(w.Reason, "it does not respond") + "; check its host, and start it again"
	}
}

func overdue(w *api.WorkerView) string {
	if w.State != model.WorkerDraining || w.Drain == nil || w.Drain.DeadlineLeft != 0 {
		return ""
	}
	if w.Executors == 0 {
		return "the deadline of its drain has passed, but its logs are not archived yet"
	}
	return fmt.Sprintf("the deadline of its drain has passed, but processes remain (%d); "+
		"if they cannot be killed, reboot the host", w.Executors)
}

func scratchLow(w *api.WorkerView) string {
	if w.HostUsed.DiskMiB == nil || w.DiskTotalMiB == 0 {
		return ""
	}
	percent := 100 * *w.HostUsed.DiskMiB / w.DiskTotalMiB
	if percent < fullDiskPercent {
		return ""
	}
	return fmt.Sprintf("its scratch disk is %d%% full; free space before jobs fail", percent)
}

// CannotMeasure says why a live worker does not report what its processes or its host use. It returns "" if it
// does, if the first sample is only not there yet, or if the masters are at fault.
func CannotMeasure(w *api.WorkerView) string {
	if w.State != model.WorkerAlive {
		return ""
	}
	for _, note := range []string{w.Used.Note, w.HostUsed.Note} {
		note = strings.TrimPrefix(note, api.NotePartial)
		switch {
		case note == "", note == api.NoteNotYet, note == NoteNoLeader, note == NoteCutOff:
		case strings.HasPrefix(note, "cannot measure"):
			return note
		default:
			return "cannot measure: " + note
		}
	}
	return ""
}

// HostLoad returns how much of its host's CPU, memory and scratch volumes all processes use, as percentages such
// as "12%". One that is not measured is empty.
func HostLoad(w *api.WorkerView) (load [3]string) {
	percent := func(used, total float64) string { return fmt.Sprintf("%.0f%%", min(100, 100*used/total)) }
	if used := w.HostUsed.Cores; used != nil && w.CoresTotal > 0 {
		load[0] = percent(*used, float64(w.CoresTotal))
	}
	if used := w.HostUsed.MemoryMiB; used != nil && w.MemoryTotalMiB > 0 {
		load[1] = percent(float64(*used), float64(w.MemoryTotalMiB))
	}
	if used := w.HostUsed.DiskMiB; used != nil && w.DiskTotalMiB > 0 {
		load[2] = percent(float64(*used), float64(w.DiskTotalMiB))
	}
	return load
}

// Lack is something that a worker cannot do for jobs.
type Lack struct {
	What string // completes "no ..."
	Fix  string
}

// Lacks lists what a worker cannot do. It is empty for a worker that is DEAD or has LEFT.
func Lacks(w *api.WorkerView) []Lack {
	if w.State.Gone() {
		return nil
	}
	var out []Lack
	if w.Labels[model.SparkLabelAny] == "" {
		out = append(out, Lack{"Spark", "install Spark, and start the worker with --spark-home"})
	}
	fixes := model.Capabilities()
	for _, c := range []struct{ label, what string }{
		{model.CapabilityMemoryLimit, "memory limits"},
		{model.CapabilityCPUWeight, "CPU weights"},
		{model.CapabilityProcessLimit, "process limits"},
		{model.CapabilityPython, "uv for --requirements"},
		{model.CapabilityOwnerAccount, "separate accounts"},
		{model.CapabilitySecrets, "secrets"},
		{model.CapabilitySandbox, "private /tmp"},
	} {
		if w.Labels[c.label] == "" {
			out = append(out, Lack{c.what, fixes[c.label]})
		}
	}
	return out
}

// WithoutUV returns a note if workers that have Spark lack uv, or else "". They need no attention until somebody sends
// Python dependencies, but an operator should not have to learn it from that job.
func WithoutUV(workers []api.WorkerView) string {
	var names []string
	for i := range workers {
		w := &workers[i]
		hasSpark := w.Labels[model.SparkLabelAny] != ""
		if hasSpark && !w.State.Gone() && w.Labels[model.CapabilityPython] == "" {
			names = append(names, cmp.Or(w.Name, w.Hostname))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("jobs with Python dependencies cannot run on %s: %s",
		model.JoinFirst(names, MaxPerKind), model.Capabilities()[model.CapabilityPython])
}

// OwnLabels returns the labels that an operator has given a worker, as sorted NAME=VALUE.
func OwnLabels(w *api.WorkerView) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(w.Labels)) {
		if !model.IsCapability(name) && !strings.HasPrefix(name, model.SparkLabelPrefix) {
			out = append(out, name+"="+w.Labels[name])
		}
	}
	return out
}

// WhyNoWorkers says why no worker accepts work, and what an operator can do. It returns "" if one is ALIVE.
func WhyNoWorkers(workers []api.WorkerView) string {
	if len(workers) == 0 {
		return "no worker is registered; start one with `hearth worker`"
	}
	fix := "check their hosts, and start them again"
	for i := range workers {
		state := workers[i].State
		if state == model.WorkerAlive {
			return ""
		}
		if state == model.WorkerDraining || state == model.WorkerDrained {
			fix = "return one to service with `hearth worker undrain`"
		}
	}
	return fmt.Sprintf("no worker accepts work (%s); %s", CountStates(workers), fix)
}

// CountStates counts the workers in each state, as in "8 ALIVE, 1 DEAD". It returns "" if there are none.
func CountStates(workers []api.WorkerView) string {
	count := make(map[model.WorkerState]int)
	states := model.WorkerStates()
	for i := range workers {
		state := workers[i].State
		if count[state] == 0 && !slices.Contains(states, state) { // from a newer master
			states = append(states, state)
		}
		count[state]++
	}
	var parts []string
	for _, state := range states {
		if count[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", count[state], state))
		}
	}
	return strings.Join(parts, ", ")
}
