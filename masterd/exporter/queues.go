package exporter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// maxLabelValues bounds the users, jobs and executor sizes that get series of their own. Submitters
// choose them. The others are summed in series with empty labels, which always exist.
const maxLabelValues = 100

// labeledLoad is the load of a queue, or of a user in a queue.
type labeledLoad struct {
	labels []string
	api.LoadView
}

func queueLoads(v *api.QueuesView) []labeledLoad {
	var out []labeledLoad
	for _, q := range v.Queues {
		out = append(out, labeledLoad{[]string{q.Name}, q.Load})
	}
	return out
}

// userLoads returns the users with the largest shares, and the sum of the others in each queue.
func userLoads(v *api.QueuesView) []labeledLoad {
	var all, out []labeledLoad
	others := make(map[string]*api.LoadView)
	for _, q := range v.Queues {
		others[q.Name] = &api.LoadView{}
		for _, u := range q.Users {
			all = append(all, labeledLoad{[]string{q.Name, u.Name}, u.Load})
		}
	}
	slices.SortStableFunc(all, func(a, b labeledLoad) int {
		return cmp.Or(cmp.Compare(b.Share, a.Share), cmp.Compare(b.Waiting.Cores, a.Waiting.Cores))
	})
	plus := func(a, b api.AmountView) api.AmountView {
		return api.AmountView(model.Amount(a).Plus(1, model.Amount(b)))
	}
	for _, l := range all {
		if len(out) < maxLabelValues && l.labels[1] != "" {
			out = append(out, l)
			continue
		}
		sum := others[l.labels[0]]
		sum.Share, sum.FairShare = min(sum.Share+l.Share, 1), min(sum.FairShare+l.FairShare, 1)
		sum.Allocated, sum.Waiting = plus(sum.Allocated, l.Allocated), plus(sum.Waiting, l.Waiting)
		sum.Used, sum.WantsAll = sum.Used.Plus(l.Used), sum.WantsAll || l.WantsAll
	}
	for queue, sum := range others {
		out = append(out, labeledLoad{[]string{queue, ""}, *sum})
	}
	return out
}

// loadGauges describe each queue or user. of names it, and labels identify it.
func loadGauges(of string, labels []string, loads func(*api.QueuesView) []labeledLoad) []gauge {
	scalar := func(name, help string, value func(l api.LoadView) float64) gauge {
		fullName := "hearth_" + of + name
		description := fmt.Sprintf(help, of)
		return family(fullName, description, labels, func(s *scrape, _ Node, set func(float64, ...string)) {
			for _, l := range loads(&s.Queues) {
				set(value(l.LoadView), l.labels...)
			}
		})
	}
	amount := func(name, help string, values func(l api.LoadView, offered api.AmountView) map[string]float64) gauge {
		labels := append(slices.Clone(labels), "resource")
		fullName := "hearth_" + of + name
		description := fmt.Sprintf(help, of)
		return family(fullName, description, labels, func(s *scrape, _ Node, set func(float64, ...string)) {
			for _, l := range loads(&s.Queues) {
				setByResource(set, values(l.LoadView, s.Queues.Total), l.labels)
			}
		})
	}
	return []gauge{
		scalar("_share", "Largest fraction of any resource allocated to the %s, from 0 to 1.",
			func(l api.LoadView) float64 { return l.Share }),
		scalar("_fair_share", "Share that the fair policy would give the %s at the current demand.",
			func(l api.LoadView) float64 { return l.FairShare }),
		scalar("_wants_all", "1 if the %s has an application with neither a target nor a core limit.",
			func(l api.LoadView) float64 { return bit(l.WantsAll) }),
		amount("_allocated", "Resources allocated to the %s: cores, memory_bytes or a named resource.",
			func(l api.LoadView, offered api.AmountView) map[string]float64 {
				return byResource(l.Allocated, offered)
			}),
		amount("_used", "Resources that the %s uses: cores, memory_bytes or disk_bytes; absent if not measured.",
			func(l api.LoadView, _ api.AmountView) map[string]float64 {
				return usedByResource(l.Used, l.Allocated.Cores)
			}),
		amount("_waiting", "Resources that the %s waits for, except for applications that want all.",
			func(l api.LoadView, offered api.AmountView) map[string]float64 { return byResource(l.Waiting, offered) }),
	}
}

// byResource returns a by the value of the label resource. It omits the named resources that no worker
// offers, because submitters can make up any number of them.
func byResource(a, offered api.AmountView) map[string]float64 {
	out := make(map[string]float64)
	for name := range offered.Resources {
		out[name] = float64(a.Resources[name])
	}
	out[resourceCores], out[resourceMemory] = float64(a.Cores), float64(a.MemoryMiB)*(1<<20)
	return out
}

// sharingGauges describe the queues and their users, and what an autoscaler needs.
func sharingGauges() []gauge {
	return slices.Concat(
		loadGauges("queue", []string{"queue"}, queueLoads),
		loadGauges("user", []string{"queue", "user"}, userLoads),
		[]gauge{
			family("hearth_unmet_demand",
				"Waiting executors and drivers that more workers would start, by size and required labels.",
				[]string{"cores", "memory_mib", "resources", "require"}, emitDemand),
			family("hearth_host_removable",
				"1 if the host's workers have no process, no hold, no unarchived log and no shuffle output in use.",
				[]string{"host"}, func(s *scrape, _ Node, set func(float64, ...string)) {
					for host, removable := range s.Removable {
						set(bit(removable), host)
					}
				}),
		})
}

func emitDemand(s *scrape, _ Node, set func(float64, ...string)) {
	// Different requirements can have the same text, and a duplicate series would fail the scrape.
	counts := map[[4]string]int{{}: s.Queues.OmittedDemand}
	for i, d := range s.Queues.Demand { // largest count first
		var labels [4]string
		if i < maxLabelValues {
			labels = [4]string{
				strconv.Itoa(d.Size.Cores), strconv.FormatInt(d.Size.MemoryMiB, 10),
				labelList(d.Size.Resources), labelList(d.Require),
			}
		}
		counts[labels] += d.Count
	}
	for labels, n := range counts {
		set(float64(n), labels[:]...)
	}
}

// labelList formats m as a=1,b=2.
func labelList[V any](m map[string]V) string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		list = append(list, fmt.Sprintf("%s=%v", name, m[name]))
	}
	return strings.Join(list, ",")
}

// queueCounter is a counter with one series for each current queue. A prometheus.CounterVec would keep those
// of deleted queues. It is safe for concurrent use.
type queueCounter struct {
	desc   *prometheus.Desc
	queues func() []string

	mu     sync.Mutex
	counts map[string]float64
}

func newQueueCounter(name, help string, queues func() []string) *queueCounter {
	desc := prometheus.NewDesc(name, help, []string{"queue"}, nil)
	return &queueCounter{desc: desc, queues: queues, counts: map[string]float64{}}
}

func (c *queueCounter) inc(queue string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.counts[queue]; !known {
		c.syncLocked() // nothing may ever scrape this master
	}
	c.counts[queue]++
}

// syncLocked makes the keys of counts match the current queues.
func (c *queueCounter) syncLocked() {
	counts := map[string]float64{}
	for _, queue := range c.queues() {
		counts[queue] = c.counts[queue]
	}
	c.counts = counts
}

// Describe implements prometheus.Collector.
func (c *queueCounter) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c *queueCounter) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	c.syncLocked()
	counts := maps.Clone(c.counts)
	c.mu.Unlock()
	for queue, n := range counts {
		ch <- prometheus.MustNewConstMetric(c.desc, prometheus.CounterValue, n, queue)
	}
}
