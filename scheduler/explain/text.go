package explain

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const textNoLeader = "scheduling is paused because the cluster has no leader"

// quantity formats an amount of a resource, such as "4 cores" or "1.5 GiB".
func quantity(resource string, n int64) string {
	switch resource {
	case api.ResourceCores:
		return model.Plural(n, "core")
	case api.ResourceMemory:
		return size(n)
	}
	return fmt.Sprintf("%d %s", n, resource)
}

// number formats an amount in a sentence that already names the resource.
func number(resource string, n int64) string {
	if resource == api.ResourceMemory {
		return size(n)
	}
	return strconv.FormatInt(n, 10)
}

// size formats MiB as GiB if that is exact to one decimal.
func size(mib int64) string {
	if mib >= 1024 && mib*10%1024 == 0 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(mib)/1024), ".0") + " GiB"
	}
	return fmt.Sprintf("%d MiB", mib)
}

// capable formats a count of eligible workers.
func capable(n, of int) string {
	if of == 1 {
		return "the only worker that could run it"
	}
	if n == of {
		return fmt.Sprintf("the %d workers that could run it", n)
	}
	return fmt.Sprintf("%d of the %d workers that could run it", n, of)
}

// noneHas begins a sentence about what no worker has.
func noneHas(workers int) string {
	if workers == 1 {
		return "the only worker does not have"
	}
	return fmt.Sprintf("none of the %d workers has", workers)
}

// textEnd describes an executor failure.
func (x *Explainer) textEnd(e *model.Executor) string {
	return fmt.Sprintf("executor %d on %s: %s", e.ID, x.workerText(e.Worker), e.Failure())
}

// Workers looks up a worker in any state. View and *fsm.View implement it.
type Workers interface {
	Worker(id model.WorkerID) (*model.Worker, bool)
}

// WorkerName returns the name that the operator gave a worker, or else its host name or its ID.
func WorkerName(v Workers, id model.WorkerID) string {
	if w, ok := v.Worker(id); ok && w.Offer.DisplayName() != "" {
		return w.Offer.DisplayName()
	}
	return string(id)
}

func (x *Explainer) workerText(id model.WorkerID) string { return WorkerName(x.v, id) }

const onWorker = "on worker "

var workerInReason = regexp.MustCompile(onWorker + `[\w-]+`)

// NameWorkers prepares the stored reason of a job, a run or an event for users. The FSM writes "on worker ID", and
// this replaces the ID with WorkerName.
func NameWorkers(v Workers, reason string) string {
	return workerInReason.ReplaceAllStringFunc(reason, func(match string) string {
		return onWorker + WorkerName(v, model.WorkerID(strings.TrimPrefix(match, onWorker)))
	})
}

// storedReason returns the reason in a job's record, if the reader may see it.
func (x *Explainer) storedReason(j *model.Job) string {
	return x.opt.Reader.Reason(api.OwnershipOf(j), NameWorkers(x.v, j.Reason))
}

func (x *Explainer) joinWorkers(ids []model.WorkerID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = x.workerText(id)
	}
	return joinIDs(names)
}

// noun names a resource as flags and settings do.
func noun(resource string) string {
	switch resource {
	case api.ResourceCores:
		return "cores"
	case api.ResourceMemory:
		return "memory"
	}
	return resource
}

// quantity formats the needed amount of a resource. Memory with an overhead is followed by its parts.
func (n *need) quantity(resource string) string {
	text := quantity(resource, n.amount(resource))
	if resource == api.ResourceMemory && n.overhead.MiB() > 0 {
		text += " (" + n.overhead.Explain(n.memoryMiB) + ")"
	}
	return text
}

// request formats what one process needs, as in "4 cores per executor".
func (n *need) request(resource string) string {
	if n.elastic {
		return "at least " + n.quantity(resource) + " per executor"
	}
	if n.what == "executor" {
		return n.quantity(resource) + " per executor"
	}
	return n.quantity(resource) + " for its " + n.what
}

// subject names the process that has the need, as in "each executor needs 4".
func (n *need) subject() string {
	if n.what == "executor" {
		return "each executor"
	}
	return "the " + n.what
}

func textTooLarge(n *need, which, resource string, most int64) string {
	if most == 0 && resource != api.ResourceMemory {
		return fmt.Sprintf("the job needs %s; no worker%s offers any", n.request(resource), which)
	}
	return fmt.Sprintf("the job needs %s; the largest worker%s offers %s",
		n.request(resource), which, quantity(resource, most))
}

// textNeed lists a need: "4 cores, 16 GiB, 2 gpu".
func textNeed(n *need) string {
	parts := make([]string, 0, 2+len(n.resources))
	for _, name := range n.names() {
		parts = append(parts, n.quantity(name))
	}
	return strings.Join(parts, ", ")
}

func textLabels(labels map[string]string) string {
	parts := make([]string, 0, len(labels))
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		parts = append(parts, name+"="+labels[name])
	}
	return strings.Join(parts, ", ")
}

// seconds formats a remaining time, rounded up so that it is never shown as 0.
func seconds(milli int64) string {
	return model.FormatMs((milli + 999) / 1000 * 1000)
}

// states formats counts of unavailable workers as "2 DRAINING, 1 unresponsive".
func states(byCause map[string]int) string {
	parts := make([]string, 0, len(byCause))
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		parts = append(parts, fmt.Sprintf("%d %s", byCause[cause], cause))
	}
	return strings.Join(parts, ", ")
}

// join builds the one-line summary.
func join(reasons []api.WhyReason) string {
	var parts []string
	for _, r := range reasons {
		if !r.Detail {
			parts = append(parts, r.Text)
		}
	}
	return strings.Join(parts, "; ")
}

// joinAnd lists one or more parts as "a, b and c".
func joinAnd(parts []string) string {
	last := len(parts) - 1
	if last == 0 {
		return parts[0]
	}
	return strings.Join(parts[:last], ", ") + " and " + parts[last]
}

func isOrAre(n int64) string {
	if n == 1 {
		return " is"
	}
	return " are"
}

func isAre(n int, what string) string { return model.Plural(n, what) + isOrAre(int64(n)) }

func joinIDs[S ~string](ids []S) string {
	parts := make([]string, len(ids))
	for i, id := range ids {
		parts[i] = string(id)
	}
	return strings.Join(parts, ", ")
}
