package attention

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// rig is a healthy cluster with two workers and one running job.
type rig struct {
	api.ClusterView
	schedules []api.ScheduleView
	why       api.Why
	detail    api.JobView
	lookups   int
}

func newRig() *rig {
	return &rig{ClusterView: api.ClusterView{
		Staleness: api.Staleness{Leader: "m"},
		Masters:   []api.MasterView{{ID: "m", Voter: true, Alive: true, Healthy: true}},
		Workers: []api.WorkerView{
			{ID: "w", State: model.WorkerAlive, GRPCAddr: "h1:7073"},
			{ID: "other", State: model.WorkerAlive, GRPCAddr: "h2:7073"},
		},
		Jobs: []api.JobView{{ID: "j", State: model.JobRunning, Live: 1, Target: 1}},
	}}
}

// lines formats the result of List.
func (r *rig) lines() (out []string) {
	details := Details{
		Why: func(model.JobID) api.Why { r.lookups++; return r.why },
		Job: func(model.JobID) api.JobView { r.lookups++; return r.detail },
	}
	for _, item := range List(&r.ClusterView, r.schedules, time.Unix(1e9, 0), details) {
		out = append(out, fmt.Sprintf("%s %s: %s [%s]", item.Kind, item.Subject, item.Text, item.Reason))
	}
	return out
}

func TestList_EachKind(t *testing.T) {
	t.Parallel()
	failed := func(at, reason string) api.ExecutorView {
		return api.ExecutorView{Cause: model.CauseApp, EndedAt: at, Reason: reason}
	}
	for name, tc := range map[string]struct {
		change func(r *rig, w *api.WorkerView, job *api.JobView)
		want   string // a part of the only line; empty for none
	}{
		"healthy":        {func(*rig, *api.WorkerView, *api.JobView) {}, ""},
		"no leader":      {func(r *rig, _ *api.WorkerView, _ *api.JobView) { r.Staleness.Leader = "" }, "NO_LEADER : 1 of 1 voters"},
		"no worker":      {func(r *rig, _ *api.WorkerView, j *api.JobView) { r.Workers, j.Live, r.why.Never = nil, 0, true }, "no worker is registered"},
		"lagging master": {func(r *rig, _ *api.WorkerView, _ *api.JobView) { r.Masters[0].Healthy = false }, "MASTER_UNHEALTHY m: it lags"},
		"two masters": {func(r *rig, _ *api.WorkerView, _ *api.JobView) {
			r.Masters = append(r.Masters, r.Masters[0])
		}, "TWO_MASTERS : the failure of either master costs the quorum"},
		"all drained": {func(r *rig, w *api.WorkerView, _ *api.JobView) {
			w.State, r.Workers[1].State = model.WorkerDrained, model.WorkerLeft
		}, "1 DRAINED, 1 LEFT); return one to service"},
		"unreachable":  {func(_ *rig, w *api.WorkerView, _ *api.JobView) { w.State = model.WorkerUnreachable }, "WORKER_UNREACHABLE w"},
		"dead":         {func(_ *rig, w *api.WorkerView, _ *api.JobView) { w.State = model.WorkerDead }, "WORKER_DEAD w"},
		"dead by plan": {func(_ *rig, w *api.WorkerView, _ *api.JobView) { w.State, w.Drain = model.WorkerDead, &api.DrainView{} }, ""},
		"dead, on a rebuilt host": {func(r *rig, w *api.WorkerView, _ *api.JobView) {
			w.State, w.GRPCAddr = model.WorkerDead, r.Workers[1].GRPCAddr
		}, ""},
		"overdue drain": {func(_ *rig, w *api.WorkerView, _ *api.JobView) {
			w.State, w.Drain = model.WorkerDraining, &api.DrainView{}
		}, "DRAIN_OVERDUE w"},
		"drain without deadline": {func(_ *rig, w *api.WorkerView, _ *api.JobView) {
			w.State, w.Drain = model.WorkerDraining, &api.DrainView{DeadlineLeft: -1}
		}, ""},
		"full disk": {func(_ *rig, w *api.WorkerView, _ *api.JobView) {
			w.HostUsed.DiskMiB, w.DiskTotalMiB = new(int64(90)), 100
		}, "is 90% full"},
		"roomy disk": {func(_ *rig, w *api.WorkerView, _ *api.JobView) {
			w.HostUsed.DiskMiB, w.DiskTotalMiB = new(int64(89)), 100
		}, ""},
		"cannot measure": {func(_ *rig, w *api.WorkerView, _ *api.JobView) { w.Used.Note = "no procfs" }, "NOT_MEASURED w: cannot measure: no procfs"},
		"no sample yet":  {func(_ *rig, w *api.WorkerView, _ *api.JobView) { w.Used.Note = api.NoteNotYet }, ""},
		"just elected":   {func(_ *rig, w *api.WorkerView, _ *api.JobView) { w.Used.Note = NoteNoLeader }, ""},
		"master without samples": {func(r *rig, w *api.WorkerView, _ *api.JobView) {
			r.Staleness.Master, w.Used.Note, r.Workers[1].Used.Note = "m", NoteCutOff, NoteCutOff
		}, "MASTER_UNHEALTHY m: it cannot get samples"},
		"no leader to lag behind": {func(r *rig, _ *api.WorkerView, _ *api.JobView) { r.Staleness.Leader, r.Masters[0].Healthy = "", false }, "NO_LEADER"},
		"never fits": {func(r *rig, _ *api.WorkerView, j *api.JobView) {
			j.Live, r.why = 0, api.Why{Never: true, Text: "too big"}
		}, "[too big]"},
		"long wait":  {func(r *rig, _ *api.WorkerView, j *api.JobView) { j.Live, r.why.AgeMs = 0, longWait.Milliseconds() }, "JOB_WAITING j"},
		"short wait": {func(r *rig, _ *api.WorkerView, j *api.JobView) { j.Live, r.why.AgeMs = 0, 1000 }, ""},
		"idle job":   {func(r *rig, _ *api.WorkerView, j *api.JobView) { j.Live, j.Target, r.why.Never = 0, 0, true }, ""},
		"driver in backoff": {func(r *rig, _ *api.WorkerView, j *api.JobView) {
			j.Crashing, j.State, j.Failures, j.BackoffLeftMs = true, model.JobWaiting, 6, 11_200
			r.why.Never, r.detail.Attempts = true, []api.ExecutorView{failed("1", "old"), failed("2", "exit 3"), {}}
		}, "JOB_CRASHING j: it keeps crashing: 6 failures, next restart in 12s [exit 3]"},
		"service in backoff": {func(r *rig, _ *api.WorkerView, j *api.JobView) {
			j.Crashing, r.why.Reasons = true, []api.WhyReason{{Code: api.WhyBackoff, LeftMs: 2000}}
			r.detail.Executors = []api.ExecutorView{failed("3", "exit 4"), failed("1", "old"), failed("2", "old")}
		}, "3 failures, next restart in 2s [exit 4]"},
		"between crashes": {func(_ *rig, _ *api.WorkerView, j *api.JobView) { j.Crashing = true }, "running again now"},
	} {
		r := newRig()
		tc.change(r, &r.Workers[0], &r.Jobs[0])
		got := r.lines()
		if len(got) != min(1, len(tc.want)) || !strings.Contains(strings.Join(got, ""), tc.want) {
			t.Errorf("%s: got %q, want only %q", name, got, tc.want)
		}
	}
}

func TestList_IsBounded(t *testing.T) {
	t.Parallel()
	r := newRig()
	r.why.Never = true
	for range 1000 {
		r.Workers = append(r.Workers, api.WorkerView{State: model.WorkerDead})
		r.Jobs = append(r.Jobs, api.JobView{Crashing: true}, api.JobView{State: model.JobWaiting})
		r.Alarms = append(r.Alarms, api.AlarmView{Kind: api.AlarmNameUnresolved})
	}
	r.Alarms = append(r.Alarms, api.AlarmView{Kind: api.AlarmDiskFull})
	got := r.lines()
	all := strings.Join(got, "\n")
	if len(got) != 4*(MaxPerKind+1)+1 || strings.Count(all, "and 995 more") != 3 || !strings.Contains(all, "DISK_FULL") {
		t.Errorf("got:\n%s\nwant five items and a count for each of four kinds, and the last alarm", all)
	}
	if want := maxExplained + 2*MaxPerKind; r.lookups > want {
		t.Errorf("got %d lookups, want at most %d", r.lookups, want)
	}
}

func TestLacks_NamesOnlyWhatIsMissing(t *testing.T) {
	t.Parallel()
	w := &api.WorkerView{State: model.WorkerAlive, Labels: map[string]string{"zone": "east", model.SparkLabelAny: "true"}}
	if got, want := len(Lacks(w)), len(model.Capabilities()); got != want {
		t.Errorf("without capabilities: got %d lacks, want one for each of %d", got, want)
	}
	for name := range model.Capabilities() {
		w.Labels[name] = model.CapabilityValue
	}
	if got := Lacks(w); got != nil {
		t.Errorf("with everything: got %v, want none", got)
	}
	if diff := cmp.Diff([]string{"zone=east"}, OwnLabels(w)); diff != "" {
		t.Errorf("own labels (-want +got):\n%s", diff)
	}
}

func TestWithoutUV_NamesTheLiveSparkWorkersThatLackIt(t *testing.T) {
	spark, both := map[string]string{model.SparkLabelAny: "4.1"}, map[string]string{model.SparkLabelAny: "4.1", model.CapabilityPython: "true"}
	workers := []api.WorkerView{
		{Name: "complete", State: model.WorkerAlive, Labels: both},
		{Name: "batch", State: model.WorkerAlive},
		{Name: "dead", State: model.WorkerDead, Labels: spark},
	}
	if got := WithoutUV(workers); got != "" {
		t.Errorf("got %q, want no note", got)
	}
	workers = append(workers, api.WorkerView{Name: "bare", State: model.WorkerAlive, Labels: spark})
	if got := WithoutUV(workers); !strings.Contains(got, "cannot run on bare: install uv") {
		t.Errorf("got %q, want the worker and the fix", got)
	}
}

func TestShortlist_KeepsWhatListDescribes(t *testing.T) {
	r := newRig()
	r.Jobs = make([]api.JobView, MaxStatusJobs)
	for i := range 40 {
		id := model.JobID(fmt.Sprint("job-", i))
		r.Jobs = append(r.Jobs, api.JobView{ID: id, Crashing: i%2 == 0, State: model.JobWaiting})
	}
	details := Details{
		Why: func(model.JobID) api.Why { return api.Why{Never: true} },
		Job: func(model.JobID) api.JobView { return api.JobView{} },
	}
	now := time.Now()
	want := List(&r.ClusterView, nil, now, details)
	var shortlist Shortlist
	r.Jobs = slices.DeleteFunc(r.Jobs, func(job api.JobView) bool { return !shortlist.Add(&job) })
	r.CrashingJobs = shortlist.Crashing
	if diff := cmp.Diff(want, List(&r.ClusterView, nil, now, details)); diff != "" || len(r.Jobs) != MaxStatusJobs+MaxPerKind+maxExplained {
		t.Errorf("with %d jobs (-all +shortlisted):\n%s", len(r.Jobs), diff)
	}
}

func TestShortlist_KeepsALaterJobWithAStalledStream(t *testing.T) {
	var s Shortlist
	idle := api.JobView{State: model.JobRunning, Streams: []model.Stream{{State: model.StreamIdle}}}
	for range MaxStatusJobs {
		s.Add(&idle)
	}
	stalled := api.JobView{State: model.JobRunning, Streams: []model.Stream{{State: model.StreamStalled}}}
	if s.Add(&idle) || !s.Add(&stalled) {
		t.Error("beyond the oldest jobs, want only the one with a stalled stream")
	}
	if items := StalledStreams([]api.JobView{idle.Row(), stalled.Row()}); len(items) != 1 {
		t.Errorf("got %+v, want one item", items)
	}
}
