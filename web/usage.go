package web

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// column has one value for each period of a chart. model.Unmeasured becomes null, which charts.js draws as a gap.
type column []float64

// MarshalJSON implements json.Marshaler. It keeps two decimals, so that the page stays small.
func (c column) MarshalJSON() ([]byte, error) {
	out := []byte{'['}
	for i, v := range c {
		if i > 0 {
			out = append(out, ',')
		}
		if v == model.Unmeasured {
			out = append(out, "null"...)
		} else {
			out = strconv.AppendFloat(out, math.Round(v*100)/100, 'f', -1, 64)
		}
	}
	return append(out, ']'), nil
}

// resourceColumns is an api.Gauge over time. A chart omits the columns that do not apply to it.
type resourceColumns struct {
	Offered   column `json:"offered,omitempty"`
	Allocated column `json:"allocated,omitempty"`
	Used      column `json:"used"`
	Peak      column `json:"peak"`
}

func (c *resourceColumns) add(g api.Gauge) {
	c.Offered, c.Allocated = append(c.Offered, g.Offered), append(c.Allocated, g.Allocated)
	c.Used, c.Peak = append(c.Used, g.Used), append(c.Peak, g.Peak)
}

// useColumns is what the charts of the cluster and of a job have in common.
type useColumns struct {
	// Seconds has the Unix time at which each period starts, and then the end of the last one.
	Seconds   []float64       `json:"seconds"`
	Cores     resourceColumns `json:"cores"`
	MemoryMiB resourceColumns `json:"memory_mib"`
}

// useColumnsOf converts a series whose last period lasts until end. It must not be empty.
func useColumnsOf(points []api.Point, end time.Time) useColumns {
	var c useColumns
	for _, p := range points {
		c.Seconds = append(c.Seconds, unixSeconds(time.UnixMilli(p.StartMs)))
		c.Cores.add(p.Cores)
		c.MemoryMiB.add(p.MemoryMiB)
	}
	// The times come from the clocks of different masters, so end may be too early.
	c.Seconds = append(c.Seconds, max(unixSeconds(end), slices.Max(c.Seconds)+1))
	return c
}

// sampleDelay is how long the first or the next sample may take without counting as a gap.
const sampleDelay = 3 * wire.StatsInterval

// padded adds gaps to a series that starts long after start or stops long before end. Otherwise a chart would omit
// the first part, and stretch the last period over the second.
func padded(points []api.Point, start, end time.Time) []api.Point {
	if len(points) < 2 { // the length of a period is unknown
		return points
	}
	gapAt := func(ms int64) []api.Point {
		const none = model.Unmeasured
		g := api.Gauge{Offered: none, Allocated: none, Used: none, Peak: none}
		return []api.Point{{StartMs: ms, Cores: g, MemoryMiB: g, DiskMiB: g}}
	}
	stepMs := int64(math.MaxInt64)
	for i, p := range points[1:] {
		stepMs = min(stepMs, p.StartMs-points[i].StartMs)
	}
	if stopMs := points[len(points)-1].StartMs + stepMs; end.Sub(time.UnixMilli(stopMs)) > sampleDelay {
		points = slices.Concat(points, gapAt(stopMs))
	}
	if time.UnixMilli(points[0].StartMs).Sub(start) > sampleDelay {
		points = slices.Concat(gapAt(start.UnixMilli()), points)
	}
	return points
}

func anyMeasured(points []api.Point) bool {
	return slices.ContainsFunc(points, func(p api.Point) bool {
		return p.Cores.Used != model.Unmeasured || p.MemoryMiB.Used != model.Unmeasured
	})
}

// clusterChart is the input of the template clusterchart, and of charts.js.
type clusterChart struct {
	useColumns
	Bands []band `json:"bands,omitempty"` // stacked, from the bottom

	// Window is the chosen one of Windows. Covered is set if the series is much shorter.
	Window  string   `json:"-"`
	Windows []string `json:"-"`
	Covered string   `json:"-"`
}

// band is the allocation of one queue or user over time.
type band struct {
	Name      string `json:"name"`
	Cores     column `json:"cores"`
	MemoryMiB column `json:"memory_mib"`
}

// clusterChart returns the chart for the request's parameter window. If split is not nil, the chart has a band for
// each of the largest holdings that it returns.
func (h *Handler) clusterChart(r *http.Request, s *Snapshot, split func(api.Point) []api.Holding) clusterChart {
	windows := []string{"15m", "2h", "24h"}
	chosen := windows[max(0, slices.Index(windows, r.URL.Query().Get("window")))]
	window, _ := time.ParseDuration(chosen)
	c := clusterChart{Window: chosen, Windows: windows}
	points := h.cfg.Source.ClusterSeries(window)
	if len(points) == 0 {
		return c
	}
	start := time.UnixMilli(points[0].StartMs)
	if covered := s.Taken.Sub(start); covered < window*9/10 {
		c.Covered = span(covered)
	}
	points = padded(points, start, s.Taken)
	c.useColumns = useColumnsOf(points, s.Taken)
	if split != nil {
		c.Bands = bandsOf(points, split)
	}
	return c
}

// bandsOf returns at most maxBands bands, sorted by name. If it has to merge those with the fewest cores over all
// points, the last one is api.OtherHoldings.
func bandsOf(points []api.Point, split func(api.Point) []api.Holding) []band {
	cores := make(map[string]int64)
	for _, p := range points {
		for _, h := range split(p) {
			cores[h.Name] += h.Cores
		}
	}
	_, merged := cores[api.OtherHoldings]
	delete(cores, api.OtherHoldings)
	names := slices.SortedFunc(maps.Keys(cores), func(a, b string) int {
		return cmp.Or(cmp.Compare(cores[b], cores[a]), cmp.Compare(a, b))
	})
	merged = merged || len(names) > maxBands
	if merged {
		names = names[:min(len(names), maxBands-1)]
	}
	slices.Sort(names)
	if merged {
		names = append(names, api.OtherHoldings)
	}
	bands := make([]band, len(names))
	for i, name := range names {
		bands[i] = band{cmp.Or(name, "unknown"), make(column, len(points)), make(column, len(points))}
	}
	for i, p := range points {
		for _, h := range split(p) {
			at := slices.Index(names, h.Name)
			if at < 0 {
				at = len(names) - 1
			}
			bands[at].Cores[i] += float64(h.Cores)
			bands[at].MemoryMiB[i] += float64(h.MemoryMiB)
		}
	}
	return bands
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
