package exporter

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/api"
)

// Values of the label "resource", besides the named resources.
const (
	resourceCores  = "cores"
	resourceMemory = "memory_bytes"
	resourceDisk   = "disk_bytes"
)

// usedByResource returns u by the value of the label resource. It omits what is not measured. Without an
// allocation there is no process to measure, and so nothing is used.
func usedByResource(u api.UsedView, allocatedCores int) map[string]float64 {
	if u == (api.UsedView{}) && allocatedCores == 0 {
		return map[string]float64{resourceCores: 0, resourceMemory: 0, resourceDisk: 0}
	}
	out := make(map[string]float64)
	if u.Cores != nil {
		out[resourceCores] = *u.Cores
	}
	if u.MemoryMiB != nil {
		out[resourceMemory] = float64(*u.MemoryMiB) * (1 << 20)
	}
	if u.DiskMiB != nil {
		out[resourceDisk] = float64(*u.DiskMiB) * (1 << 20)
	}
	return out
}

// setByResource exports one series for each resource. The label resource follows labels.
func setByResource(set func(float64, ...string), values map[string]float64, labels []string) {
	for resource, n := range values {
		set(n, append(slices.Clone(labels), resource)...)
	}
}

// usedGauges describe what the cluster and its largest jobs really use. Each worker exports its own use.
func usedGauges() []gauge {
	cluster := func(name, resource, help string) gauge {
		return family(name, help, nil, func(s *scrape, _ Node, set func(float64, ...string)) {
			if n, ok := usedByResource(s.Totals().Used, s.Totals().CoresAllocated)[resource]; ok {
				set(n)
			}
		})
	}
	jobs := func(name, help string, values func(j *jobLoad) map[string]float64) gauge {
		labels := []string{"queue", "user", "name", "resource"}
		return family(name, help, labels, func(s *scrape, _ Node, set func(float64, ...string)) {
			for _, j := range jobLoads(s) {
				setByResource(set, values(j), j.labels[:])
			}
		})
	}
	return []gauge{
		cluster("hearth_cores_used", resourceCores, "Cores that executors and drivers use; absent if not measured."),
		cluster("hearth_memory_used_bytes", resourceMemory,
			"Memory that executors and drivers use; absent if not measured."),
		cluster("hearth_disk_used_bytes", resourceDisk,
			"Scratch disk that executors and drivers use; absent if not measured."),
		single("hearth_workers_unmeasured", "Workers that cannot measure a resource, or have sent no recent sample.",
			func(s *scrape, _ Node) float64 { return float64(unmeasuredWorkers(s)) }),
		jobs("hearth_job_allocated", "Resources allocated to the active jobs with a name: cores or memory_bytes.",
			func(j *jobLoad) map[string]float64 {
				return byResource(api.AmountView{Cores: j.cores, MemoryMiB: j.memoryMiB}, api.AmountView{})
			}),
		jobs("hearth_job_used",
			"Resources that the active jobs with a name use: cores, memory_bytes or disk_bytes; "+
				"absent if not measured.",
			func(j *jobLoad) map[string]float64 { return usedByResource(j.used, j.cores) }),
	}
}

// unmeasuredWorkers does not count those whose first measurement is only not due yet.
func unmeasuredWorkers(s *scrape) int {
	faulty := func(u api.UsedView) bool { return u.Note != "" && u.Note != api.NoteNotYet }
	n := 0
	for i := range s.Cluster.Workers {
		w := &s.Cluster.Workers[i]
		unmeasured := faulty(w.Used) || faulty(w.HostUsed)
		if unmeasured && !w.State.Gone() {
			n++
		}
	}
	return n
}

// jobLoad sums the active jobs that have the same queue, user and name. Unlike an ID, a name keeps its series
// when a job runs again.
type jobLoad struct {
	labels    [3]string // queue, user and name
	cores     int
	memoryMiB int64
	used      api.UsedView
}

func (j *jobLoad) add(cores int, memoryMiB int64, used api.UsedView) {
	j.cores, j.memoryMiB, j.used = j.cores+cores, j.memoryMiB+memoryMiB, j.used.Plus(used)
}

// jobLoads returns the jobs with the most allocated cores, and then the sum of the others, with empty labels.
func jobLoads(s *scrape) []*jobLoad {
	byLabels := make(map[[3]string]*jobLoad)
	for i := range s.Cluster.Jobs {
		job := &s.Cluster.Jobs[i]
		if job.Allocated.Cores == 0 {
			continue
		}
		labels := [3]string{job.Queue, job.User, job.Name}
		if byLabels[labels] == nil {
			byLabels[labels] = &jobLoad{labels: labels}
		}
		byLabels[labels].add(job.Allocated.Cores, job.Allocated.MemoryMiB, job.Used)
	}
	all := slices.SortedFunc(maps.Values(byLabels), func(a, b *jobLoad) int {
		if bySize := cmp.Or(cmp.Compare(b.cores, a.cores), cmp.Compare(b.memoryMiB, a.memoryMiB)); bySize != 0 {
			return bySize
		}
		return slices.Compare(a.labels[:], b.labels[:])
	})
	own, others := min(len(all), maxLabelValues), &jobLoad{}
	for _, j := range all[own:] {
		others.add(j.cores, j.memoryMiB, j.used)
	}
	return append(all[:own], others)
}
