package preempt_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

var jobIDInText = regexp.MustCompile(`(app|driver)-\d+`)

// why explains a job to a reader without any rights.
func (s *cluster) why(id model.JobID) api.Why {
	return explain.New(s.v().At(s.tick), explain.Options{}).Job(s.job(id))
}

// submitScript submits the driver of a Spark job in cluster mode, and lets the cluster settle.
func (s *cluster) submitScript(user, name string, executor model.Profile) model.JobID {
	driver := driverOf(false)
	driver.Name, driver.SparkSubmit, driver.ExecutorProfile = name, true, executor
	id := s.must(fromUser(user, submitJob(driver))).Job
	s.seconds(30)
	return id
}

// askForExecutors registers a driver's application, which wants more than the cluster has.
func (s *cluster) askForExecutors(id model.JobID) {
	d, app := s.job(id), sparkSpec()
	app.Driver, app.Attempt, app.Profile, app.Executors, app.Spark.Identity = id, d.Attempt, d.Spec.ExecutorProfile, 100, string(id)
	s.must(fromUser(d.Principal, submitJob(app)))
}

func (s *cluster) runScript(user, name string, executor model.Profile) model.JobID {
	id := s.submitScript(user, name, executor)
	s.askForExecutors(id)
	s.seconds(60)
	return id
}

// Each of three workers has a driver and one executor of 4 cores, so a fourth user's executor fits nowhere.
func TestWhy_FourthUserGetsThreeSentences(t *testing.T) {
	t.Parallel()
	s, named := fairCluster(t, 3, 8), model.Profile{Cores: 4, MemoryMiB: 4096}
	anns := s.submitScript("ann", "etl.py", named)
	for _, id := range []model.JobID{anns, s.submitScript("bob", "train.py", named), s.submitScript("cy", "report.py", named)} {
		s.askForExecutors(id)
	}
	s.seconds(60)
	why := s.why(s.runScript("dan", "count.py", named))
	t.Log(why.Text)
	if words := len(strings.Fields(why.Text)); words > 70 || jobIDInText.MatchString(why.Text) {
		t.Errorf("got %d words, want at most 70 and no job ID", words)
	}
	for _, want := range []string{"ann holds 5 cores (etl.py), bob 5 (train.py), cy 5 (report.py)", "`--executor-cores 3`"} {
		if !strings.Contains(why.Text, want) {
			t.Errorf("the text lacks %q", want)
		}
	}
	if want := "no executor: cluster is busy"; why.Summary != want {
		t.Errorf("got the summary %q, want %q", why.Summary, want)
	}
	if got := s.why(anns).Summary; got != api.SummaryCouldGrow {
		t.Errorf("got the summary %q for a job with an executor, want %q", got, api.SummaryCouldGrow)
	}

	s.must(fromUser("dan", killJob(model.JobID(why.ID))))
	named.Cores = 3
	if why := s.why(s.runScript("dan", "count.py", named)); why.Live == 0 {
		t.Errorf("the remedy did not help: %s", why.Text)
	}
}

// On 4 cores, Ann's second job takes cores from her first, and her third waits without a driver.
func TestWhy_SparkJobsOfOneUser(t *testing.T) {
	t.Parallel()
	s, elastic := fairCluster(t, 1, 4), model.Profile{Cores: 4, MinCores: 1, MemoryMiB: 4096}
	wantText := func(id model.JobID, want string) {
		t.Helper()
		if got := s.why(id).Text; !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
	first := s.runScript("ann", "day1.py", elastic)
	second := s.submitScript("ann", "day2.py", elastic)
	s.askForExecutors(second)
	x := explain.New(s.v().At(s.tick), explain.Options{})
	x.Job(s.job(first)) // it cannot preempt, and that result must not be reused
	if got, want := x.Job(s.job(second)).Text, "will probably take from ann's day1.py"; !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
	s.seconds(60)
	wantText(second, "the job keeps running")
	third := s.submitScript("ann", "day3.py", elastic)
	wantText(third, "ann's share of the cluster (4 cores, 16 GiB) has no room for another Spark job")
	wantText(third, "ann holds 4 cores (day1.py and day2.py); wait for running jobs to end, or stop day1.py")
}
