package web

import (
	"encoding/json"
	"fmt"
	"html"
	"regexp"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// chartData returns the fields of the JSON that a page has for charts.js.
func chartData(t *testing.T, page, source string) map[string]string {
	t.Helper()
	m := regexp.MustCompile(`data-live="` + source + `" data-json="([^"]*)"`).FindStringSubmatch(page)
	if m == nil {
		t.Fatalf("the page has no data for the chart %s", source)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(html.UnescapeString(m[1])), &fields); err != nil {
		t.Fatal(err)
	}
	out := make(map[string]string)
	for name, text := range fields {
		out[name] = string(text)
	}
	return out
}

// pointAt returns a period that starts some time before the snapshot. It has g for every resource.
func pointAt(s *fakeSource, ago time.Duration, g api.Gauge) api.Point {
	return api.Point{StartMs: s.snap.Taken.Add(-ago).UnixMilli(), Cores: g, MemoryMiB: g, DiskMiB: g}
}

func TestClusterChart_KeepsPeaksAndLeavesGaps(t *testing.T) {
	t.Parallel()
	const none = model.Unmeasured
	s := newFake()
	wants(t, get(t, handlerOf(s), "/?window=24h"), "There are no measurements of the last 24h yet.")
	s.clusterSeries = []api.Point{
		pointAt(s, 25*time.Minute, api.Gauge{Offered: 96, Allocated: 96, Used: 20.004, Peak: 95}),
		pointAt(s, 20*time.Minute, api.Gauge{Offered: none, Allocated: none, Used: none, Peak: none}),
		pointAt(s, 10*time.Minute, api.Gauge{Offered: 96, Allocated: 8, Used: none, Peak: none}),
		pointAt(s, 5*time.Minute, api.Gauge{Offered: 96}),
	}
	page := get(t, handlerOf(s), "/?window=24h")
	wants(t, page, "Only the last 25 min 0 s are covered")
	lacks(t, page, "Utilization")
	data := chartData(t, page, "usage")
	want := `{"offered":[96,null,96,96],"allocated":[96,null,8,0],"used":[20,null,null,0],"peak":[95,null,null,0]}`
	if data["cores"] != want || data["memory_mib"] != want {
		t.Errorf("got cores %s and memory %s, want %s", data["cores"], data["memory_mib"], want)
	}
	if want := "[1796038500,1796038800,1796039400,1796039700,1796040000]"; data["seconds"] != want {
		t.Errorf("got the times %s, want %s", data["seconds"], want)
	}
	lacks(t, get(t, handlerOf(s), "/?window=15m"), "Only the last")
}

// usersFrom returns a period in which each user uN, for N from first to last, holds N cores.
func usersFrom(s *fakeSource, ago time.Duration, first, last int64) api.Point {
	p := pointAt(s, ago, api.Gauge{})
	for n := first; n <= last; n++ {
		p.Users = append(p.Users, api.Holding{Name: fmt.Sprintf("u%02d", n), Cores: n, MemoryMiB: 1})
		p.Cores.Allocated += float64(n)
	}
	p.Queues = []api.Holding{{Name: "etl", Cores: int64(p.Cores.Allocated)}}
	return p
}

func TestClusterChart_MergesSmallBands(t *testing.T) {
	t.Parallel()
	s := newFake()
	points := []api.Point{usersFrom(s, 3*time.Minute, 4, 10), usersFrom(s, 2*time.Minute, 4, 10), usersFrom(s, time.Minute, 20, 21)}
	points[0].Users = append(points[0].Users, api.Holding{Name: api.OtherHoldings, Cores: 6})
	got := ""
	for _, b := range bandsOf(points, func(p api.Point) []api.Holding { return p.Users }) {
		got += fmt.Sprint(b.Name, b.Cores, " ")
	}
	want := "u06[6 6 0] u07[7 7 0] u08[8 8 0] u09[9 9 0] u10[10 10 0] u20[0 0 20] u21[0 0 21] (others)[15 9 0] "
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
