package web

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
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
	apps := &s.snap.Cluster.Jobs
	other, server := fakeApp(7, "bob's job", model.JobRunning, "", ""), fakeApp(8, "connect", model.JobRunning, "", "")
	other.User, server.ID, server.UIURL = "bob", "driver-20261130120000-0008", "http://driver:4040"
	*apps = append(*apps, other, server)
	s.account = Account{Limit: model.Limit{Cores: 40}, ConnectServers: []model.JobID{server.ID}}
	s.waiting = []api.Why{fakeWhy("app-20261130120000-0002", "waiting for memory", true)}
	s.snap.Ended[0].Reason = "no such table"
	page := pageAs(s, "ada", model.RoleSubmitter, "/")
	inOrder(t, page, "The cluster is healthy.", "of 16 allocated", "Your notebook", ">connect</a>", "/proxy/", "sc://m1:15002",
		"Your jobs", "waiting for memory", "cannot start", "the largest worker offers", "sorting", `pill bad">FAILED`, "no such table",
		"limited your jobs to 40\u00a0cores")
	lacks(t, page, "bob&#39;s job", "10.0.0.1", "Needs attention", "<strong>connect")
	if got := strings.Count(page, "<section") - len(regexp.MustCompile(`<section[^>]*></section>`).FindAllString(page, -1)); got != 4 {
		t.Errorf("got %d blocks, want the notebook, the jobs, the failures and the cluster", got)
	}
	inOrder(t, pageAs(s, "ada", model.RoleOperator, "/"), "The cluster is healthy.", "Needs attention", "Your notebook", "Your jobs", "bob&#39;s job")
}

func TestOverview_KeepaliveHintNeedsSeveralMasters(t *testing.T) {
	t.Parallel()
	s := healthy()
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "sc://m1:15002", "turn on keepalive", `href="`+api.KeepaliveGuide)
	s.snap.Cluster.Masters = s.snap.Cluster.Masters[:1]
	page := pageAs(s, "ada", model.RoleSubmitter, "/")
	inOrder(t, page, "sc://m1:15002")
	lacks(t, page, "keepalive")
}

func TestOverview_FairShareOnlyWhileOthersCompete(t *testing.T) {
	t.Parallel()
	ada := api.UserView{Name: "ada", Load: api.LoadView{Share: 0.25, FairShare: 0.5}}
	hungry := api.UserView{Name: "ada", Load: api.LoadView{Share: 0.25, FairShare: 0.5, WaitingJobs: 1}}
	running, waiting := api.UserView{Name: "bob"}, api.UserView{Name: "bob", Load: api.LoadView{WaitingJobs: 1}}
	for name, tc := range map[string]struct {
		policy model.SchedulingPolicy
		users  []api.UserView
		check  func(*testing.T, string, ...string)
	}{
		"alone":             {model.PolicyFair, []api.UserView{hungry}, lacks},
		"room for everyone": {model.PolicyFair, []api.UserView{ada, running}, lacks},
		"another waits":     {model.PolicyFair, []api.UserView{ada, waiting}, wants},
		"the user waits":    {model.PolicyFair, []api.UserView{hungry, running}, wants},
		"no fair shares":    {model.PolicyFIFO, []api.UserView{ada, waiting}, lacks},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy()
			s.snap.Queues.Policy, s.snap.Queues.Queues[1].Users = tc.policy, tc.users
			tc.check(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "have 25% of it now", "aims for 50%", "That is not a limit")
		})
	}
}

func TestOverview_ShowsEachProblemOnce(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.snap.Cluster.Jobs[0].Crashing = true
	for _, role := range []model.Role{model.RoleSubmitter, model.RoleOperator} {
		page := pageAs(s, "ada", role, "/")
		for _, text := range []string{"MASTER_STUCK", "The cluster is degraded", "it keeps crashing"} {
			if got := strings.Count(page, text); got != 1 {
				t.Errorf("%s: the page has %q %d times, want once", role, text, got)
			}
		}
		inOrder(t, page, `<details class="health warn"><summary>`, "</summary>", "MASTER_STUCK", "</details>", "<main")
	}
}

func TestOverview_NewUserIsToldWhatToTry(t *testing.T) {
	t.Parallel()
	s := healthy()
	inOrder(t, pageAs(s, "eve", model.RoleSubmitter, "/"), "no jobs yet", "hearth submit", "hearth spark connect start")
	for _, role := range []model.Role{model.RoleOperator, model.RoleViewer} {
		page := pageAs(s, "eve", role, "/")
		inOrder(t, page, "The cluster is healthy.", "of 16 allocated", "sorting")
		lacks(t, page, "Your jobs", "Needs attention")
	}
}

func TestOverview_WarnsAboutTheQuorumLikeStatus(t *testing.T) {
	t.Parallel()
	page := func(masters int, target string) string {
		s := healthy()
		s.snap.Cluster.Masters = s.snap.Cluster.Masters[:masters]
		return pageAs(s, "olga", model.RoleOperator, target)
	}
	lacks(t, page(3, "/")+page(3, "/masters"), "costs the quorum")
	inOrder(t, page(2, "/"), `class="health warn"`, "costs the quorum", "Needs attention", `title="TWO_MASTERS">the failure`)
	lacks(t, page(2, "/"), "is healthy")
	for _, masters := range []int{1, 2} {
		wants(t, page(masters, "/masters"), "the next failure of a master costs the quorum")
	}
}

func TestOverview_CrashingJobFollowsReadAccess(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.Cluster.Jobs[0].Crashing = true
	const crash, reason = "it keeps crashing: 2 failures", ">exit 3<"
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "Needs attention", crash, reason, "Your jobs")
	inOrder(t, pageAs(s, "olga", model.RoleOperator, "/"), "allocated", "Needs attention", "(user ada)", crash, reason)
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
		s.snap.Cluster.Jobs[2*i].Crashing, s.snap.Cluster.Jobs[2*i+1].State = true, model.JobWaiting
		s.snap.Cluster.Alarms = append(s.snap.Cluster.Alarms, api.AlarmView{Kind: api.AlarmNameUnresolved, Subject: fmt.Sprint(i)})
	}
	for _, role := range []model.Role{model.RoleSubmitter, model.RoleOperator} {
		page := pageAs(s, "ada", role, "/")
		if len(page) > 64<<10 {
			t.Errorf("%s: the page has %d bytes, want at most 64 KiB", role, len(page))
		}
		wants(t, page, `href="/jobs?user=ada&amp;state=active">all 10`+"\u202f000 active")
		lacks(t, pageAs(newFake(), "ada", role, "/"), " active →")
	}
}

func TestBanner_OnEveryPage(t *testing.T) {
	t.Parallel()
	const noWorker = "You need not submit them again"
	every := func(state model.WorkerState) func(*api.ClusterView) {
		return func(c *api.ClusterView) { c.Workers[0].State = state }
	}
	for name, tc := range map[string]struct {
		change         func(*api.ClusterView)
		user, operator string
	}{
		"no leader":   {func(c *api.ClusterView) { c.Staleness.Leader = "" }, "An election takes seconds", "voters reachable"},
		"none ever":   {func(c *api.ClusterView) { c.Workers = nil }, noWorker, "no worker is registered"},
		"dead":        {every(model.WorkerDead), noWorker, "(1 DEAD)"},
		"unreachable": {every(model.WorkerUnreachable), noWorker, "(1 UNREACHABLE)"},
		"drained":     {every(model.WorkerDrained), noWorker, "hearth worker undrain"},
		"stale":       {func(c *api.ClusterView) { c.Staleness.CatchingUp = true }, "may be out of date", "is catching up"},
		"alarm": {
			func(c *api.ClusterView) { c.Alarms = []api.AlarmView{{Kind: api.AlarmLogArchive}} }, "Only an operator", "Logs may not be archived",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy()
			lacks(t, pageAs(s, "ada", model.RoleSubmitter, "/"), `<details class="health`)
			lacks(t, pageAs(s, "ada", model.RoleSubmitter, "/jobs"), `class="health`)
			tc.change(&s.snap.Cluster)
			for _, target := range []string{"/", "/workers", "/queues", "/jobs", "/usage", "/banner", "/jobs/none", someLog} {
				inOrder(t, pageAs(s, "ada", model.RoleSubmitter, target), `data-live="banner"`, tc.user, "<main")
				inOrder(t, pageAs(s, "olga", model.RoleOperator, target), `data-live="banner"`, tc.operator, "<main")
			}
			if tc.user == noWorker {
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
	inOrder(t, page, "zone=east", "<b>1.50</b>", "6 of 16 allocated", "<b>700 MiB</b>", "<b>2 GiB</b>", "CPU\u00a025%", ">no Spark, no uv for --requirements<")
	_, rows, _ := strings.Cut(page, "<tbody>")
	rows, _, _ = strings.Cut(rows, "</tbody>") // the footer's link to the documentation also has the prefix
	lacks(t, rows, model.CapabilityPrefix)
	wants(t, get(t, handlerOf(s), "/workers?q=hearth/secrets"), "alpha")
	wants(t, get(t, handlerOf(s), "/workers/"+string(w.ID)), "hearth/secrets=true", "No uv for --requirements", "install uv")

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
	lacks(t, page, "hearth operator token create")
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

	job := api.JobView{User: "ada", HistoryURL: "link", ID: someDriver, Driver: &api.DriverProcess{}, JobSpecView: api.JobSpecView{Queue: "a", UIURL: "link"}}
	for want, queues := range map[string][]string{"linklink": nil, "": {"b"}} {
		s := &Snapshot{OtherQueues: map[model.JobID][]string{job.ID: queues}}
		row := s.jobFor(vera, job)
		if got := row.UIURL + row.HistoryURL; got != want {
			t.Errorf("applications in %v: got the links %q, want %q", queues, got, want)
		}
	}
}

func TestOverview_ScansTheHistoryRarely(t *testing.T) {
	t.Parallel()
	var cache endedCache
	source, snap := healthy(), &Snapshot{}
	source.snap.Ended, source.evicted = nil, []api.JobView{fakeApp(9, "old", model.JobFailed, "", "")}
	want := func(user string, scan bool, names ...string) {
		t.Helper()
		source.jobsAsked = api.JobsRequest{}
		jobs, err := cache.of(source, api.Reader{Principal: user, Role: model.RoleSubmitter}, snap, 2)
		got := mapped(jobs, func(j api.JobView) string { return j.Name })
		if scanned := source.jobsAsked.User == user; err != nil || !slices.Equal(got, names) || scanned != scan {
			t.Errorf("%s: got %v, %v and scan=%t, want %v and scan=%t", user, got, err, scanned, names, scan)
		}
	}
	want("ada", true, "old")
	want("ada", false, "old")
	want("bob", true)
	snap.Ended = []api.JobView{fakeApp(10, "new", model.JobFinished, "", ""), source.evicted[0]}
	want("ada", false, "new", "old")
	want("bob", false)
}

// failingNightly has succeeded at 1,000 s, failed once, and has skipped two due times behind its active run.
func failingNightly(owner string) *model.NamedJob {
	due := func(first, last int64) model.Span { return model.Span{FirstWall: first * 1000, LastWall: last * 1000} }
	return &model.NamedJob{
		Key: model.JobKey{Owner: owner, Verified: true, Name: "nightly"}, Queue: "etl",
		Schedule: &model.Schedule{LastDueWall: 6_000_000, NextDueWall: 7_000_000}, Trouble: model.EventSkipped,
		LastSuccessWall: 1_000_000, LastFailureWall: 2_090_000, Events: make([]model.JobEvent, 2),
		Runs: []model.Run{
			{State: model.RunMissed, Due: due(8000, 9000), DueCount: 2}, // from a deleted schedule, under a wrong clock
			{State: "FINISHED", Due: due(700, 700), DueCount: 1, StartedWall: 700_000, EndedWall: 1_000_000},
			{State: model.RunSkipped, Due: due(800, 1100), DueCount: 4},
			{State: "FAILED", Due: due(2000, 2000), DueCount: 1, StartedWall: 2_000_000, EndedWall: 2_090_000},
			{State: model.RunPaused, Due: due(3000, 3000), DueCount: 1},
			{State: model.RunActive, Due: due(4000, 4000), DueCount: 1, StartedWall: 4_000_000},
			{State: model.RunSkipped, Due: due(5000, 6000), DueCount: 2, Reason: "a private reason"},
		},
	}
}

func TestOverview_FailingScheduleShowsItsReasonOnlyWithReadAccess(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.NamedJobs = []*model.NamedJob{failingNightly("ada")}
	item := []string{"SCHEDULE_FAILING", "/schedules/ada/nightly", "2 scheduled runs in a row did not start"}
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

func TestOverview_ShowsTheLastDaysFailuresToEveryone(t *testing.T) {
	t.Parallel()
	s := healthy()
	s.snap.Ended[0].Reason = "no such table"
	for i := range 30 {
		later := fakeApp(100+i, "loop", model.JobFailed, "", "")
		if i < 10 {
			later.State = model.JobFinished
		}
		s.snap.Ended = slices.Insert(s.snap.Ended, 0, later)
	}
	const failure = `<strong>done</strong></a> (user ada) failed <time`
	for user, role := range map[string]model.Role{"ada": model.RoleSubmitter, "olga": model.RoleOperator} {
		inOrder(t, pageAs(s, user, role, "/"), "Failed in the last 24 hours <small>21 jobs", "failed 20 times", failure, "no such table")
	}
	for _, role := range []model.Role{model.RoleSubmitter, model.RoleViewer} {
		page := pageAs(s, "bob", role, "/")
		wants(t, page, failure)
		lacks(t, page, "no such table")
	}
	if want := s.snap.Taken.Add(-failurePeriod).UnixMilli(); s.jobsAsked.SinceMs != want {
		t.Errorf("got the failures since %d, want %d", s.jobsAsked.SinceMs, want)
	}
	s.snap.Ended = nil
	lacks(t, pageAs(s, "ada", model.RoleOperator, "/"), "Failed in the last")
}

func TestOverview_OwnFailureOutlastsAFloodOfOthers(t *testing.T) {
	t.Parallel()
	s := healthy()
	for i := range maxFailures {
		other := fakeApp(100+i, fmt.Sprint("job", i), model.JobFailed, "", "")
		other.User = "bob"
		s.snap.Ended = slices.Insert(s.snap.Ended, 0, other)
	}
	inOrder(t, pageAs(s, "ada", model.RoleSubmitter, "/"), "more than 200 jobs", "<strong>done", "<strong>job199")
}
