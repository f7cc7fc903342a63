package web

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/widget"
)

// shownStates lists the results of api.ExecutorView.ShownState.
func shownStates() []string {
	return append(texts(model.ExecutorStates()), api.StatePreempted, api.StateReleased)
}

// exitStatus formats an executor's exit code or signal, unless Hearth caused it.
func exitStatus(e api.ExecutorView) string {
	switch state := e.ShownState(); {
	case !e.Terminal, state == string(model.ExecutorKilled), state == api.StatePreempted:
		return ""
	case e.Signal > 0:
		return fmt.Sprintf("signal %d", e.Signal)
	case e.ExitCode >= 0:
		return fmt.Sprintf("exit %d", e.ExitCode)
	}
	return ""
}

// exitNote returns the part of an executor's reason that its state and exit status do not say.
func exitNote(e api.ExecutorView) string {
	if e.Cause == model.CauseClean {
		return ""
	}
	return e.Reason
}

// unlessRepeated returns note, or "" if it repeats the reason that the page already shows. Either may quote
// the other, and may have cut off its end.
func unlessRepeated(note, reason string) string {
	const enough = 80
	quotes := func(outer, inner string) bool { return strings.Contains(outer, inner[:min(len(inner), enough)]) }
	repeated := quotes(note, reason) || quotes(reason, note)
	if reason != "" && repeated {
		return ""
	}
	return note
}

// wanted formats a target, to follow the number of executors. With dynamic allocation, Spark lowers the
// target long before it releases idle executors.
func wanted(have, target int) string {
	switch {
	case target == model.TargetUnlimited:
		return "(as many as fit)"
	case target == 0 && have == 0:
		return "(idle)"
	case target == 0: // also between the batches of a stream, which keeps its executors
		return "(needs no more)"
	case have > target:
		return fmt.Sprintf("(needs %d)", target)
	}
	return fmt.Sprintf("of %d", target)
}

// counted formats n with a regular noun.
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return widget.Number(n) + " " + noun
}

// amount formats cores, memory and named resources. It returns "" if there are none.
func amount(a api.AmountView) string {
	var list []string
	if a.Cores > 0 {
		list = append(list, counted(a.Cores, "core"))
	}
	if a.MemoryMiB > 0 {
		list = append(list, widget.Memory(a.MemoryMiB))
	}
	for _, name := range slices.Sorted(maps.Keys(a.Resources)) {
		list = append(list, fmt.Sprintf("%s × %d", name, a.Resources[name]))
	}
	return joinAmounts(list)
}

// joinAmounts joins with commas. A line may wrap after a comma, but not between a number and its unit.
func joinAmounts(list []string) string {
	return strings.Join(mapped(list, func(s string) string { return strings.ReplaceAll(s, " ", "\u00a0") }), ", ")
}

// hostLoad formats how busy a worker's host is, as in "CPU 12%, memory 40%". It omits what is not measured.
func hostLoad(w api.WorkerView) string {
	var list []string
	names := []string{"CPU", "memory", "disk"}
	for i, text := range attention.HostLoad(&w) {
		if text != "" {
			list = append(list, names[i]+"\u00a0"+text)
		}
	}
	return strings.Join(list, ", ")
}

// workerNote says why a worker is in its state, and what it cannot do.
func workerNote(w api.WorkerView) string {
	var lacks []string
	for _, lack := range attention.Lacks(&w) {
		lacks = append(lacks, "no "+lack.What)
	}
	parts := []string{w.Reason, attention.CannotMeasure(&w), strings.Join(lacks, ", ")}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), " · ")
}

// coreTime formats CPU time. Unlike span, it does not round to days.
func coreTime(ms int64) string {
	switch s := float64(ms) / 1000; {
	case s < 1:
		return fmt.Sprintf("%d ms", ms)
	case s < 60:
		return fmt.Sprintf("%.1f s", s)
	case s < 3600:
		return fmt.Sprintf("%.1f min", s/60)
	default:
		return fmt.Sprintf("%.1f h", s/3600)
	}
}
