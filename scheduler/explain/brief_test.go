package explain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestRemedy_OfEachKindOfWait(t *testing.T) {
	const wait = "wait for running jobs to end, or "
	want := map[string]string{
		"cluster full":                       wait + "stop app-1.py with `hearth kill app-1`",
		"holder is protected":                wait + "ask an operator for more workers",
		"gang does not fit now":              wait + "stop b.py with `hearth kill b`",
		"no headroom":                        wait + "stop driver-1.py with `hearth kill driver-1`",
		"user cap":                           wait + "ask an operator to run `hearth settings set user.ann.max_cores=5`",
		"user memory":                        wait + "ask an operator to run `hearth settings set user.ann.max_memory=5g`",
		"driver at its queue's memory limit": wait + "ask an operator to run `hearth queue set default --max-memory 1g`",
		"blocked by own executors":           "no other job is in its way, so if it needs more, ask an operator for more workers",
		"preemption will start":              "there is nothing to do, because Hearth makes room by itself",
		"gang never fits":                    "",
		"fragmented and queued": "wait for running jobs to end (1 waiting job is ahead of this one), " +
			"or submit it again with `--cores 1`, which fits now",
	}
	got := make(map[string]string)
	for _, tc := range cases {
		if _, ok := want[tc.name]; ok {
			s := newState()
			id, opt := tc.build(s)
			got[tc.name] = explain(t, s, id, opt).Remedy
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestExplain_NamesTheScarceResource(t *testing.T) {
	for want, size := range map[string]model.Profile{
		"the job needs 4 GiB per executor, but at most 3 GiB are free on any worker; ann holds 5 GiB (b.py); " +
			"wait for running jobs to end, or submit it again with `--memory 3g`, which fits now": {Cores: 1, MemoryMiB: 4096},
		"the job needs 1 gpu per executor, but none is free; ann holds 1 gpu (b.py); " +
			"wait for running jobs to end, or stop b.py with `hearth kill b`": {Cores: 8, MemoryMiB: 512, Resources: map[string]int{"gpu": 1}},
	} {
		s := newState()
		s.worker("w1", 8, 8192, 1)
		s.run(s.app("b", 1, 1, 5120), "w1", 1, model.ExecutorRunning).Resources = model.Resources{"gpu": {"0"}}
		s.app("a", 1, 1, 512).Profiles[0] = size
		if got := explain(t, s, "a", Options{}).Text; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestExplain_SumsUpManyHolders(t *testing.T) {
	s := newState()
	s.worker("w1", 30, 8192, 0)
	for i := range 30 {
		s.run(s.appOf("", fmt.Sprint("u", i/3), 1, 1, 64), "w1", 1, model.ExecutorRunning)
	}
	s.apps[0].Spec.Name = "\x1b[2J run `rm -r`" + strings.Repeat("x", 200)
	s.app("a", 1, 1, 64)
	want := `the job needs 1 core per executor, but none is free; u0 holds 3 cores ("\x1b[2J run 'rm -r'xxxxxxxxxxxxx..." and 2 more jobs), ` +
		"u3 3 (app10.py and 2 more jobs), u4 3 (app12.py and 2 more jobs) and 7 other users 21"
	if got := explain(t, s, "a", Options{}).Reasons[0].Text; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// elasticApp adds a Spark application whose executors have up to 4 cores and 8 GiB.
func (s *state) elasticApp(id string, executors int) *model.Job {
	a := s.app(id, executors, 4, 8192)
	a.Spec.Kind, a.Spec.Profile.MinCores = model.KindSpark, 1
	a.Profiles[0] = a.Spec.Profile
	return a
}

func TestExplain_ElasticExecutorFitsASmallWorker(t *testing.T) {
	s := newState()
	s.worker("w1", 2, 4096, 0)
	s.elasticApp("a", 1)
	if got := explain(t, s, "a", Options{}); got.Reasons[0].Code != api.WhyNext {
		t.Errorf("got %q, want that it is about to start", got.Text)
	}
}

func TestQueues_ElasticDemandIsTheMissingCores(t *testing.T) {
	s := newState()
	s.worker("w1", 3, 8192, 0)
	s.run(s.elasticApp("a", 2), "w1", 3, model.ExecutorRunning)
	got := Queues(s)
	if diff := cmp.Diff(api.AmountView{Cores: 5, MemoryMiB: 10240}, got.Queues[0].Load.Waiting); diff != "" {
		t.Errorf("waiting (-want +got):\n%s", diff)
	}
	want := []api.DemandView{{Size: api.AmountView{Cores: 1, MemoryMiB: 2048}, Count: 1}, {Size: api.AmountView{Cores: 4, MemoryMiB: 8192}, Count: 1}}
	if diff := cmp.Diff(want, got.Demand); diff != "" {
		t.Errorf("demand (-want +got):\n%s", diff)
	}
}

func TestWaiting_OrderOfAUsersSparkJobs(t *testing.T) {
	s := newState()
	s.settings.Policy = model.PolicyFair
	s.worker("w1", 4, 8192, 0)
	s.run(s.elasticApp("old", 2), "w1", 4, model.ExecutorRunning)
	s.elasticApp("new", 2)
	s.sparkDriver("driver-1", "")
	s.sparkDriver("driver-2", "")
	s.drivers[1].Connect = true
	if diff := cmp.Diff([]model.JobID{"driver-2", "driver-1", "new", "old"}, New(s, Options{}).WaitingIDs()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRemedy_AdvisesOnlyAKillThatLetsTheJobStart(t *testing.T) {
	for name, tc := range map[string]struct {
		ownCores int // of the 6, of which bob holds the rest
		change   func(*state)
		want     bool
	}{
		"frees enough":     {2, func(*state) {}, true},
		"frees too little": {1, func(*state) {}, false},
		"memory stays short": {2, func(s *state) {
			s.apps[2].Profiles[0] = model.Profile{Cores: 2, MemoryMiB: 8000}
		}, false},
		"half of a gang": {2, func(s *state) {
			s.apps[2].Spec.MinExecutors, s.apps[2].Targets[0] = 2, 2
		}, false},
		"a driver goes first":  {2, func(s *state) { s.driver("driver-1", 2, 512) }, false},
		"another job is ahead": {2, func(s *state) { s.app("later", 1, 2, 512) }, false},
	} {
		s := newState()
		s.worker("w1", 6, 8192, 0)
		s.run(s.appOf("b", "bob", 1, 6-tc.ownCores, 512), "w1", 6-tc.ownCores, model.ExecutorRunning)
		s.run(s.app("own", 1, tc.ownCores, 512), "w1", tc.ownCores, model.ExecutorRunning)
		s.app("a", 1, 2, 512)
		tc.change(s)
		remedy := explain(t, s, string(s.apps[len(s.apps)-1].ID), Options{}).Remedy
		if got := strings.Contains(remedy, "hearth kill own"); got != tc.want || remedy == "" {
			t.Errorf("%s: got the remedy %q, want a kill: %t", name, remedy, tc.want)
		}
	}
}
