package simulate

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strconv"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

// Report is the result of a replay. Each record of the trace counts in either Waits or Omitted. Its JSON
// format is stable.
type Report struct {
	Version   int                    `json:"version"`
	Policy    model.SchedulingPolicy `json:"policy"`
	Cores     int                    `json:"cores"`
	ElapsedMs int64                  `json:"elapsed_ms"` // from the first submission to the last exit
	// OfferedLoad is the work of the jobs over the capacity between the first and the last submission.
	OfferedLoad float64 `json:"offered_load"`
	// Utilization is the finished work over the capacity during ElapsedMs. Lost work does not count.
	Utilization float64   `json:"utilization"`
	Preemptions int       `json:"preemptions"` // processes killed
	LostCoreMs  int64     `json:"lost_core_ms"`
	WorkLost    float64   `json:"work_lost"` // LostCoreMs over the finished work
	Waits       Waits     `json:"waits"`
	BySize      []Waits   `json:"by_size"` // total cores, up to each power of two
	ByUser      []Waits   `json:"by_user"`
	Omitted     omissions `json:"omitted"`
}

// Waits summarizes a group of finished jobs. A wait is the time from submission to completion, less the
// run time. For a job, it therefore lasts until the start of the attempt that finishes.
type Waits struct {
	Group    string `json:"group"`
	Jobs     int    `json:"jobs"`
	MeanMs   int64  `json:"mean_ms"`
	MedianMs int64  `json:"median_ms"`
	P95Ms    int64  `json:"p95_ms"`
	MaxMs    int64  `json:"max_ms"`
}

// Omission counts the records that did not run for one reason.
type Omission struct {
	Reason  string `json:"reason"`
	Records int    `json:"records"`
	First   string `json:"first"` // names the first of them
}

type omissions []Omission

func (list *omissions) add(reason, first string) {
	if i := slices.IndexFunc(*list, func(o Omission) bool { return o.Reason == reason }); i >= 0 {
		(*list)[i].Records++
		return
	}
	*list = append(*list, Omission{Reason: reason, Records: 1, First: first})
}

func (r *replay) summarize(jobs []*job) {
	out, view := &r.out, r.state.View()
	out.Version, out.Policy = api.ViewVersion, view.Settings().Policy
	x := explain.New(view.At(r.tick), explain.Options{Reader: api.Reader{Role: model.RoleOperator}})
	var all []int64
	var work float64
	bySize, byUser := make(map[int][]int64), make(map[string][]int64)
	for _, j := range jobs {
		switch {
		case j.id == "": // refused, and counted then
		case j.endMs == 0 && j.kind == model.KindDriver:
			out.Omitted.add("waits forever", j.name+": "+r.finalDriver(view, x, j.name).Why)
		case j.endMs == 0:
			out.Omitted.add("waits forever", j.name+": "+r.finalApp(view, x, j.name).Why)
		default:
			// A victim in its grace can work beside its replacement, which would make the wait negative.
			wait := max(0, j.endMs-j.submitMs-j.runMs)
			size := 1 << bits.Len(uint(j.totalCores()-1)) // rounded up to a power of two
			all = append(all, wait)
			bySize[size] = append(bySize[size], wait)
			byUser[j.user] = append(byUser[j.user], wait)
			work += j.coreMs()
			out.ElapsedMs = max(out.ElapsedMs, j.endMs-jobs[0].submitMs)
		}
	}
	if work > 0 {
		out.Utilization, out.WorkLost = work/float64(out.ElapsedMs)/float64(out.Cores), float64(out.LostCoreMs)/work
	}
	out.Waits = waitsOf("all", all)
	for _, size := range slices.Sorted(maps.Keys(bySize)) {
		name := strconv.Itoa(size)
		if size > 2 {
			name = fmt.Sprintf("%d-%d", size/2+1, size)
		}
		out.BySize = append(out.BySize, waitsOf(name, bySize[size]))
	}
	for _, user := range slices.Sorted(maps.Keys(byUser)) {
		out.ByUser = append(out.ByUser, waitsOf(user, byUser[user]))
	}
}

// waitsOf sorts waits and summarizes them with nearest-rank percentiles.
func waitsOf(group string, waits []int64) Waits {
	n := len(waits)
	if n == 0 {
		return Waits{Group: group}
	}
	slices.Sort(waits)
	var sum int64
	for _, w := range waits {
		sum += w
	}
	percentile := func(p int) int64 { return waits[divideUp(n*p, 100)-1] }
	return Waits{
		Group: group, Jobs: n,
		MeanMs: sum / int64(n), MedianMs: percentile(50), P95Ms: percentile(95), MaxMs: waits[n-1],
	}
}
