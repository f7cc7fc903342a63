package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// need is the resource request of one executor or driver. If the scheduler chooses its size, it is the smallest.
type need struct {
	cores     int // at least 1, even if the profile leaves cores unset
	memoryMiB int64
	overhead  model.Overhead // part of memoryMiB
	resources map[string]int
	require   map[string]string // required labels
	gang      int               // executors to place atomically; below 2 means no gang
	oneEach   bool              // cores unset: one executor per worker
	elastic   bool              // the executor may also be larger
	what      string            // "executor" or "driver"
	spark     bool              // the request comes from Spark settings
	profile   int
}

// executorNeed returns the need of the smallest executor of p.
func executorNeed(p model.Profile, require map[string]string) need {
	size := p.Smallest()
	return need{
		cores: size.Cores, memoryMiB: size.MemoryMiB, overhead: size.Overhead, resources: size.Resources,
		require: require, what: "executor", oneEach: p.Cores == 0, elastic: p.Elastic(),
	}
}

func needOf(j *model.Job, profile int) need {
	n := executorNeed(j.Profiles[profile], j.Spec.Require)
	n.spark, n.profile = j.Spec.Kind == model.KindSpark || j.Spec.SparkSubmit, profile
	if j.IsDriver() {
		n.what = "driver"
	}
	if profile == model.ProfileDefault {
		n.gang = model.GangNeeds(j)
	}
	return n
}

// names lists the resources that are needed, cores and memory first.
func (n *need) names() []string {
	return append([]string{api.ResourceCores, api.ResourceMemory}, slices.Sorted(maps.Keys(n.resources))...)
}

func (n *need) amount(resource string) int64 {
	switch resource {
	case api.ResourceCores:
		return int64(n.cores)
	case api.ResourceMemory:
		return n.memoryMiB
	}
	return int64(n.resources[resource])
}

func (n *need) key() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s/%d/%d/%d/%t", n.what, n.cores, n.memoryMiB, n.gang, n.oneEach)
	if n.spark { // the advice depends on the profile
		fmt.Fprintf(&b, "/spark%d%v%t", n.profile, n.overhead, n.elastic)
	}
	for _, name := range slices.Sorted(maps.Keys(n.resources)) {
		fmt.Fprintf(&b, "/%q=%d", name, n.resources[name])
	}
	for _, name := range slices.Sorted(maps.Keys(n.require)) {
		fmt.Fprintf(&b, "/%q:%q", name, n.require[name])
	}
	return b.String()
}

func amountOf(f model.Free, resource string) int64 {
	switch resource {
	case api.ResourceCores:
		return int64(f.Cores)
	case api.ResourceMemory:
		return f.MemoryMiB
	}
	return int64(f.FreeAddresses(resource))
}

// whole returns the worker's capacity when idle.
func (w *worker) whole() model.Free { return model.FreeOf(w.rec.Offer, model.Usage{}) }

// times returns how many executors fit in f. If cores are unset, one executor takes the whole
// worker.
func (n *need) times(f model.Free) int {
	if !n.fits(f) {
		return 0
	}
	if n.oneEach {
		return 1
	}
	most := f.Cores / n.cores
	if n.memoryMiB > 0 {
		most = min(most, int(f.MemoryMiB/n.memoryMiB))
	}
	for name, k := range n.resources {
		if k > 0 {
			most = min(most, f.FreeAddresses(name)/k)
		}
	}
	return most
}

func (n *need) fits(f model.Free) bool { return model.Fits(f, n.cores, n.memoryMiB, n.resources) }

// fitting caches the eligible workers for a request, and the explanation for applications without
// exclusions.
type fitting struct {
	need need
	// labelled counts the workers with the required labels. eligible lists those that are also
	// large enough, as ascending indexes into Explainer.workers.
	labelled int
	eligible []int

	evaluated bool
	room      bool
	reasons   []api.WhyReason
	excluding map[exclusionsKey]*fitting
	afterKill map[killKey]bool // results of fitsWithout

	// The request would fit now if it had only fewerCores, or only lessMemoryMiB. Each is 0 if it would not.
	fewerCores    int
	lessMemoryMiB int64
}

// noteSmaller records which smaller request would fit on a worker that is too full for the whole.
func (f *fitting) noteSmaller(free model.Free) {
	if model.Fits(free, 1, f.need.memoryMiB, f.need.resources) {
		f.fewerCores = max(f.fewerCores, free.Cores)
	}
	if model.Fits(free, f.need.cores, 0, f.need.resources) {
		f.lessMemoryMiB = max(f.lessMemoryMiB, free.MemoryMiB)
	}
}

// fit returns the eligible workers for n. It scans the workers once per distinct request.
func (x *Explainer) fit(n need) *fitting {
	key := n.key()
	if f := x.sizes[key]; f != nil {
		return f
	}
	f := &fitting{need: n}
	for i := range x.workers {
		if !model.HasLabels(x.workers[i].rec, n.require) {
			continue
		}
		f.labelled++
		if n.fits(x.workers[i].whole()) {
			f.eligible = append(f.eligible, i)
		}
	}
	x.sizes[key] = f
	return f
}

// tooLarge explains why no worker is eligible. It returns a reason for each resource that no worker
// has enough of, or one reason if only the combination is unavailable.
func (x *Explainer) tooLarge(f *fitting) []api.WhyReason {
	var out []api.WhyReason
	n, which := &f.need, ""
	if len(n.require) > 0 {
		which = " with the required labels"
		if len(sparkLabels(n.require)) == len(n.require) {
			which = " with a matching Spark"
		}
	}
	for _, name := range n.names() {
		var most int64
		var at []model.WorkerID
		for i := range x.workers {
			if !model.HasLabels(x.workers[i].rec, n.require) {
				continue
			}
			have := amountOf(x.workers[i].whole(), name)
			if have > most {
				most, at = have, nil
			}
			if have == most && len(at) < maxNamed {
				at = append(at, x.workers[i].rec.ID)
			}
		}
		if want := n.amount(name); most < want {
			out = append(out, api.WhyReason{
				Code: api.WhyNeverFits, Never: true, Resource: name, Need: want, Have: most, Missing: want - most,
				Workers: f.labelled, WorkerIDs: at, Text: textTooLarge(n, which, name, most) + sparkFix(n, name),
			})
		}
	}
	if len(out) > 0 {
		return out
	}
	text := fmt.Sprintf("no single worker%s offers all resources for one %s: %s", which, n.what, textNeed(n))
	return []api.WhyReason{{Code: api.WhyNeverFits, Never: true, Workers: f.labelled, Text: text + sparkFix(n, "")}}
}

// short is a shortage of one resource.
type short struct {
	resource   string
	need, have int64
	at         []int // positions of the workers
}

// shortages lists the resources that the given workers lack, most widespread first. In a tie, named resources come
// first, because a job can do with fewer cores but hardly without its GPU.
func (x *Explainer) shortages(n *need, at []int) []short {
	var out []short
	names := n.names()
	for _, name := range slices.Concat(names[2:], names[:2]) {
		s := short{resource: name, need: n.amount(name)}
		for _, i := range at {
			if have := amountOf(x.workers[i].free, name); have < s.need {
				s.have = max(s.have, have)
				s.at = append(s.at, i)
			}
		}
		if len(s.at) > 0 {
			out = append(out, s)
		}
	}
	slices.SortStableFunc(out, func(a, b short) int { return len(b.at) - len(a.at) })
	return out
}

// named returns the ids of the first few workers.
func (x *Explainer) named(at []int) []model.WorkerID {
	out := make([]model.WorkerID, 0, min(len(at), maxNamed))
	for _, i := range at {
		if len(out) == maxNamed {
			break
		}
		out = append(out, x.workers[i].rec.ID)
	}
	return out
}
