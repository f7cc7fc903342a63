package exporter

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/api"
)

func TestMetrics_QueuesAndDemand(t *testing.T) {
	s := newFake()
	load := api.LoadView{
		Share: .25, FairShare: .5, WantsAll: true,
		Allocated: api.AmountView{Cores: 4, MemoryMiB: 2, Resources: map[string]int{"gpu": 1}},
		Waiting:   api.AmountView{Cores: 6, Resources: map[string]int{"made-up": 1}},
	}
	size := api.AmountView{Cores: 2, MemoryMiB: 512, Resources: map[string]int{"gpu": 1}}
	s.snap.Queues = api.QueuesView{
		Total:  size,
		Queues: []api.QueueView{{Name: "etl", Load: load, Users: []api.UserView{{Name: "ann", Load: load}}}},
		Demand: []api.DemandView{
			{Size: size, Require: map[string]string{"b": "2", "a": "1"}, Count: 3},
			{Size: size, Require: map[string]string{"a": "1,b=2"}, Count: 1},
		},
	}
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	for _, tc := range []struct {
		name   string
		labels []string
		want   float64
	}{
		{"hearth_queue_share", []string{"etl"}, .25},
		{"hearth_queue_fair_share", []string{"etl"}, .5},
		{"hearth_queue_wants_all", []string{"etl"}, 1},
		{"hearth_queue_allocated", []string{"etl", "memory_bytes"}, 2 << 20},
		{"hearth_queue_waiting", []string{"etl", "cores"}, 6},
		{"hearth_user_allocated", []string{"etl", "gpu", "ann"}, 1},
		{"hearth_user_share", []string{"etl", ""}, 0},
		{"hearth_unmet_demand", []string{"2", "512", "a=1,b=2", "gpu=1"}, 4},
		{"hearth_unmet_demand", []string{"", "", "", ""}, 0},
		{"hearth_host_removable", []string{"alpha"}, 0},
		{"hearth_host_removable", []string{"beta"}, 1},
	} {
		if got := value(t, families, tc.name, tc.labels...); got != tc.want {
			t.Errorf("%s%v: got %v, want %v", tc.name, tc.labels, got, tc.want)
		}
	}
	if got := len(families["hearth_queue_waiting"].GetMetric()); got != 3 {
		t.Errorf("hearth_queue_waiting has %d series, want cores, memory_bytes and gpu", got)
	}
}

func TestMetrics_SubmittersCannotAddUnboundedSeries(t *testing.T) {
	s := newFake()
	q, demand := api.QueueView{Name: "default"}, []api.DemandView{}
	for i := range maxLabelValues + 50 {
		load := api.LoadView{Share: float64(i) / 1e6, Allocated: api.AmountView{Cores: 1}}
		q.Users = append(q.Users, api.UserView{Name: fmt.Sprint("user", i), Load: load})
		demand = append(demand, api.DemandView{Size: api.AmountView{Cores: i + 1}, Count: 2})
	}
	q.Users = append(q.Users, api.UserView{Load: api.LoadView{Share: .5, Allocated: api.AmountView{Cores: 7}}}) // unnamed
	s.snap.Queues = api.QueuesView{Queues: []api.QueueView{q}, Demand: demand}
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	for _, name := range []string{"hearth_user_share", "hearth_unmet_demand"} {
		if got := len(families[name].GetMetric()); got != maxLabelValues+1 {
			t.Errorf("%s has %d series, want %d", name, got, maxLabelValues+1)
		}
	}
	value(t, families, "hearth_user_share", "default", fmt.Sprint("user", maxLabelValues+49))
	if got := value(t, families, "hearth_user_allocated", "default", "cores", ""); got != 57 {
		t.Errorf("the other users have %v cores, want 57", got)
	}
	if got := value(t, families, "hearth_unmet_demand", "", "", "", ""); got != 100 {
		t.Errorf("the other sizes count %v, want 100", got)
	}
}
