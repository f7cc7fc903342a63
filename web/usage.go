package web

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/model"
)

// Usage is the cluster's capacity and allocation at one time, without DEAD and LEFT workers.
type Usage struct {
	At                            time.Time
	Cores, CoresAllocated         int64
	MemoryMiB, MemoryAllocatedMiB int64

	queues, users []holding // shared between samples; never modified
}

// holding is what one queue or user holds.
type holding struct {
	name             string
	cores, memoryMiB int64
}

// others names the sum of the holdings that are too small for a band of their own.
const others = "(others)"

// Attribute records which queues and users hold the allocation.
func (u *Usage) Attribute(allocated map[model.Tenant]model.Amount) {
	queues, users := make(holdings), make(holdings)
	for t, a := range allocated {
		queues.add(holding{t.Queue, int64(a.Cores), a.MemoryMiB})
		users.add(holding{cmp.Or(t.User, "unknown"), int64(a.Cores), a.MemoryMiB})
	}
	u.queues, u.users = queues.largest(), users.largest()
}

// holdings sums holdings by name.
type holdings map[string]holding

func (m holdings) add(h holding) {
	m[h.name] = holding{h.name, m[h.name].cores + h.cores, m[h.name].memoryMiB + h.memoryMiB}
}

// largest returns at most maxBands holdings, sorted by name. If it has to merge those with the fewest
// cores, the last one is others.
func (m holdings) largest() []holding {
	var list []holding
	for _, h := range m {
		if h.name != others {
			list = append(list, h)
		}
	}
	slices.SortFunc(list, func(a, b holding) int {
		return cmp.Or(cmp.Compare(b.cores, a.cores), cmp.Compare(a.name, b.name))
	})
	rest, merged := m[others]
	if merged || len(list) > maxBands {
		keep := min(len(list), maxBands-1)
		for _, h := range list[keep:] {
			rest = holding{others, rest.cores + h.cores, rest.memoryMiB + h.memoryMiB}
		}
		list, merged = list[:keep], true
	}
	slices.SortFunc(list, func(a, b holding) int { return cmp.Compare(a.name, b.name) })
	if merged {
		list = append(list, rest)
	}
	return slices.Clone(list) // drops the spare capacity
}

// UsageHistory keeps a day of samples in memory. It is safe for concurrent use.
type UsageHistory struct {
	sample func() Usage

	mu      sync.Mutex
	samples []Usage // oldest first
}

// NewUsageHistory returns an empty history that calls sample to measure the cluster.
func NewUsageHistory(sample func() Usage) *UsageHistory { return &UsageHistory{sample: sample} }

// Run takes samples until ctx is canceled, and then returns nil.
func (u *UsageHistory) Run(ctx context.Context) error {
	tick := time.NewTicker(usageInterval)
	defer tick.Stop()
	for {
		u.add(u.sample())
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (u *UsageHistory) add(s Usage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if n := len(u.samples); n > 0 {
		if last := &u.samples[n-1]; slices.Equal(s.queues, last.queues) && slices.Equal(s.users, last.users) {
			s.queues, s.users = last.queues, last.users
		}
	}
	// If the wall clock was set back, drop the samples that are now in the future.
	u.samples = append(u.samples[:u.indexAt(s.At)], s)
	u.samples = u.samples[max(0, len(u.samples)-maxUsageSamples):]
}

// indexAt returns the index of the first sample that is not before t.
func (u *UsageHistory) indexAt(t time.Time) int {
	i, _ := slices.BinarySearchFunc(u.samples, t, func(s Usage, t time.Time) int {
		return s.At.Round(0).Compare(t.Round(0)) // Round strips the monotonic reading
	})
	return i
}

// usageChart holds parallel columns for charts.js.
type usageChart struct {
	Seconds            []float64 `json:"seconds"` // Unix time
	Cores              []float64 `json:"cores"`
	CoresAllocated     []float64 `json:"cores_allocated"`
	MemoryMiB          []float64 `json:"memory_mib"`
	MemoryAllocatedMiB []float64 `json:"memory_allocated_mib"`
	Bands              []band    `json:"bands"` // stacked, from the bottom

	// Window is the chosen one of Windows. Covered is shorter if the master started within it.
	Window  string   `json:"-"`
	Windows []string `json:"-"`
	Covered string   `json:"-"`
}

// band is the allocation of one queue or user over time.
type band struct {
	Name      string    `json:"name"`
	Cores     []float64 `json:"cores"`
	MemoryMiB []float64 `json:"memory_mib"`
}

// usageChart returns the chart for the request's parameter window.
func (h *Handler) usageChart(r *http.Request, split func(*Usage) []holding) usageChart {
	windows := []string{"15m", "2h", "24h"}
	chosen := windows[max(0, slices.Index(windows, r.URL.Query().Get("window")))]
	window, _ := time.ParseDuration(chosen)
	c := h.cfg.Usage.chart(window, split)
	c.Window, c.Windows = chosen, windows
	covered := time.Duration(c.Seconds[len(c.Seconds)-1]-c.Seconds[0]) * time.Second
	if covered < window-2*usageInterval {
		c.Covered = span(covered)
	}
	return c
}

// chart averages the samples of the last window into about usagePoints points, and appends the
// present. If split is not nil, the chart has a band for each of the largest holdings that it returns.
func (u *UsageHistory) chart(window time.Duration, split func(*Usage) []holding) usageChart {
	now, step := u.sample(), window/usagePoints
	u.mu.Lock()
	defer u.mu.Unlock()
	var points [][]Usage
	for rest := u.samples[u.indexAt(now.At.Add(-window)):u.indexAt(now.At)]; len(rest) > 0; {
		n, end := 1, rest[0].At.Truncate(step).Add(step)
		for n < len(rest) && rest[n].At.Before(end) {
			n++
		}
		points, rest = append(points, rest[:n]), rest[n:]
	}
	points = append(points, []Usage{now})
	var c usageChart
	for _, samples := range points {
		c.addMean(samples)
	}
	if split != nil {
		c.Bands = bandsOf(points, split)
	}
	return c
}

func (c *usageChart) addMean(samples []Usage) {
	var sum Usage
	for _, s := range samples {
		sum.Cores, sum.CoresAllocated = sum.Cores+s.Cores, sum.CoresAllocated+s.CoresAllocated
		sum.MemoryMiB, sum.MemoryAllocatedMiB = sum.MemoryMiB+s.MemoryMiB, sum.MemoryAllocatedMiB+s.MemoryAllocatedMiB
	}
	n := len(samples)
	c.Seconds = append(c.Seconds, unixSeconds(samples[0].At))
	c.Cores = append(c.Cores, mean(sum.Cores, n))
	c.CoresAllocated = append(c.CoresAllocated, mean(sum.CoresAllocated, n))
	c.MemoryMiB = append(c.MemoryMiB, mean(sum.MemoryMiB, n))
	c.MemoryAllocatedMiB = append(c.MemoryAllocatedMiB, mean(sum.MemoryAllocatedMiB, n))
}

// bandsOf averages the holdings in the samples of each point.
func bandsOf(points [][]Usage, split func(*Usage) []holding) []band {
	total, sums := make(holdings), make([]holdings, len(points))
	for i, samples := range points {
		sums[i] = make(holdings)
		for j := range samples {
			for _, h := range split(&samples[j]) {
				sums[i].add(h)
				total.add(h)
			}
		}
	}
	bands := []band{}
	for _, h := range total.largest() {
		bands = append(bands, band{h.name, make([]float64, len(points)), make([]float64, len(points))})
	}
	for i, sum := range sums {
		for name, h := range sum {
			// The band of the others is last.
			at := slices.IndexFunc(bands, func(b band) bool { return b.Name == name || b.Name == others })
			bands[at].Cores[i] += mean(h.cores, len(points[i]))
			bands[at].MemoryMiB[i] += mean(h.memoryMiB, len(points[i]))
		}
	}
	return bands
}

// mean has one decimal, to keep the page small.
func mean(total int64, n int) float64 { return math.Round(float64(total)*10/float64(n)) / 10 }

func unixSeconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
