package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// pageAs returns a page as an authenticated user sees it.
func pageAs(s *fakeSource, user string, role model.Role, target string) string {
	h := handlerOf(s, func(c *Config) {
		c.Gate, c.ConnectAddr, c.Proxy = readerGate{who: api.Reader{Principal: user, Role: role}}, "m1:15002", &ProxyConfig{}
	})
	return request(h, http.MethodGet, target).Body.String()
}

// healthy returns a cluster in which nothing needs attention.
func healthy() *fakeSource {
	s := newFake()
	c := &s.snap.Cluster
	c.Alarms, c.Workers = nil, c.Workers[:1]
	c.Masters[2].Voter, c.Masters[2].Alive, c.Masters[2].Healthy = true, true, true
	return s
}

// inOrder checks that page contains the texts in that order.
func inOrder(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		_, rest, found := strings.Cut(page, text)
		if !found {
			t.Errorf("the page lacks %q at its place in %q", text, texts)
			return
		}
		page = rest
	}
}

func TestOverview_UserSeesOwnWorkFirst(t *testing.T) {
	t.Parallel()
	s := healthy()
	apps := &s.snap.Cluster.Apps
	other, server := fakeApp(7, "bob's job", model.JobRunning, "", ""), fakeApp(8, "connect", model.JobRunning, "", "")
	other.User, server.ID, server.UIURL = "bob", "driver-20261130120000-0008", "http://driver:4040"
	*apps = append(*apps, other, server)
	s.account = Account{Limit: model.Limit{Cores: 40}, ConnectServer: server.ID}
	s.waiting = []api.Why{fakeWhy("app-20261130120000-0002", "waiting for memory", true)}
	s.history.Records[0].Reason = "no such table"
	s.snap.Queues.Queues[1].Users[0].Load = api.LoadView{
		Share: 0.25, FairShare: 0.5, Allocated: api.AmountView{Cores: 8}, Used: api.UsedView{Cores: new(1.5)},
	}
	page := pageAs(s, "ada", model.RoleSubmitter, "/")
	inOrder(t, page, "Your jobs", "waiting for memory", "the largest worker offers", "sorting",
		"recently ended", `pill bad">FAILED`, "no such table",
		"Your share", "25%", "fair share is 50%", "<b>1.50</b>", "of 8", "Your limit is 40\u00a0cores",
		"Your notebook", "/proxy/", "sc://m1:15002", "The cluster", "of 16 allocated")
	lacks(t, page, "bob&#39;s job", "10.0.0.1", "attention", "<strong>connect")
	if s.historyAsked.User != "ada" {
		t.Errorf("got the history of %q, want ada's", s.historyAsked.User)
	}
}

func TestOverview_NewUserIsToldWhatToTry(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.history.Records = nil
	wants(t, pageAs(s, "eve", model.RoleSubmitter, "/"), "not run anything yet", "hearth submit", "hearth spark connect start", "Nothing is allocated")
	for _, role := range []model.Role{model.RoleOperator, model.RoleViewer} {
		page := pageAs(s, "eve", role, "/")
		inOrder(t, page, "Nothing needs attention", "sorting", "alpha", "10.0.0.1:7071")
		lacks(t, page, "Your jobs")
	}
}

func TestOverview_WarnsAboutTheQuorumLikeStatus(t *testing.T) {
	t.Parallel()
	const warning = "the next failure of a master costs the quorum"
	page := func(masters int) string {
		s := healthy()
		s.snap.Cluster.Masters = s.snap.Cluster.Masters[:masters]
		return pageAs(s, "olga", model.RoleOperator, "/")
	}
	lacks(t, page(3), "costs the quorum")
	inOrder(t, page(2), "Needs attention", "TWO_MASTERS</span> the failure", warning)
	lacks(t, page(2), "all good")
	wants(t, page(1), warning)
}

func TestOverview_CrashingJobFollowsReadAccess(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.Cluster.Apps[0].Crashing = true
	const crash, reason = "it keeps crashing: 2 failures", ">exit 3<"
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "Your jobs", crash, reason)
	inOrder(t, pageAs(s, "olga", model.RoleOperator, "/"), "Needs attention", "of ada", crash, reason, "allocated")
	viewer := pageAs(s, "vera", model.RoleViewer, "/")
	wants(t, viewer, crash, api.Hidden)
	lacks(t, viewer, reason)
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, "/"), crash)
}

func TestOverview_IsBounded(t *testing.T) {
	t.Parallel()
	s := large()
	for i := range 3000 {
		s.snap.Cluster.Workers[i].State = model.WorkerDead
		s.snap.Cluster.Apps[2*i].Crashing, s.snap.Cluster.Apps[2*i+1].State = true, model.JobWaiting
		s.snap.Cluster.Alarms = append(s.snap.Cluster.Alarms, api.AlarmView{Kind: api.AlarmNameUnresolved, Subject: fmt.Sprint(i)})
	}
	for _, role := range []model.Role{model.RoleSubmitter, model.RoleOperator} {
		page := pageAs(s, "ada", role, "/")
		if len(page) > 64<<10 {
			t.Errorf("%s: the page has %d bytes, want at most 64 KiB", role, len(page))
		}
		wants(t, page, `href="/apps?user=ada">all 10`+"\u202f000 active")
		lacks(t, pageAs(newFake(), "ada", role, "/"), " active →")
	}
}

func TestBanner_OnEveryPage(t *testing.T) {
	t.Parallel()
	every := func(state model.WorkerState) func(*api.ClusterView) {
		return func(c *api.ClusterView) { c.Workers[0].State = state }
	}
	for name, tc := range map[string]struct {
		change         func(*api.ClusterView)
		user, operator string
	}{
		"no leader":   {func(c *api.ClusterView) { c.Staleness.Leader = "" }, "An election takes seconds", "voters reachable"},
		"none ever":   {func(c *api.ClusterView) { c.Workers = nil }, "No live worker", "no worker is registered"},
		"dead":        {every(model.WorkerDead), "No live worker", "(1 DEAD)"},
		"unreachable": {every(model.WorkerUnreachable), "No live worker", "(1 UNREACHABLE)"},
		"drained":     {every(model.WorkerDrained), "No live worker", "hearth undrain"},
		"alarm": {
			func(c *api.ClusterView) { c.Alarms = []api.AlarmView{{Kind: api.AlarmLogArchive}} }, "Only an operator", "Logs may not be archived",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy()
			lacks(t, pageAs(s, "ada", model.RoleSubmitter, "/"), `class="alarm bad"`)
			tc.change(&s.snap.Cluster)
			for _, target := range []string{"/", "/workers", "/queues", "/history", "/banner", "/apps/none", someLog} {
				inOrder(t, pageAs(s, "ada", model.RoleSubmitter, target), `data-live="banner"`, tc.user, "<main")
				inOrder(t, pageAs(s, "olga", model.RoleOperator, target), `data-live="banner"`, tc.operator, "<main")
			}
			if tc.user == "No live worker" {
				lacks(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "of 16 allocated")
			}
		})
	}
}

func TestWorkerRows_ShowUseAndWhatIsMissing(t *testing.T) {
	t.Parallel()
	s := healthy()
	w := &s.snap.Cluster.Workers[0]
	for name := range model.Capabilities() {
		w.Labels[name] = model.CapabilityValue
	}
	delete(w.Labels, model.CapabilityPython)
	w.Used = api.UsedView{Cores: new(1.5), MemoryMiB: new(int64(700)), DiskMiB: new(int64(2048))}
	w.HostUsed.Cores, w.CoresTotal = new(4.0), 16
	page := get(t, handlerOf(s), "/workers")
	inOrder(t, page, "zone=east", "of 16 cores", "<b>1.50</b>", "<b>700 MiB</b>", "<b>2 GiB</b>", "CPU\u00a025%", ">no Spark, no Python environments<")
	lacks(t, page, model.CapabilityPrefix)
	wants(t, get(t, handlerOf(s), "/workers?q=hearth/secrets"), "alpha")
	wants(t, get(t, handlerOf(s), "/workers/"+string(w.ID)), "hearth/secrets=true", "No Python environments", "install uv")

	w.Used = api.UsedView{Note: "no procfs"}
	for _, target := range []string{"/", "/workers", "/workers/" + string(w.ID)} {
		page := get(t, handlerOf(s), target)
		wants(t, page, "cannot measure: no procfs")
		lacks(t, page, "<b>0", `>0<small> used`)
	}
}

func TestLogin_AdviceForUsersComesFirst(t *testing.T) {
	t.Parallel()
	page := get(t, guarded(), "/login")
	inOrder(t, page, "cat ~/.config/hearth/login/token", "hearth login --show", "For operators", "hearth user add")
	lacks(t, page, "hearth token create")
}

// queueGrant gives everyone read access to one queue.
type queueGrant string

func (q queueGrant) Granted(_ string, _ model.Access, work model.Tenant) bool {
	return work.Queue == string(q)
}

// The driver is in queue a, and its application in b.
func TestOverview_GrantOnTheDriversQueueHidesItsApplication(t *testing.T) {
	t.Parallel()
	vera := api.Reader{Principal: "vera", Role: model.RoleViewer, Groups: queueGrant("a")}
	details := attention.Details{
		Why: func(model.JobID) api.Why { return api.Why{Text: api.Hidden} },
		Job: func(id model.JobID) api.JobView {
			return api.JobView{ID: id, Executors: []api.ExecutorView{{Cause: model.CauseApp, Reason: api.Hidden}}}
		},
	}
	for _, kind := range []attention.Kind{attention.JobCrashing, attention.JobBlocked, attention.JobWaiting} {
		item := attention.Item{Kind: kind, Subject: someDriver, User: "ada", Queue: "a", Reason: "stderr in b"}
		if got := reasonFor(vera, item, details); got != api.Hidden {
			t.Errorf("%s: got the reason %q, want the one that vera looks up", kind, got)
		}
	}

	d := api.DriverView{ID: someDriver, User: "ada", Queue: "a", HistoryURL: "link"}
	job := api.JobView{User: "ada", HistoryURL: "link", ClusterDriver: &d, JobSpecView: api.JobSpecView{Queue: "a", UIURL: "link"}}
	for want, queues := range map[string][]string{"linklinklinklink": nil, "": {"b"}} {
		s := &Snapshot{Ended: []api.JobView{job}, EndedDrivers: []api.DriverView{d}, OtherQueues: map[model.JobID][]string{d.ID: queues}}
		s = s.visibleTo(vera)
		row := s.Ended[0]
		if got := row.UIURL + row.HistoryURL + row.ClusterDriver.HistoryURL + s.EndedDrivers[0].HistoryURL; got != want {
			t.Errorf("applications in %v: got the links %q, want %q", queues, got, want)
		}
	}
}

func TestOverview_ScansTheHistoryOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	var cache endedCache
	source, snap := healthy(), &Snapshot{}
	want := func(user string, scan bool) {
		t.Helper()
		source.historyAsked = api.HistoryRequest{}
		records, err := cache.of(source, api.Reader{Principal: user, Role: model.RoleSubmitter}, snap)
		if got := source.historyAsked.User == user; err != nil || len(records) == 0 || got != scan {
			t.Errorf("%s: got %d records, %v and scan=%t, want scan=%t", user, len(records), err, got, scan)
		}
	}
	want("ada", true)
	want("ada", false)
	want("bob", true)
	snap.Ended = []api.JobView{{ID: model.JobID(source.history.Records[0].ID), User: "ada"}}
	want("ada", true)
	want("ada", false)
	want("bob", false)
}

func TestOverview_FailingScheduleShowsItsReasonOnlyWithReadAccess(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.NamedJobs = []*model.NamedJob{failingNightly("ada")}
	item := []string{"SCHEDULE_FAILING", "/schedules/ada/nightly", "2 due times in a row had no run"}
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), append(item, "a private reason")...)
	inOrder(t, pageAs(s, "root", model.RoleOperator, "/"), append(item, "a private reason")...)
	inOrder(t, pageAs(s, "eve", model.RoleViewer, "/"), append(item, api.Hidden)...)
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, "/"), "SCHEDULE_FAILING")
}

func TestOverview_ListsAScheduleThatCannotStart(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.schedules = []api.ScheduleView{{Name: "nightly", User: "ada", Queue: "default", Problems: []string{"a missing secret"}}}
	item := []string{"SCHEDULE_FAILING", "/schedules/ada/nightly", "its next run cannot start"}
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), append(item, "a missing secret")...)
	inOrder(t, pageAs(s, "root", model.RoleOperator, "/"), append(item, "a missing secret")...)
	inOrder(t, pageAs(s, "eve", model.RoleViewer, "/"), append(item, api.Hidden)...)
	lacks(t, pageAs(s, "bob", model.RoleSubmitter, "/"), "SCHEDULE_FAILING")
}

func TestOverview_MissedRunsDoNotHideAWrongClock(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.NamedJobs = []*model.NamedJob{failingNightly("ada")}
	s.schedules = []api.ScheduleView{{Name: "nightly", User: "ada", Queue: "etl", Problems: []string{api.ScheduleAheadOfClock}}}
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "SCHEDULE_FAILING", api.ScheduleAheadOfClock)
}

func TestOverview_ReasonOfARunBelongsToTheQueueThatItHad(t *testing.T) {
	t.Parallel()
	j := failingNightly("ada")
	j.Runs[len(j.Runs)-1].Queue = "payroll"
	item := attention.FailingSchedules(troubledSchedules(&Snapshot{NamedJobs: []*model.NamedJob{j}}, nil))[0]
	for queue, want := range map[string]string{j.Queue: api.Hidden, "payroll": "a private reason"} {
		vera := api.Reader{Principal: "vera", Role: model.RoleViewer, Groups: queueGrant(queue)}
		if got := reasonFor(vera, item, attention.Details{}); got != want {
			t.Errorf("with a grant on %s: got the reason %q, want %q", queue, got, want)
		}
	}
}
