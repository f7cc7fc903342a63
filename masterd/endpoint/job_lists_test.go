package endpoint

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/teststate"
)

// list reads all pages of a list.
func (r listRig) list(req api.JobsRequest) (rows []api.JobView) {
	r.t.Helper()
	for more := true; more; more = req.PageToken != "" {
		page, err := r.views.jobs(r.View(), r.who, req)
		if err != nil || page.Jobs == nil {
			r.t.Fatalf("got the jobs %v and the error %v", page.Jobs, err)
		}
		rows, req.PageToken = append(rows, page.Jobs...), page.NextPageToken
	}
	return rows
}

func (r listRig) ids(req api.JobsRequest) (ids []model.JobID) {
	r.t.Helper()
	for _, row := range r.list(req) {
		ids = append(ids, row.ID)
	}
	return ids
}

// evict terminates jobs named filler until an application has no full record any more.
func (r listRig) evict(id model.JobID) {
	r.t.Helper()
	for range model.MaxEndedApps {
		r.kill(r.register(batchJob("filler", 1, 64)))
	}
	if _, full := r.View().Job(id); full {
		r.t.Fatalf("%s still has its full record", id)
	}
}

func TestJobs_Filters(t *testing.T) {
	r := newListRig(t)
	sparkApp := r.FinishedSparkApp() // its name is "job", and that of its driver is "driver"
	app, _ := r.View().Job(sparkApp)
	failed := app.Spec.Driver
	killed := r.register(batchJob("nightly-etl", 1, 64))
	r.kill(killed)
	killedAt := usageEpoch + r.View().Tick()
	running := r.start(batchJob("etl", 1, 64)).Job
	spec := batchJob("report", 64, 64)
	r.Sender, spec.User = "bob", "bob"
	waiting := r.register(spec)

	for req, want := range map[api.JobsRequest][]model.JobID{
		{}:                                   {running, waiting},
		{All: true}:                          {running, waiting, killed, failed},
		{State: model.JobWaiting, All: true}: {waiting},
		{State: model.JobRunning}:            {running},
		{State: model.JobFailed}:             {failed},
		{SinceMs: killedAt}:                  {running, waiting, killed},
		{SinceMs: killedAt + 1}:              {running, waiting},
		{All: true, User: "bob"}:             {waiting},
		{All: true, Name: "etl"}:             {running, killed},
		{All: true, Name: "ETL"}:             {running, killed},
		{All: true, Name: string(killed)}:    {killed},
		{All: true, Name: string(sparkApp)}:  {failed},
		{All: true, Name: "#" + string(waiting[len(waiting)-2:])}: {waiting},
		{All: true, Name: "app-"}:                                 nil,
		{State: api.StateCrashing}:                                nil,
		{All: true, Name: "job"}:                                  {failed},
		{All: true, Queue: "none"}:                                nil,
		{Queue: model.QueueDefault, Name: "t"}:                    {running, waiting},
	} {
		counted := 0
		for tenant, n := range r.views.countJobs(r.View(), req) {
			if passes(req.User, tenant.User) && passes(req.Queue, tenant.Queue) {
				counted += n
			}
		}
		if counted != len(want) {
			t.Errorf("%+v: counted %d jobs, want %d", req, counted, len(want))
		}
		for _, req.PageSize = range []int{0, 1} {
			if diff := cmp.Diff(want, r.ids(req)); diff != "" {
				t.Errorf("%+v (-want +got):\n%s", req, diff)
			}
		}
	}
	_, err := r.views.jobs(r.View(), r.who, api.JobsRequest{State: "DONE"})
	if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), "FINISHED") {
		t.Errorf("got %v, want an error that lists the states", err)
	}
}

func TestJobs_TerminatedRowsOutliveTheirFullRecords(t *testing.T) {
	r := newListRig(t)
	ref := r.start(batchJob("etl", 2, 64))
	r.exit(ref, 0)
	check := func(evicted bool) {
		t.Helper()
		rows := r.list(api.JobsRequest{All: true, Name: "etl"})
		if len(rows) != 1 || rows[0].Evicted != evicted || rows[0].ElapsedMs != 60_000 || rows[0].CoreMs != 120_000 {
			t.Errorf("got %+v, want one row with 2 cores for a minute and evicted = %t", rows, evicted)
		}
	}
	check(false)
	r.evict(ref.Job)
	check(true)
}

func TestJobs_FullRecordsOutliveASmallHistory(t *testing.T) {
	r := newListRig(t)
	set := &replogv1.SetSettings{Settings: []*replogv1.Setting{{Name: model.SettingHistoryMaxRecords, Value: "2"}}}
	r.Commit(&replogv1.Command{Kind: &replogv1.Command_SetSettings{SetSettings: set}})
	measured := r.start(batchJob("etl", 2, 64))
	r.exit(measured, 0)
	stopping := r.start(batchJob("etl", 1, 64)).Job
	want := append([]model.JobID{measured.Job, stopping}, r.submitMixed(5)...)
	for _, id := range want[1:] {
		r.kill(id)
	}
	slices.Reverse(want)
	for size := range len(want) {
		if diff := cmp.Diff(want, r.ids(api.JobsRequest{All: true, Page: api.Page{PageSize: size}})); diff != "" {
			t.Errorf("pages of %d (-want +got):\n%s", size, diff)
		}
	}
	rows := r.list(api.JobsRequest{All: true, Name: "etl"})
	if r.View().CountHistory() != 2 || rows[0].Stopping != 1 || rows[1].CoreMs != 120_000 {
		t.Errorf("got %+v, want a job that is stopping and one with its core time", rows)
	}
	if diff := cmp.Diff([]model.JobID{stopping}, r.ids(api.JobsRequest{All: true, Stopping: true})); diff != "" {
		t.Errorf("stopping jobs (-want +got):\n%s", diff)
	}
}

func TestJobs_ClusterModeRowSumsItsApplications(t *testing.T) {
	r := newListRig(t)
	driver := r.Place(r.Submit(teststate.DriverSpec()))
	r.exit(r.start(model.JobSpec{
		Name: "inner", User: teststate.Owner, Kind: model.KindTasks, DriverAddr: "driver:1", Executors: 1,
		Profile: model.Profile{Cores: 2, MemoryMiB: 64}, Driver: driver.Job, Attempt: 1,
	}), 0)
	r.Fail(driver)
	rows := r.list(api.JobsRequest{All: true})
	if len(rows) != 1 || rows[0].Driver.CoreMs == 0 || rows[0].CoreMs != rows[0].Driver.CoreMs+120_000 {
		t.Errorf("got %+v, want one job with the core time of its driver and of 2 cores for a minute", rows)
	}
}

func TestJobs_WaitingJobsKeepTheirPositions(t *testing.T) {
	r := newListRig(t)
	r.submitMixed(7)
	want := r.views.explainer(r.View(), r.who, true).WaitingIDs()
	got := make([]model.JobID, len(want))
	for _, row := range r.list(api.JobsRequest{State: model.JobWaiting, Page: api.Page{PageSize: 3}}) {
		got[row.Wait.Position-1] = row.ID
	}
	if len(want) != 7 || !cmp.Equal(got, want) {
		t.Errorf("got %v, want the 7 jobs %v", got, want)
	}
}

func TestJobs_PauseBeforeARetryIsAWait(t *testing.T) {
	const tenMinutes = 600_000
	r := newListRig(t)
	batch, driver := batchJob("etl", 1, 64), teststate.DriverSpec()
	batch.Retries, batch.RetryDelayMs = 1, tenMinutes
	driver.Supervise, driver.RetryDelayMs = true, tenMinutes
	r.start(batchJob("healthy", 1, 64))
	r.Fail(r.start(batch))
	r.Fail(r.Place(r.Submit(driver)))

	for who, seesFailure := range map[api.Reader]bool{r.who: true, {Principal: "bob", Role: model.RoleViewer}: false} {
		r.who = who
		rows := r.list(api.JobsRequest{State: model.JobWaiting})
		if len(rows) != 2 {
			t.Fatalf("got %+v, want the two jobs that have failed", rows)
		}
		for _, row := range rows {
			wait := row.Wait
			if wait == nil || wait.Code != api.WhyBackoff || !strings.HasPrefix(wait.Summary, "retrying in ") || wait.Position == 0 {
				t.Fatalf("%s: got %+v, want a wait for a retry", row.ID, wait)
			}
			if strings.Contains(wait.Text, "exit code 1") != seesFailure {
				t.Errorf("%+v gets %q; want the failure in it: %t", who, wait.Text, seesFailure)
			}
			one, err := r.views.describeJob(r.View(), who, string(row.ID))
			if err != nil || one.Wait == nil || one.Wait.Summary != wait.Summary {
				t.Errorf("the view of %s has %+v and the error %v, want %+v", row.ID, one.Wait, err, wait)
			}
		}
	}
}

// Spark asks for one executor of 4 cores and has two of 1 core. "2 of 1" would hide that it lacks half of its cores.
func TestJobs_ElasticTargetMakesUpForSmallExecutors(t *testing.T) {
	r, size := newListRig(t), model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 4096}
	a := &model.Job{
		ID: "app-1", State: model.JobRunning, Spec: model.JobSpec{Kind: model.KindSpark, Profile: size},
		Profiles: map[int]model.Profile{0: size}, Targets: map[int]int{0: 1}, Live: map[int]int{0: 2}, LiveCores: 2,
	}
	if got := r.views.appView(r.View(), a, r.who); got.Target != 3 || !got.ElasticExecutors {
		t.Errorf("got the target %d and elastic %t, want 3 and true", got.Target, got.ElasticExecutors)
	}
}

func TestCauseOf_KillWithoutItsReason(t *testing.T) {
	evicted := &model.Executor{State: model.ExecutorKilled, Cause: model.CauseKill}
	for _, tc := range []struct {
		kind  model.Kind
		state model.JobState
		want  model.Cause
	}{
		{model.KindSpark, model.JobFailed, api.CauseReleased},
		{model.KindSpark, model.JobKilled, model.CauseKill},
		{model.KindBatch, model.JobFailed, model.CauseKill},
	} {
		if got := causeOf(&model.Job{Spec: model.JobSpec{Kind: tc.kind}, State: tc.state}, evicted); got != tc.want {
			t.Errorf("%s job that is %s: got %s, want %s", tc.kind, tc.state, got, tc.want)
		}
	}
}
