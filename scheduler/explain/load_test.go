package explain

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const unlimited = model.TargetUnlimited

// appOf adds an application of a user in a queue.
func (s *state) appOf(queue, user string, executors, cores int, memoryMiB int64) *model.Job {
	a := s.app(fmt.Sprint("app", len(s.apps)), executors, cores, memoryMiB)
	a.Spec.Queue, a.Spec.User = queue, user
	return a
}

func TestQueues_Load(t *testing.T) {
	s := newState()
	s.settings.UserCores = 6
	s.settings.Queues = []model.Queue{{Name: "etl", Weight: 2, MaxCores: 7, Users: []string{"ann"}, Protected: true}}
	s.worker("w1", 8, 8192, 0)
	s.worker("w2", 8, 8192, 0).State = model.WorkerDraining
	a := s.appOf("etl", "ann", 3, 1, 2048)
	s.run(a, "w1", 1, model.ExecutorRunning)
	s.run(a, "w2", 1, model.ExecutorDecommissioning).Leaving = true
	a.Live[0], a.CoresLeaving = 1, 1
	s.sparkDriver("driver-1", "w1")
	s.sparkDriver("driver-2", "")
	ended := s.appOf("deleted", "cy", 1, 1, 1024)
	s.run(ended, "w1", 1, model.ExecutorKilling)
	ended.State = model.JobKilled

	driver := api.AmountView{Cores: 1, MemoryMiB: 512}
	ben := api.LoadView{Share: .125, FairShare: .25, Allocated: driver, Waiting: driver, RunningJobs: 1, WaitingJobs: 1}
	ben.Entitlement = api.AmountView{Cores: 2, MemoryMiB: 1024}
	ann := api.LoadView{
		Share: .25, FairShare: .75, RunningJobs: 1, Entitlement: api.AmountView{Cores: 3, MemoryMiB: 6144},
		Allocated: api.AmountView{Cores: 1, MemoryMiB: 2048}, Waiting: api.AmountView{Cores: 2, MemoryMiB: 4096},
	}
	want := api.QueuesView{
		Policy: model.PolicyFIFO, Total: api.AmountView{Cores: 8, MemoryMiB: 8192},
		Queues: []api.QueueView{
			{
				Name: "default", Weight: 1, AllowedUsers: []string{}, AllowedGroups: []string{}, Preemptible: true, Load: ben,
				Users: []api.UserView{{Name: "ben", MaxCores: 6, Load: ben}},
			},
			{
				Name: "etl", Weight: 2, MaxCores: 7, AllowedUsers: []string{"ann"}, AllowedGroups: []string{}, Load: ann,
				Users: []api.UserView{{Name: "ann", MaxCores: 6, Load: ann}},
			},
		},
		Demand: []api.DemandView{{Size: api.AmountView{Cores: 1, MemoryMiB: 2048}, Count: 2}, {Size: driver, Count: 1}},
	}
	if diff := cmp.Diff(want, Queues(s)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// With dynamic allocation, an idle Spark application has a target of 0.
func TestQueues_IdleApplicationDoesNotWait(t *testing.T) {
	s := newState()
	s.app("idle", 0, 1, 64)
	s.app("waiting", 1, 1, 64)
	if got := Queues(s).Queues[0].Load.WaitingJobs; got != 1 {
		t.Errorf("got %d waiting jobs, want 1", got)
	}
}

// JSON cannot encode the NaN that a division by an empty cluster would give.
func TestQueues_WithoutWorkers(t *testing.T) {
	s := newState()
	for range 2 {
		if text, err := json.Marshal(Queues(s)); err != nil || strings.Contains(string(text), "null") {
			t.Errorf("got %s, %v", text, err)
		}
		s.app("a", unlimited, 0, 1024)
	}
}

func TestQueues_FairShare(t *testing.T) {
	for name, tc := range map[string]struct {
		queues []model.Queue
		build  func(s *state)
		want   string // percent; the cluster has 100 cores, 1000 MiB and 2 GPUs
	}{
		"users split what a small one leaves": {nil, func(s *state) {
			s.appOf("", "ann", unlimited, 0, 1)
			s.appOf("", "ben", 500, 1, 1)
			s.appOf("", "cy", 10, 1, 1)
		}, "default 100: ann 45 ben 45 cy 10"},
		"priority, then weight": {[]model.Queue{{Name: "a", Weight: 3}, {Name: "top", Weight: 1, Priority: 1}}, func(s *state) {
			s.appOf("a", "ann", unlimited, 1, 1)
			s.appOf("", "ben", unlimited, 1, 1)
			s.appOf("top", "cy", 20, 1, 1)
		}, "a 60: ann 60; default 20: ben 20; top 20: cy 20"},
		"queue limit": {[]model.Queue{{Name: "a", Weight: 1, MaxCores: 20}}, func(s *state) {
			s.appOf("a", "ann", unlimited, 1, 1)
			s.appOf("a", "ben", unlimited, 1, 1)
			s.appOf("", "cy", unlimited, 1, 1)
		}, "a 20: ann 10 ben 10; default 80: cy 80"},
		"user limit in each queue": {[]model.Queue{{Name: "a", Weight: 1}}, func(s *state) {
			s.settings.UserMemoryMiB = 400
			s.appOf("a", "ann", unlimited, 1, 10)
			s.appOf("", "ann", unlimited, 1, 10)
		}, "a 40: ann 40; default 40: ann 40"},
		"each resource is divided by itself": {nil, func(s *state) {
			s.appOf("", "ann", 50, 2, 10)
			s.appOf("", "ben", 50, 1, 20)
		}, "default 100: ann 50 ben 50"},
		"all GPUs leave the cores": {[]model.Queue{{Name: "top", Weight: 1, Priority: 1}}, func(s *state) {
			s.appOf("top", "ann", 9, 1, 1).Profiles[0] = model.Profile{Cores: 1, MemoryMiB: 1, Resources: map[string]int{"gpu": 1}}
			s.appOf("", "ben", unlimited, 1, 1)
		}, "default 98: ben 98; top 100: ann 100"},
		"work that cannot start claims nothing": {nil, func(s *state) {
			s.appOf("", "ann", 1, 1, 2000)
			s.appOf("", "ben", 50, 1, 1).Quarantined = true
			s.appOf("", "cy", unlimited, 1, 1)
		}, "default 100: ann 0 ben 0 cy 100"},
	} {
		s := newState()
		s.settings.Queues = tc.queues
		s.worker("w1", 100, 1000, 2)
		tc.build(s)
		var got []string
		for _, q := range Queues(s).Queues {
			text := fmt.Sprintf("%s %.0f:", q.Name, 100*q.Load.FairShare)
			for _, u := range q.Users {
				text += fmt.Sprintf(" %s %.0f", u.Name, 100*u.Load.FairShare)
			}
			got = append(got, text)
		}
		if got := strings.Join(got, "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// demandCases start from a cluster with one worker.
var demandCases = map[string]struct {
	build   func(s *state)
	demand  string // count x cores, and the required labels
	waiting int    // cores; -1 means WantsAll
}{
	"by size and labels": {func(s *state) {
		s.app("a", 2, 2, 64)
		s.app("b", 1, 2, 64).Spec.Require = map[string]string{"zone": "a"}
		s.driver("driver-1", 2, 64)
	}, "3x2 1x2[zone:a]", 8},
	"unlimited":              {func(s *state) { s.app("a", unlimited, 2, 64) }, "1x2", -1},
	"unlimited gang":         {func(s *state) { s.app("a", unlimited, 2, 64).Spec.MinExecutors = 3 }, "3x2", -1},
	"unlimited and running":  {func(s *state) { s.run(s.app("a", unlimited, 2, 64), "w1", 2, model.ExecutorRunning) }, "", -1},
	"core limit":             {func(s *state) { s.app("a", unlimited, 2, 64).Spec.CoresMax = 7 }, "3x2", 6},
	"unset cores":            {func(s *state) { s.app("a", 3, 0, 64) }, "3x1", 3},
	"unset cores with limit": {func(s *state) { s.app("a", unlimited, 0, 64).Spec.CoresMax = 7 }, "1x1", 7},
	"backoff":                {func(s *state) { s.app("a", 1, 2, 64).BackoffUntil = s.tick + 1 }, "", 2},
	"driver in backoff":      {func(s *state) { s.driver("driver-1", 2, 64).BackoffUntil = s.tick + 1 }, "", 2},
	"quarantine":             {func(s *state) { s.app("a", 1, 2, 64).Quarantined = true }, "", 2},
	"hold":                   {func(s *state) { s.app("a", 3, 2, 64).Holds = []model.Hold{{Worker: "w1", Cores: 2}} }, "2x2", 6},
	"applications share the queue's limit": {func(s *state) {
		s.settings.Queues = []model.Queue{{Name: "default", Weight: 1, MaxCores: 8}}
		s.run(s.app("a", 3, 2, 64), "w1", 2, model.ExecutorRunning)
		s.app("b", 3, 2, 64)
	}, "3x2", 10},
	"user's memory": {func(s *state) {
		s.settings.UserMemoryMiB = 128
		s.app("a", 5, 2, 64)
	}, "2x2", 10},
	"gang above the user's limit": {func(s *state) {
		s.settings.UserCores = 4
		s.app("a", 3, 2, 64).Spec.MinExecutors = 3
	}, "", 6},
	"max_drivers": {func(s *state) {
		s.settings.MaxDrivers = 2
		s.sparkDriver("driver-1", "w1")
		s.sparkDriver("driver-2", "")
		s.sparkDriver("driver-3", "")
	}, "1x1", 2},
}

func TestQueues_Demand(t *testing.T) {
	for name, tc := range demandCases {
		s := newState()
		s.worker("w1", 2, 1024, 0)
		tc.build(s)
		v := Queues(s)
		var demand []string
		for _, d := range v.Demand {
			labels := strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(d.Require), "map"), "[]")
			demand = append(demand, fmt.Sprintf("%dx%d%s", d.Count, d.Size.Cores, labels))
		}
		waiting := v.Queues[0].Load.Waiting.Cores
		if v.Queues[0].Load.WantsAll {
			waiting--
		}
		if got := strings.Join(demand, " "); got != tc.demand || waiting != tc.waiting {
			t.Errorf("%s: got demand %q and %d waiting cores, want %q and %d", name, got, waiting, tc.demand, tc.waiting)
		}
	}
}

func TestRemovable(t *testing.T) {
	ranOn := func(s *state, worker model.WorkerID) *model.Job {
		a := s.app("a", 0, 1, 64)
		a.Spec.Kind, a.Finished = model.KindSpark, []*model.Executor{{Worker: worker}}
		return a
	}
	for name, tc := range map[string]struct {
		build func(s *state)
		kept  []string
	}{
		"idle":                    {func(*state) {}, nil},
		"unarchived logs":         {func(s *state) { s.workers[3].Archiving = true }, []string{"plain"}},
		"process":                 {func(s *state) { s.run(s.app("a", 1, 1, 64), "plain", 1, model.ExecutorKilling) }, []string{"plain"}},
		"other worker":            {func(s *state) { s.sparkDriver("driver-1", "second") }, []string{"shuffle"}},
		"application's hold":      {func(s *state) { s.app("a", 1, 1, 64).Holds = []model.Hold{{Worker: "plain"}} }, []string{"plain"}},
		"driver's hold":           {func(s *state) { s.driver("driver-1", 1, 64).Holds = []model.Hold{{Worker: "plain"}} }, []string{"plain"}},
		"shuffle output":          {func(s *state) { ranOn(s, "shuffle") }, []string{"shuffle"}},
		"output of a gone worker": {func(s *state) { ranOn(s, "left") }, []string{"shuffle"}},
		"no shuffle service":      {func(s *state) { ranOn(s, "plain") }, nil},
		"application ended":       {func(s *state) { ranOn(s, "shuffle").State = model.JobKilled }, nil},
		"not Spark":               {func(s *state) { ranOn(s, "shuffle").Spec.Kind = model.KindTasks }, nil},
		"evicted executors": {func(s *state) {
			ranOn(s, "plain").FinishedCount = map[model.Cause]int{model.CauseKill: 1}
		}, []string{"shuffle"}},
	} {
		s := newState()
		for _, id := range []string{"second", "shuffle", "left", "plain"} {
			s.worker(id, 2, 1024, 0).Offer.Hostname = "shuffle"
		}
		s.workers[1].Offer.Labels = map[string]string{model.SparkLabelShuffle: model.SparkLabelValue}
		s.workers[2].State, s.workers[3].Offer.Hostname = model.WorkerLeft, "plain"
		tc.build(s)
		want := map[string]bool{"plain": !slices.Contains(tc.kept, "plain"), "shuffle": !slices.Contains(tc.kept, "shuffle")}
		if diff := cmp.Diff(want, Removable(s, slices.Values(s.workers))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
