//go:build linux

package diskspace

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestGauge_Culprit(t *testing.T) {
	for name, c := range map[string]struct {
		a, b   [2]int64 // held and changed
		growth int64
		later  [2]int64 // what a and others outside Hearth write after the first measurement
		want   string
	}{
		"one hog":                     {a: [2]int64{90, 90}, b: [2]int64{2, 2}, growth: 92, want: "a"},
		"two hogs":                    {a: [2]int64{45, 45}, b: [2]int64{50, 50}, growth: 95, want: "b"},
		"idle and a little larger":    {a: [2]int64{45, 45}, b: [2]int64{50, 0}, growth: 45, want: "a"},
		"a small job writes the rest": {a: [2]int64{6, 6}, b: [2]int64{89, 0}, growth: 6, want: "b"},
		"a small job writes faster":   {a: [2]int64{6, 4}, b: [2]int64{89, 2}, growth: 6, want: "b"},
		"outside, fast":               {a: [2]int64{60, 0}, b: [2]int64{1, 1}, growth: 39},
		"outside, beside an appender": {a: [2]int64{60, 60}, growth: 1, later: [2]int64{1, 5}},
		"slow hog":                    {a: [2]int64{20, 1}, growth: 1, later: [2]int64{5, 0}, want: "a"},
	} {
		var g gauge
		writers := []*writer{{dir: "a", app: "a", held: c.a[0], changed: c.a[1]}, {dir: "b", app: "b", held: c.b[0], changed: c.b[1]}}
		g.setBaseline(writers, c.growth)
		writers[0].held += c.later[0]
		got := ""
		if x := g.culprit(writers, c.growth+c.later[0]+c.later[1], 100); x != nil {
			got = x.dir
		}
		if got != c.want {
			t.Errorf("%s: got culprit %q, want %q", name, got, c.want)
		}
	}
}

func TestGauge_CulpritIsIdleOnlyIfLarge(t *testing.T) {
	for held, want := range map[int64]string{6: "bob", 40: "ann"} {
		var g gauge
		writers := []*writer{
			{dir: "a", app: "a", user: "ann", held: held},
			{dir: "b", app: "b", user: "bob", held: 5, changed: 5},
		}
		g.setBaseline(writers, 5)
		if got := g.culprit(writers, 5, 100).user; got != want {
			t.Errorf("Ann is idle with %d: got the culprit %s, want %s", held, got, want)
		}
	}
}

func TestCleaner_HomeWithoutAJobShieldsNobody(t *testing.T) {
	w := testhost.SmallWorkDir(t)
	g := &gauge{roots: []string{w.Path()}, baseline: map[string]int64{"home": 6 << 20}}
	writers := []*writer{
		{dir: "home", uid: 5002, user: "bob", held: 6 << 20, recent: 6 << 20},
		{dir: "a", app: "a", uid: 5001, user: "ann", held: 3 << 20},
	}
	cleaner := newTestCleaner(w, &fakeJobs{})
	if _, app := cleaner.blame(g, writers, 3<<20); app != writers[1] {
		t.Errorf("got %+v, want Ann's application", app)
	}
}

// fakeJobs has one process for each application.
type fakeJobs struct {
	Apps
	running map[model.ExecutorRef]int
	stopped []model.JobID
}

func (j *fakeJobs) Processes(context.Context) map[model.ExecutorRef]int { return j.running }

func (j *fakeJobs) Running(_ context.Context, ref model.ExecutorRef) bool { return j.running[ref] != 0 }

func (j *fakeJobs) StopWriter(_ context.Context, ref model.ExecutorRef, _ string) ([]model.ExecutorRef, error) {
	delete(j.running, ref)
	j.stopped = append(j.stopped, ref.Job)
	return nil, nil
}

// Bob fills most of the volume and sleeps. Ann's job then writes the rest.
func TestCleaner_StopsUserWhoSitsOnVolume(t *testing.T) {
	testtier.Real(t)
	for name, script := range map[string]string{
		"working directory":      "w 87 $bob/f",
		"more than half":         "w 55 $bob/f; w 32 $ann/f",
		"beside a secret":        "mkdir -p $secrets/files; w 87 $secrets/files/f",
		"/tmp":                   "w 87 $tmp/f",
		"an earlier job's /tmp":  "w 87 $tmp/f; tick; touch $bob/../.hearth",
		"home, since it started": "mkdir -p homes/5002/home; w 87 homes/5002/home/f",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, jobs := testhost.SmallWorkDir(t), &fakeJobs{running: map[model.ExecutorRef]int{}}
			prelude := `w() { head -c ${1}00K /dev/zero >>$2; }
				tick() { : >tick; until : >tock; find tock -newer tick | grep -q .; do :; done; }; ` // file times are coarse
			for n, owner := range []string{"ann", "bob"} {
				ref, user := model.ExecutorRef{Job: testhost.App(n + 1)}, &account.Account{UID: 5001 + n}
				dir, createErr := w.Create(ref, owner)
				tempErr := w.CreateTemp(ref.String(), user)
				temps, err := usertmp.New(w).Use(ref.String(), owner, user)
				if err := errors.Join(createErr, tempErr, err, user.Give(dir)); err != nil {
					t.Fatal(err)
				}
				jobs.running[ref] = -1
				prelude += fmt.Sprintf("%s=%s tmp=%s/tmp secrets=%s; ", owner, dir, temps, workdir.LaunchOf(ref.String()).SecretsDir())
			}
			cleaner := newTestCleaner(w, jobs)
			for _, script := range []string{script, "w 9 $ann/f", "test $(du -sk . | cut -f1) -lt 5000"} {
				testhost.Sh(t, w.Path(), prelude+script)
				cleaner.checkVolumes(t.Context(), false)
			}
			if diff := cmp.Diff([]model.JobID{testhost.App(2)}, jobs.stopped); diff != "" {
				t.Errorf("stopped (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCleaner_StopsAllUsersOfATmpBeforeEmptyingIt(t *testing.T) {
	testtier.Real(t)
	w, jobs := testhost.SmallWorkDir(t), &fakeJobs{running: map[model.ExecutorRef]int{}}
	run := func(script string) { testhost.Sh(t, w.Path(), script) }
	for n, owner := range []string{"bob", "bob", "ann"} {
		ref, user := model.ExecutorRef{Job: testhost.App(n + 1)}, &account.Account{UID: 5001 + n/2}
		dir, createErr := w.Create(ref, owner)
		tempErr := w.CreateTemp(ref.String(), user)
		temps, err := usertmp.New(w).Use(ref.String(), owner, user)
		if err := errors.Join(createErr, tempErr, err, user.Give(dir)); err != nil {
			t.Fatal(err)
		}
		jobs.running[ref] = -1
		if n == 0 {
			run("head -c 8700K /dev/zero >" + temps + "/tmp/table")
			run(": >tick; until : >tock; find tock -newer tick | grep -q .; do :; done") // file times are coarse
		}
	}
	cleaner := newTestCleaner(w, jobs)
	cleaner.checkVolumes(t.Context(), false)
	run("head -c 900K /dev/zero >" + string(testhost.App(3)) + "/0/f")
	cleaner.checkVolumes(t.Context(), false)
	if diff := cmp.Diff([]model.JobID{testhost.App(2), testhost.App(1)}, jobs.stopped); diff != "" {
		t.Errorf("stopped (-want +got):\n%s", diff)
	}
}

// Job 1 is Ann's and the others are Bob's, under one account. $own is its home. The volume fills within one poll.
func TestCleaner_FullVolume(t *testing.T) {
	testtier.Real(t)
	for name, c := range map[string]struct {
		old, before, fill, check string
		want                     []model.JobID
	}{
		"idle home":          {"w 70 $other/f", "", "w 26 $j2/f", "test -s $other/f", []model.JobID{testhost.App(2)}},
		"large active home":  {"w 70 $other/f", "", "w 6 $other/g; w 20 $j2/f", "test -s $other/g", []model.JobID{testhost.App(2)}},
		"home without a job": {"", "", "w 96 $other/f", "test -s $other/f", nil},
		"old files in a home": {
			"w 70 $own/f; mkdir $own/d", "", "w 1 $own/f; w 25 $own/d/new", "test -s $own/f -a -d $own/d -a ! -e $own/d/new", []model.JobID{testhost.App(5)},
		},
		"appender to a home":   {"w 1 $own/f", "", "w 95 $own/f", "test -s $own/f", []model.JobID{testhost.App(5)}},
		"many small jobs":      {"", "w 20 $j1/f", "w 18 $j1/f; w 14 $j2/f; w 16 $j3/f; w 14 $j4/f; w 14 $j5/f", "test -s $j1/f", []model.JobID{testhost.App(3)}},
		"outside writer":       {"", "w 70 $j1/f", "w 1 $j1/f; w 25 outside", "test -s $j1/f", nil},
		"hog with an old file": {"", "w 70 $j1/f", "w 26 $j1/f", "test ! -e $j1/f", []model.JobID{testhost.App(1)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, jobs := testhost.SmallWorkDir(t), &fakeJobs{running: map[model.ExecutorRef]int{}}
			prelude := fmt.Sprintf(`w() { head -c ${1}00K /dev/zero >>$2; }; own=homes/%d/home other=homes/7/home; `, os.Geteuid())
			run := func(script string) { testhost.Sh(t, w.Path(), prelude+script) }
			run("mkdir -p $own $other; " + c.old)
			for n, user := range []string{"ann", "bob", "bob", "bob", "bob"} {
				run(`: >tick; until : >tock; find tock -newer tick | grep -q .; do :; done`) // file times are coarse
				ref := model.ExecutorRef{Job: testhost.App(n + 1)}
				dir, err := w.Create(ref, user)
				if err != nil {
					t.Fatal(err)
				}
				jobs.running[ref], prelude = -1, fmt.Sprintf("j%d=%s; %s", n+1, dir, prelude)
			}
			cleaner := newTestCleaner(w, jobs)
			for _, script := range []string{c.before, c.fill, ""} {
				run(script)
				cleaner.checkVolumes(t.Context(), false)
			}
			if diff := cmp.Diff(c.want, jobs.stopped); diff != "" {
				t.Errorf("stopped (-want +got):\n%s", diff)
			}
			run(c.check)
		})
	}
}

// runbookWorker plays the examples of DESIGN.md on a small volume. 100 KiB stand for 1 GiB.
type runbookWorker struct {
	*testing.T
	dir     *workdir.Dir
	jobs    *fakeJobs
	cleaner *Cleaner
	names   map[model.JobID]string
	prelude string
}

func newRunbookWorker(t *testing.T) *runbookWorker {
	t.Helper()
	w, jobs := testhost.SmallWorkDir(t), &fakeJobs{running: map[model.ExecutorRef]int{}}
	return &runbookWorker{
		T: t, dir: w, jobs: jobs, names: map[model.JobID]string{},
		cleaner: newTestCleaner(w, jobs),
		prelude: `w() { head -c ${1}00K /dev/zero >>$2; }; home=homes/5002/home; [ -d $home ] || mkdir -p $home; `,
	}
}

// sh runs a script, in which "w N FILE" appends N GiB. $home is Bob's home, and $NAME is the directory of a job.
func (r *runbookWorker) sh(script string) {
	r.Helper()
	testhost.Sh(r.T, r.dir.Path(), r.prelude+script)
}

// start starts a job. Its name begins with that of its owner: ann, bob or eve. $tmp becomes the owner's /tmp.
func (r *runbookWorker) start(name string) {
	r.Helper()
	r.sh(`: >tick; until : >tock; find tock -newer tick | grep -q .; do :; done`) // file times are coarse
	owner := name[:3]
	user := &account.Account{UID: map[string]int{"ann": 5001, "bob": 5002, "eve": 5003}[owner]}
	ref := model.ExecutorRef{Job: testhost.App(len(r.names) + 1)}
	dir, createErr := r.dir.Create(ref, owner)
	tempErr := r.dir.CreateTemp(ref.String(), user)
	temps, err := r.cleaner.temps.Use(ref.String(), owner, user)
	if err := errors.Join(createErr, tempErr, err, user.Give(dir)); err != nil {
		r.Fatal(err)
	}
	r.jobs.running[ref], r.names[ref.Job] = -1, name
	r.prelude += fmt.Sprintf("%s=%s tmp=%s/tmp; ", name, dir, temps)
}

func (r *runbookWorker) finish(name string) {
	r.Helper()
	maps.DeleteFunc(r.jobs.running, func(ref model.ExecutorRef, _ int) bool { return r.names[ref.Job] == name })
	r.sh("rmdir $" + name + "/../" + workdir.ScratchDir)
}

// play runs steps that are separated by semicolons: "start JOB", "finish JOB", "poll" or a shell command. It then
// polls twice, and returns the jobs that were stopped.
func (r *runbookWorker) play(steps string) (stopped []string) {
	r.Helper()
	for step := range strings.SplitSeq(steps+"; poll; poll", "; ") {
		switch verb, job, _ := strings.Cut(step, " "); verb {
		case "start":
			r.start(job)
		case "finish":
			r.finish(job)
		case "poll":
			r.cleaner.checkVolumes(r.Context(), false)
		default:
			r.sh(step)
		}
	}
	for _, app := range r.jobs.stopped {
		stopped = append(stopped, r.names[app])
	}
	return stopped
}

func TestCleaner_RunbookExamples(t *testing.T) {
	testtier.Real(t)
	for name, c := range map[string]struct{ steps, stopped, check string }{
		"old files in a home count against nobody": {
			"w 87 $home/f; start ann; poll; w 12 $ann/f", "ann", "test -s $home/f",
		},
		"1: unused files go first": {
			"start bob; w 60 $bob/f; echo >$bob/stdout; finish bob; start ann; poll; w 39 $ann/f",
			"", "test ! -e $bob/f -a -s $bob/stdout -a -s $ann/f",
		},
		"2: others write": {
			"start ann; w 70 $ann/f; poll; w 1 $ann/f; w 28 backup", "", "test -s $ann/f",
		},
		"3: small and idle": {
			"w 57 $home/f; start bob; w 30 $bob/f; start ann; poll; w 12 $ann/f", "ann", "test -s $bob/f",
		},
		"3: idle but not small": {
			"w 47 $home/f; start bob; w 40 $bob/f; start ann; poll; w 12 $ann/f", "bob", "test -s $ann/f",
		},
		"4: the largest user sleeps": {
			"start bob; w 87 $bob/f; start ann; poll; w 12 $ann/f", "bob", "test -s $ann/f",
		},
		"4: a user's jobs add up": {
			"start bob1; start bob2; start bob3; w 18 $bob1/f; w 22 $bob2/f; w 20 $bob3/f; start ann; poll; w 39 $ann/f",
			"bob2", "test -s $ann/f",
		},
		"5: the growing job is over half as large": {
			"start bob1; w 54 $bob1/f; start bob2; poll; w 45 $bob2/f", "bob2", "test -s $bob1/f",
		},
		"5: the growing job is small": {
			"start bob1; w 80 $bob1/f; start bob2; poll; w 19 $bob2/f", "bob1", "test -s $bob2/f",
		},
		"7: old logs are larger": {
			"start bob; w 30 $bob/stdout; finish bob; start eve; w 30 $eve/stdout; finish eve; " +
				"start ann; poll; w 39 $ann/f",
			"", "test ! -e $bob/stdout -a -s $eve/stdout -a -s $ann/f",
		},
		"7: old logs are smaller": {
			"start bob; w 20 $bob/stdout; finish bob; start ann; poll; w 79 $ann/f", "ann", "test -s $bob/stdout",
		},
		"a short log stays": {
			"start ann; echo >$ann/stdout; poll; w 99 $ann/f", "ann", "test ! -e $ann/f -a -s $ann/stdout",
		},
		"an older job has filled /tmp": {
			"start bob; w 87 $tmp/f; finish bob; start bobA; start bobB; start ann; poll; w 12 $ann/f",
			"bobB bobA", "test ! -e $tmp/f",
		},
		"a new file in a home": {
			"w 70 $home/old; start bob; poll; w 29 $home/new", "bob", "test -s $home/old -a ! -e $home/new",
		},
		"an old file in a home grows": {
			"w 70 $home/old; start bob1; start bob2; poll; w 29 $home/old", "bob2", "test -s $home/old",
		},
		"the worker starts on a full volume": {
			"w 99 $home/f; start bob", "", "test -s $home/f",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunbookWorker(t)
			if got := strings.Join(r.play(c.steps), " "); got != c.stopped {
				t.Errorf("stopped %q, want %q", got, c.stopped)
			}
			r.sh(c.check)
		})
	}
}

// This is rule 6 of DESIGN.md. The test's own process stands for job B, and a PID without counters for the others.
func TestGauge_AppThatFilledIsNewestThatWroteEnough(t *testing.T) {
	const size = 99 << 10
	if err := os.WriteFile(os.DevNull, make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	job := func(name model.JobID, minute int, pids ...int) *writer {
		x := &writer{dir: string(name), app: name, changed: 1, pids: pids}
		x.started = time.Date(2026, 1, 1, 9, minute, 0, 0, time.UTC)
		if len(pids) > 0 {
			x.running = map[model.ExecutorRef]int64{{Job: name}: 0}
		}
		return x
	}
	for name, c := range map[string]struct {
		inodes bool
		b      *writer
		want   model.JobID
	}{
		"B has written it":  {b: job("B", 10, os.Getpid()), want: "B"},
		"B has just exited": {b: job("B", 10), want: "B"},
		"none has written":  {b: job("B", 10, -1), want: "C"},
		"out of inodes":     {b: job("B", 10, os.Getpid()), inodes: true, want: "C"},
	} {
		g := gauge{gaugeID: gaugeID{inodes: c.inodes}}
		tmp := &writer{dir: "tmp", held: size}
		if got := g.appThatFilled(tmp, []*writer{job("A", 0, -1), c.b, job("C", 20, -1), tmp}); got.app != c.want {
			t.Errorf("%s: got job %s, want %s", name, got.app, c.want)
		}
	}
}
