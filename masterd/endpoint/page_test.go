package endpoint

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/teststate"
)

// soleLeader is the Node of a cluster with one master.
type soleLeader struct{ stoppedNode }

func (soleLeader) Leader() (model.MasterID, string) { return "m", "" }
func (soleLeader) Term() uint64                     { return 1 }

type unblocked struct{ Leader }

func (unblocked) BlockedWorkers() func(model.WorkerID) bool { return nil }

// listRig reads the lists of a state as an operator.
type listRig struct {
	*usageRig
	views *Views
	who   api.Reader
}

func newListRig(t testing.TB) listRig {
	r := newUsageRig(t)
	views := &Views{ID: "m", Node: soleLeader{}, Leader: unblocked{}, View: r.View, GRPCAddr: func(model.MasterID) string { return "" }}
	views.Wall = time.Now
	return listRig{r, views, api.Reader{Role: model.RoleOperator}}
}

func (r listRig) register(spec model.JobSpec) model.JobID {
	register := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: command.NewSecret()}
	return r.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: register}}).Job
}

func (r listRig) kill(id model.JobID) {
	r.Commit(&replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(id)}}})
}

// submitMixed submits n jobs that wait, of which two in five are drivers.
func (r listRig) submitMixed(n int) (ids []model.JobID) {
	for i := range n {
		if i%5 < 2 {
			ids = append(ids, r.Submit(teststate.DriverSpec()))
		} else {
			ids = append(ids, r.register(batchJob("job", 1, 64)))
		}
	}
	return ids
}

// jobPage returns the IDs on one page of all jobs.
func (r listRig) jobPage(page api.Page) (ids []model.JobID, next string) {
	r.t.Helper()
	got, err := r.views.jobs(r.View(), r.who, api.JobsRequest{All: true, Page: page})
	if err != nil {
		r.t.Fatal(err)
	}
	for _, job := range got.Jobs {
		ids = append(ids, job.ID)
	}
	return ids, got.NextPageToken
}

// longNames returns the most labels or resources that a spec may have, with the longest names.
func longNames[V any](salt int, value V) map[string]V {
	names := map[string]V{}
	for i := range model.MaxLabels {
		names[fmt.Sprintf("n%04d%02d", salt, i)+strings.Repeat("x", model.MaxNameBytes-7)] = value
	}
	return names
}

func jsonBytes(t *testing.T, v any) int {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return len(data)
}

func TestPages_JoinToTheWholeListAtEverySize(t *testing.T) {
	r := newListRig(t)
	ids := r.submitMixed(13)
	for _, id := range ids[9:] {
		r.kill(id)
	}
	slices.Reverse(ids[9:])
	for size := 1; size <= len(ids)+1; size++ {
		got, token := r.jobPage(api.Page{PageSize: size})
		for token != "" {
			var more []model.JobID
			more, token = r.jobPage(api.Page{PageSize: size, PageToken: token})
			got = append(got, more...)
		}
		if diff := cmp.Diff(ids, got); diff != "" {
			t.Errorf("pages of %d (-want +got):\n%s", size, diff)
		}
	}
}

func TestPages_MissNoJobWhileJobsComeAndGo(t *testing.T) {
	r := newListRig(t)
	ids := r.submitMixed(8)
	_, token := r.jobPage(api.Page{PageSize: 3})
	r.kill(ids[0])
	r.kill(ids[3]) // the token points to it
	later := r.Submit(teststate.DriverSpec())
	got, _ := r.jobPage(api.Page{PageToken: token})
	if diff := cmp.Diff(slices.Concat(ids[4:], []model.JobID{later, ids[3], ids[0]}), got); diff != "" {
		t.Errorf("the second page (-want +got):\n%s", diff)
	}
}

func TestPages_HistoryContinuesAfterARecordHasExpired(t *testing.T) {
	r := newListRig(t)
	ids := r.submitMixed(3)
	for _, id := range ids {
		r.kill(id)
	}
	var keys []string
	for key := range r.View().HistoryFrom("") {
		keys = append(keys, key)
	}
	var got []model.JobID
	for _, rec := range r.View().HistoryFrom(keys[1] + "gone") { // between the two latest
		got = append(got, rec.ID)
	}
	if want := []model.JobID{ids[1], ids[0]}; !cmp.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPages_RejectBadRequests(t *testing.T) {
	r := newListRig(t)
	r.submitMixed(2)
	ofSchedules := base64.RawURLEncoding.EncodeToString([]byte("schedules:a"))
	for _, page := range []api.Page{{PageSize: -1}, {PageToken: "?"}, {PageToken: ofSchedules}} {
		if _, err := r.views.jobs(r.View(), r.who, api.JobsRequest{Page: page}); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", page, err)
		}
	}
}

func TestPages_BulkyJobsStayWithinBytes(t *testing.T) {
	const drivers = 80
	r := newListRig(t)
	var last model.JobID
	for i := range drivers {
		spec := teststate.DriverSpec()
		spec.Require, spec.Profile.Resources = longNames(i, "v"), longNames(i, 1)
		spec.Command.Argv = []string{strings.Repeat("x", 30<<10)}
		last = r.Submit(spec)
	}
	v := r.View()
	first, err := r.views.jobs(v, r.who, api.JobsRequest{})
	if err != nil || jsonBytes(t, first.Jobs) > api.MaxPageBytes+drivers {
		t.Fatalf("got %d bytes and %v, want at most a page", jsonBytes(t, first.Jobs), err)
	}
	second, err := r.views.jobs(v, r.who, api.JobsRequest{Page: api.Page{PageToken: first.NextPageToken}})
	if err != nil || len(first.Jobs)+len(second.Jobs) != drivers || second.Jobs[0].Wait.Position != len(first.Jobs)+1 {
		t.Errorf("got %d and %d drivers and %v, want %d in queue order", len(first.Jobs), len(second.Jobs), err, drivers)
	}
	d, _ := v.Job(last)
	if size := jsonBytes(t, r.views.jobRow(v, d, r.who)); size > 20<<10 {
		t.Errorf("a row has %d bytes, want little more than its resources", size)
	}
	if one, err := r.views.describeJob(v, r.who, string(last)); err != nil || len(one.Require) < model.MaxLabels || len(one.Driver.Command) != 1 {
		t.Errorf("the view of one job lacks its labels or its command (error %v)", err)
	}

	queues := r.views.queues(v)
	demand := queues.OmittedDemand
	for _, row := range queues.Demand {
		demand += row.Count
	}
	if size := jsonBytes(t, queues); size > api.MaxPageBytes+64<<10 || demand != drivers {
		t.Errorf("the queues have %d bytes and a demand of %d, want about a page and %d", size, demand, drivers)
	}
}

func TestPages_UsageByDayAndUser(t *testing.T) {
	const users, days = 8, 300
	r := newListRig(t)
	for i := range users {
		spec := batchJob("job", 1, 1)
		r.Sender = fmt.Sprint("user", i)
		spec.User = r.Sender
		r.start(spec)
	}
	req, seen := api.UsageRequest{ByDay: true, ByUser: true}, map[[2]string]float64{}
	var total, sum float64
	for more := true; more; more = req.PageToken != "" {
		view := r.usage(req, days*24*time.Hour)
		for _, row := range view.Rows {
			seen[[2]string{row.Day, row.User}]++
			sum += row.CoreHours.Allocated
		}
		total, req.PageToken = view.Total.CoreHours.Allocated, view.NextPageToken
	}
	if len(seen) != users*(days+1) || sum < total-1 || sum > total+1 {
		t.Errorf("got %d rows that sum to %v, want %d that sum to %v", len(seen), sum, users*(days+1), total)
	}
}

func TestStatus_ListsTheOldestJobsAndCountsAll(t *testing.T) {
	r := newListRig(t)
	ids := r.submitMixed(attention.MaxStatusJobs + 5)
	var status api.ClusterView
	r.views.addJobs(r.View(), r.who, &status)
	if len(status.Jobs) != attention.MaxStatusJobs || status.ActiveJobs != len(ids) || status.Jobs[0].ID != ids[0] {
		t.Errorf("got %d of %d jobs, want the oldest %d of %d", len(status.Jobs), status.ActiveJobs, attention.MaxStatusJobs, len(ids))
	}
}

// BenchmarkLists reads a cluster with 10,000 waiting jobs.
func BenchmarkLists(b *testing.B) {
	r := newListRig(b)
	r.submitMixed(9999)
	v := r.View()
	for name, read := range map[string]func(){
		"jobs":    func() { r.jobPage(api.Page{}) },
		"status":  func() { r.views.addJobs(v, r.who, &api.ClusterView{}) },
		"waiting": func() { _, _ = r.views.jobs(v, r.who, api.JobsRequest{State: model.JobWaiting}) },
		"queues":  func() { r.views.queues(v) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				read()
			}
		})
	}
}
