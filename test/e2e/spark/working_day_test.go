//go:build e2e && spark

package spark

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	// newerVariable names the binary to upgrade to, which is built with the tag testlevel.
	newerVariable = "HEARTH_E2E_NEWER"
	// serviceAccount owns the stream and the schedules.
	serviceAccount = "etl"
	// dayShell is guideShell with larger workers.
	dayShell     = guideShell + " HEARTH_CONFIG_WORKER_{CORES=8,MEMORY=24g}"
	dayCores     = 24
	backfillDays = 3
	// betweenRuns is long enough for the runs of both schedules, on two real cores.
	betweenRuns = 4 * time.Minute
	// longWait bounds the wait for a driver or a first executor. It excludes the start of the process, so it hardly
	// depends on the machine's speed. A preemption takes about 15 seconds.
	longWait = time.Minute
)

// workingDay is a team on a full cluster of three installed hosts.
type workingDay struct {
	guideRig
	scripts   string // the programs of testdata/working_day
	evening   string // the file that ends the backfill's sleep and the notebooks' edits
	tasks     string // the directory in which the backfill's killed tasks leave a file
	invoices  string // the jar
	receiver  *e2e.LoggedProcess
	stream    *clicks
	notebooks map[string]*e2e.LoggedProcess
	dashboard *e2e.LoggedProcess
	due       []time.Time // of both schedules
	outages   []outage
	// The drain has a deadline, so it may kill tasks and the stream's driver between these times.
	drainBegan, drainEnded time.Time
}

// Ann and Bob edit projects in notebooks, Ann's backfill fills the cluster, and a service account has a stream and two
// schedules, of a jar and of a chain of two SQL files. A last step joins both in a lasting directory, which a dashboard
// reads. Each due time meets one event: an update of the hosts' libraries, a failover, a drain and an upgrade. Only the
// drain may destroy anything.
func TestSparkDeployment_WorkingDay(t *testing.T) {
	newer := os.Getenv(newerVariable)
	if newer == "" {
		testtier.Elsewhere(t, "-C test/e2e working-day")
	}
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		d := newWorkingDay(t, s)
		d.startWork(t)

		d.waitUntil(t, d.due[0], "the hosts' libraries are updated")
		d.updateLibraries(t)
		d.waitUntil(t, d.due[1], "the leader is killed")
		d.killLeader(t)
		d.waitUntil(t, d.due[2].Add(-20*time.Second), "the host of Bob's notebook is drained")
		d.drainAndReturn(t)
		d.waitUntil(t, d.due[3].Add(-10*time.Second), "Hearth is upgraded")
		d.upgrade(t, newer)
		d.waitUntil(t, d.due[3].Add(time.Minute), "it is evening")
		d.client.write(t, d.evening, "")

		d.checkNotebooks(t)
		d.checkBackfill(t)
		d.checkKilledTasks(t)
		d.checkSchedules(t)
		d.checkBooks(t)
		d.checkDashboard(t)
		d.stream.addClicks(t)
		d.stream.awaitCounts(t)
		d.checkStreamKeptAnExecutor(t)
		d.checkWaits(t)
		d.checkNotices(t)
		d.wantNoAlarm(t)
	})
}

func newWorkingDay(t *testing.T, s e2e.SparkInstall) *workingDay {
	d := &workingDay{guideRig: newGuideRig(t, s), notebooks: map[string]*e2e.LoggedProcess{}}
	d.prelude, d.scripts, d.evening = dayShell, d.shared+"/scripts/", d.shared+"/evening"
	d.tasks, d.invoices = d.shared+"/tasks", d.share(t, scalaJar(t, s, "Invoices"))
	d.client.shell(t, "root", "mkdir -m 777 "+d.tasks)
	if err := os.CopyFS(d.scripts, os.DirFS("testdata/working_day")); err != nil {
		t.Fatal(err)
	}
	d.operate(t, "cluster", "renew", "prod", "--python-index", e2e.PythonWheels(t)) // the hosts reach no index
	for _, h := range d.hosts {
		// An upgrade replaces the file, which a mount point does not allow.
		h.shell(t, "root", "cd /usr/bin; cp hearth copy; umount hearth; mv copy hearth; ln -s "+e2e.UV(t)+" uv")
		// The machine's libraries stay as they are when the host updates its own.
		h.shell(t, "root", "mkdir /tmp/lib-{upper,work}\n"+
			"mount -t overlay overlay -o lowerdir=/usr/lib,upperdir=/tmp/lib-upper,workdir=/tmp/lib-work /usr/lib")
	}
	d.install(t, installStep, "root", d.hosts...)
	d.logIn(t)
	// The only settings. Two real cores must start the JVMs of 24, and cannot afford the optimizing compiler.
	d.operate(t, "settings", "set", "spark.driver.defaultJavaOptions="+e2e.QuickJIT, "spark.executor.defaultJavaOptions="+e2e.QuickJIT)
	for _, user := range []string{ann, bob, serviceAccount, dashboardAccount} {
		d.operate(t, "user", "add", user)
		d.client.shell(t, "root", fmt.Sprintf("id %s || useradd -m -U %[1]s; install -m 600 -o %[1]s ~admin/%[1]s.login ~%[1]s", user))
		d.client.shell(t, user, "hearth login "+user+".login")
	}
	client := d.installClient(t, "connect")
	d.inProject(t, client+e2e.ProjectScript(t, "uv")+installProject).Succeed(t)
	d.client.shell(t, bob, client+"mkdir shop")

	d.receiver = e2e.StartLogged(t, "webhook receiver", nil, append(d.client.as(rigOperator), "python3", "-c", webhookReceiver)...)
	d.receiver.AwaitLog(t, "listening")
	d.client.shell(t, rigOperator, "echo http://"+d.client.Addr+":9000/hook | hearth webhook set oncall")
	return d
}

// startWork starts the backfill first, so that all other work must take its cores from it.
func (d *workingDay) startWork(t *testing.T) {
	for day := 1; day <= backfillDays; day++ {
		d.inProject(t, fmt.Sprintf("cp %sbackfill.py jobs; ~/venv/bin/hearth spark submit --name backfill-%d --retries 1 --notify oncall "+
			"--detach --project . jobs/backfill.py %[2]d %s %s", d.scripts, day, d.evening, d.tasks)).Succeed(t)
	}
	e2e.Eventually(t, e2e.SparkWithin, "the backfill fills the cluster", func() string {
		<-time.After(time.Second)
		if jobs := d.jobs(t); allocatedCores(jobs) < dayCores {
			return d.operate(t, "job", "list").Stdout
		}
		return ""
	})
	e2e.StartLogged(t, "job lists", nil, append(d.client.as(rigOperator), "bash", "-c",
		`while sleep 3; do list=$(hearth job list -o json) && echo "${EPOCHREALTIME/[.,]/} $list"; done >`+d.shared+"/lists")...)

	d.stream = newClicks(t, d.rig)
	d.client.shell(t, serviceAccount, "hearth spark submit --name clicks --supervise --notify oncall "+
		d.share(t, e2e.RepoPath("examples/spark/clicks.py"))+" "+d.stream.dir)
	d.stream.addClicks(t)
	d.stream.awaitCounts(t)
	for user, module := range map[string]string{ann: "shop.pricing src/shop/pricing.py", bob: "pricing pricing.py"} {
		script := fmt.Sprintf("cd shop; exec ~/venv/bin/python %snotebook.py %s %s", d.scripts, module, d.evening)
		d.notebooks[user] = e2e.StartLogged(t, user+"'s notebook", nil, append(d.client.as(user), "bash", "-euc", script)...)
		d.notebooks[user].AwaitLog(t, "edit 1 gives")
	}
	d.startDashboard(t)

	var minutes []string
	for n := range 4 {
		due := time.Now().UTC().Add(75*time.Second + time.Duration(n)*betweenRuns).Truncate(time.Minute)
		d.due, minutes = append(d.due, due), append(minutes, strconv.Itoa(due.Minute()))
	}
	schedule := fmt.Sprintf("hearth spark submit --schedule '%s * * * *' --time-zone UTC --notify oncall ", strings.Join(minutes, ","))
	d.client.shell(t, serviceAccount, fmt.Sprintf(`%s --name sales %ssales.sql --hivevar log=%s/sales.log
hearth spark submit --name report --after sales --notify oncall %[2]sreport.sql --hivevar sales=%[3]s/sales.log --hivevar log=%[3]s/report.log
printf '%%s\n' log=%[3]s/invoices.log fail=%d invoices=100 >invoices.properties
%[1]s --name invoices --files invoices.properties --class Invoices %[5]s
hearth spark submit --name close --after report --after invoices --notify oncall --chdir %[6]s %[2]sclose.py %[3]s/{report,invoices}.log`,
		schedule, d.scripts, d.shared, d.due[0].Unix(), d.invoices, d.books()))
}

// allocatedCores sums the cores of the jobs' drivers and executors.
func allocatedCores(jobs []api.JobView) (cores int) {
	for _, job := range jobs {
		cores += job.Allocated.Cores
	}
	return cores
}

// waitUntil waits for the time of an event. The stream has caught up by then, and gets new input just in time for it.
func (d *workingDay) waitUntil(t *testing.T, at time.Time, event string) {
	d.stream.addClicks(t)
	d.stream.awaitCounts(t)
	<-time.After(time.Until(at))
	d.stream.addClicks(t)
	t.Logf("%s: %s", time.Now().Format(time.TimeOnly), event)
}

// updateLibraries replaces libc, zlib and the JVM's library on every host as dpkg does, by renaming new files over them.
// The new jspawnhelper refuses the JVMs that are running, as that of another patch release of Java would.
func (d *workingDay) updateLibraries(t *testing.T) {
	for _, h := range d.hosts {
		h.shell(t, "root", `cd "$(dirname "$(realpath /usr/bin/java)")/../lib"
replace() {
	[[ $(realpath $1) == /usr/lib/* ]] || { echo "$1 is outside the host's overlay of /usr/lib" >&2; exit 1; }
	install ${2:-$1} $1.new
	mv $1.new $1
}
for file in $(realpath /usr/lib/*-linux-gnu/lib{c.so.6,z.so.1}) server/libjvm.so; do replace $file; done
replace jspawnhelper /bin/false`)
	}
}

// signalMaster returns a script that signals the host's master, and waits for its exit.
func signalMaster(signal string) string {
	return "pid=$(pgrep --ns $$ --nslist net -f '[h]earth master'); kill -" + signal + " $pid\n" +
		"while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.1; done\n"
}

// startDaemons starts those of a host's daemons that are down, and reloads a worker that has an old binary.
func (d *workingDay) startDaemons(t *testing.T, h *rigHost) string {
	return h.shell(t, "root", dayShell+"\nhearth cluster install")
}

func (d *workingDay) killLeader(t *testing.T) {
	leader, began := d.installedLeader(t, nil), time.Now()
	leader.shell(t, "root", signalMaster("KILL"))
	d.installedLeader(t, leader)
	d.endOutage(began)
	<-time.After(time.Minute)
	d.startDaemons(t, leader)
	d.awaitHealthy(t)
}

// drainAndReturn sets a deadline, because a driver of the backfill would hold the host until the evening.
func (d *workingDay) drainAndReturn(t *testing.T) {
	jobs := d.jobs(t)
	server := jobs[slices.IndexFunc(jobs, func(j api.JobView) bool { return j.User == bob })]
	h := d.host(t, d.driver(t, string(server.ID)).Attempts[0].WorkerName)
	d.drainBegan = time.Now()
	d.operate(t, "worker", "drain", "--deadline", "150s", h.name)
	<-time.After(2 * time.Minute)
	d.awaitWorker(t, h, model.WorkerDrained)
	d.drainEnded = time.Now()
	d.endOutage(d.drainBegan)
	h.shell(t, "root", "hearth worker stop --data-dir /var/lib/hearth-worker")
	d.startDaemons(t, h)
	d.operate(t, "worker", "undrain", h.name)
	d.awaitHealthy(t)
}

func (d *workingDay) upgrade(t *testing.T, newer string) {
	defer d.endOutage(time.Now())
	newer = d.share(t, newer)
	for _, h := range d.hosts {
		h.shell(t, "root", "install "+newer+" /usr/bin/hearth.new; mv /usr/bin/hearth{.new,}\n"+signalMaster("TERM"))
		wantMatches(t, d.startDaemons(t, h), "reload +worker")
		d.awaitHealthy(t)
	}
	before := d.awaitStatus(t, "the status", func(api.ClusterView) string { return "" }).FeatureLevel
	d.operate(t, "operator", "upgrade", "finalize")
	d.awaitStatus(t, "the feature level has risen", func(v api.ClusterView) string {
		if v.FeatureLevel <= before {
			return fmt.Sprint(v.FeatureLevel)
		}
		return ""
	})
}

func (d *workingDay) checkNotebooks(t *testing.T) {
	for user, notebook := range d.notebooks {
		results := regexp.MustCompile(`edit (\d+) gives (\d+) after .*`).FindAllStringSubmatch(notebook.Succeed(t), -1)
		for i, m := range results {
			t.Logf("%s: %s", user, m[0])
			if edit := i + 1; m[1] != strconv.Itoa(edit) || m[2] != strconv.Itoa(28*edit) { // 0 + 1 + ... + 7
				t.Errorf("%s: %s, want edit %d to give %d", user, m[0], edit, 28*edit)
			}
		}
		log := notebook.Log(t)
		ofOutput := strings.Count(log, "warning: Spark has written totals")
		if ofOutput != 1 || strings.Count(log, "warning:")-ofOutput > 1 { // Ann's project has a .env
			t.Errorf("%s has got false or repeated warnings:\n%s", user, log)
		}
		if len(results) < len(d.due) {
			t.Errorf("%s has made only %d edits", user, len(results))
		}
	}
}

func (d *workingDay) checkBackfill(t *testing.T) {
	for day := 1; day <= backfillDays; day++ {
		var amounts [7]int
		for n := range 240 {
			amounts[n%7] += n * day
		}
		var want strings.Builder
		for weekday, amount := range amounts {
			fmt.Fprintln(&want, "hello 1st", weekday, amount)
		}
		name := fmt.Sprint("backfill-", day)
		d.inProject(t, "hearth wait "+name).Succeed(t)
		if got := d.client.shell(t, ann, "hearth logs --stdout "+name); got != want.String() {
			t.Errorf("%s has printed\n%s\nwant\n%s", name, got, want.String())
		}
	}
}

// duringDrain reports whether the drain explains a loss at some time. Its consequences may last for a while.
func (d *workingDay) duringDrain(at time.Time, lasting time.Duration) bool {
	return at.After(d.drainBegan) && at.Before(d.drainEnded.Add(lasting))
}

// checkKilledTasks must follow the end of the backfill.
func (d *workingDay) checkKilledTasks(t *testing.T) {
	killed, err := os.ReadDir(d.tasks)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("the backfill has lost %d tasks", len(killed))
	for _, task := range killed {
		info, err := task.Info()
		if err != nil {
			t.Fatal(err)
		}
		const orphaned = 15 * time.Second // executors outlive a driver that the drain has killed
		if !d.duringDrain(info.ModTime(), orphaned) {
			t.Errorf("%s was killed at %s, and not by the drain", task.Name(), info.ModTime().Format(time.TimeOnly))
		}
	}
	for day := 1; day <= backfillDays && t.Failed(); day++ {
		t.Log(d.client.shell(t, ann, fmt.Sprint("hearth job show -o wide backfill-", day)))
	}
}

// checkStreamKeptAnExecutor covers the time from the first run of the schedules, when the stream had caught up.
func (d *workingDay) checkStreamKeptAnExecutor(t *testing.T) {
	checked := 0
	for _, s := range d.samples(t) {
		const restart = 90 * time.Second // for a new driver and its executor, on two real cores
		if s.at.Before(d.due[0]) || d.duringDrain(s.at, restart) {
			continue
		}
		checked++
		hasExecutor := func(j api.JobView) bool { return j.Name == "clicks" && j.Running > 0 }
		if !slices.ContainsFunc(s.jobs, hasExecutor) {
			t.Errorf("at %s, the stream has no executor", s.at.Format(time.TimeOnly))
		}
	}
	if checked < 50 {
		t.Errorf("only %d samples show the stream", checked)
	}
}

// checkSchedules compares what the runs have logged with the due times, so a lost or a doubled run shows.
func (d *workingDay) checkSchedules(t *testing.T) {
	for _, name := range []string{"sales", "report", "invoices"} {
		var want strings.Builder
		for i, at := range d.due {
			due := at.Unix()
			fmt.Fprintln(&want, due, "started")
			if fails := name == "invoices" && i == 0; !fails {
				fmt.Fprintln(&want, due, "sum", 100*due+4950)
			}
		}
		e2e.StartLogged(t, name, nil, append(d.client.as(serviceAccount), "hearth", "wait", name)...).Succeed(t)
		shown := d.client.shell(t, serviceAccount, "hearth schedule show "+name)
		t.Log(shown)
		// The log of a SQL file is a directory of files.
		logged := d.client.shell(t, "root", fmt.Sprintf("find %s/%s.log -type f ! -name '[._]*' | xargs cat | LC_ALL=C sort", d.shared, name))
		if diff := cmp.Diff(want.String(), logged); diff != "" {
			t.Errorf("the runs of %s (-want +got):\n%s", name, diff)
		}
	}
}

// sample is the list of active jobs at one time.
type sample struct {
	at   time.Time
	jobs []api.JobView
}

func (d *workingDay) samples(t *testing.T) (samples []sample) {
	values := json.NewDecoder(strings.NewReader(e2e.ReadText(t, d.shared+"/lists")))
	for {
		var microseconds int64
		var list api.JobsResponse
		err := errors.Join(values.Decode(&microseconds), values.Decode(&list))
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // the last one may be incomplete
			return samples
		}
		if err != nil {
			t.Fatal(err)
		}
		samples = append(samples, sample{time.UnixMicro(microseconds), list.Jobs})
	}
}

// checkWaits measures how long jobs have lacked a driver or a first executor. The backfill may wait, because its owner
// has other work running.
func (d *workingDay) checkWaits(t *testing.T) {
	samples, full := d.samples(t), 0
	since, longest := map[model.JobID]time.Time{}, map[string]time.Duration{}
	for _, s := range samples {
		if allocatedCores(s.jobs) >= dayCores { // workers may be overbooked
			full++
		}
		for _, job := range s.jobs {
			if job.Wait == nil || job.Live > 0 || strings.HasPrefix(job.Name, "backfill") {
				delete(since, job.ID)
				continue
			}
			if since[job.ID].IsZero() {
				since[job.ID] = s.at
			}
			name, waited := job.User+"'s "+job.Name, s.at.Sub(since[job.ID])
			longest[name] = max(longest[name], waited)
			if claimed := time.Duration(job.Wait.AgeMs) * time.Millisecond; max(waited, claimed) > longWait {
				t.Errorf("at %s, %s has waited for %s, and Hearth says for %s: %s", s.at.Format(time.TimeOnly), name, waited, claimed, job.Wait.Text)
			}
		}
	}
	t.Logf("all cores were allocated in %d of %d samples; the longest waits: %v", full, len(samples), longest)
	if full < len(samples)/2 || len(longest) == 0 {
		t.Error("the cluster was not full, so the day has tested no sharing")
	}
}

// checkNotices wants the one planned failure and its recovery, and nothing about the day's events. The join that the
// failure has stopped has the same webhook, which hears of one cause only once.
func (d *workingDay) checkNotices(t *testing.T) {
	d.receiver.AwaitLog(t, `"recovered"`)
	var got []string
	seen := map[string]bool{}
	for _, m := range regexp.MustCompile(`received (.*)`).FindAllStringSubmatch(d.receiver.Log(t), -1) {
		var n struct {
			ID, Event, Name string
			Due             time.Time `json:"scheduled_time"`
		}
		if err := json.Unmarshal([]byte(m[1]), &n); err != nil {
			t.Fatalf("%s: %v", m[1], err)
		}
		if !seen[n.ID] { // a failover may repeat a delivery
			seen[n.ID], got = true, append(got, fmt.Sprint(n.Name, " ", n.Event, " ", n.Due.Unix()))
		}
	}
	want := []string{fmt.Sprint("invoices failed ", d.due[0].Unix()), fmt.Sprint("invoices recovered ", d.due[1].Unix())}
	if !slices.Equal(got, want) {
		t.Errorf("got the notices %q, want %q:\n%s", got, want, d.receiver.Log(t))
	}
}
