package web

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
)

func TestQueuesPage_SharesAndDemand(t *testing.T) {
	t.Parallel()
	s := newFake()
	wants(t, get(t, handlerOf(s), "/queues"), "use not measured, 24 of 32 allocated")
	s.snap.Queues.Queues[1].Load.Used = api.UsedView{Cores: new(2.5), MemoryMiB: new(int64(1024))}
	wants(t, get(t, handlerOf(s), "/queues"), "<b>2.50</b>", "<b>1 GiB</b>",
		"of 32\u00a0cores, 64\u00a0GiB", "weight 3, priority 10, never preempted, only for ada, bob", ">75%<", ">50%<", ">1%<",
		">24 of 32 allocated<", ">6 GiB of 64 GiB allocated<",
		">1\u00a0core, gpu\u00a0×\u00a02<small>and whatever is free", "2 running, 1 waiting", ">28\u00a0cores<",
		">8\u00a0GiB<small>in all queues", ">4\u00a0cores, 16\u00a0GiB<", "zone=west")
	s.snap.Queues.Queues[0].Users = append(make([]api.UserView, PageRows+1), api.UserView{Name: "hog", Load: api.LoadView{Share: 1}})
	wants(t, get(t, handlerOf(s), "/queues"), ">hog<", "and 2 more users")
}

func TestQueuesPage_ChartHasEarlierSamples(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.clusterSeries = []api.Point{usersFrom(s, 90*time.Second, 1, 1), usersFrom(s, 5*time.Second, 2, 2)}
	h := handlerOf(s)
	wants(t, get(t, h, "/queues"), `band0">etl<`, "Only the last 1 min 30 s are covered", "used by all (mean)")
	wants(t, get(t, h, "/queues?by=user"), `band0">u01<`, `band1">u02<`, `href="/queues?by=user&amp;window=2h"`)
	s.snap.Queues.Queues = s.snap.Queues.Queues[:1] // a single queue would be a single band
	wants(t, get(t, handlerOf(s), "/queues"), `band0">u01<`)
}
