//go:build e2e && spark

package spark

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// sparkSample has one case for each way to submit to Spark. They also differ on the other axes.
var sparkSample = []deploymentCase{
	{sparkClientMode, tlsAndSecret, ipv4, leaderKilled},
	{sparkClusterRPC, noSecurity, ipv4, leaderPoweredOff},
	{sparkClusterREST, noSecurity, behindNAT, workerDrained},
	{hearthSparkSubmit, requiredTokens, ipv6, leaderPoweredOff},
}

// inSample reports whether make check-all runs the case. The cases without a JVM are cheap.
func (c deploymentCase) inSample() bool { return !c.usesSpark() || slices.Contains(sparkSample, c) }

// Each case runs two tasks on two hosts, one of them the leader's, and holds them at a gate while the
// event happens. Select cases with a pattern such as -run 'Deployment_Matrix/rpc.*ipv6'.
func TestSparkDeployment_Matrix(t *testing.T) {
	for _, c := range sparkSample {
		if !slices.Contains(deploymentCases, c) {
			t.Fatalf("%s is in sparkSample, but not in deploymentCases", c)
		}
	}
	runDeploymentCases(t, deploymentCase.inSample)
}

func TestSparkDeployment_MatrixRemainder(t *testing.T) {
	testtier.Nightly(t)
	runDeploymentCases(t, func(c deploymentCase) bool { return !c.inSample() })
}

// runDeploymentCases runs the selected cases as subtests. Every third case uses the oldest release.
func runDeploymentCases(t *testing.T, selected func(deploymentCase) bool) {
	installs := sparkInstalls(t)
	for n, c := range deploymentCases {
		if !selected(c) {
			continue
		}
		s := installs[len(installs)-1]
		if n%3 == 2 {
			s = installs[0]
		}
		t.Run(c.String(), func(t *testing.T) {
			started := time.Now()
			t.Cleanup(func() { recordDeployment(t, c, s.Version, time.Since(started)) })
			e2e.ShareStartupCaches(t, s)
			runDeploymentCase(t, c, s)
		})
	}
}

// trial is one case in progress.
type trial struct {
	*rig
	deploymentCase
	gate   string   // see Sum.scala
	victim *rigHost // has the leader and one of the tasks
}

func runDeploymentCase(t *testing.T, c deploymentCase, s e2e.SparkInstall) {
	o := rigOptions{security: c.security, addresses: c.addresses}
	if c.usesSpark() {
		o.installs = []e2e.SparkInstall{s}
	}
	if c.usesSpark() && c.submission != hearthSparkSubmit {
		sumJar(t, s) // the compiler would otherwise compete with the daemons
	}
	r := newRig(t, o)
	x := &trial{rig: r, deploymentCase: c, gate: r.tempDir(t), victim: r.leader(t)}
	client, output := x.submit(t)

	x.awaitTasks(t, client, 2)
	app := x.onlyApp(t)
	var before []api.ExecutorView
	x.await(t, "two executors run", func() string {
		if before = e2e.RunningExecutors(x.describe(t, app)); len(before) != 2 {
			return fmt.Sprintf("%+v", before)
		}
		return ""
	})
	if !slices.ContainsFunc(before, x.onVictim) || before[0].Worker == before[1].Worker {
		t.Fatalf("want executors on %s and on another host, got %+v", x.victim.name, before)
	}
	x.inject(t, client, app)
	x.pass(t, "open")
	if c.event == workerDrained { // Spark's driver is still running, so only the drain ends the executor
		x.awaitWorker(t, x.victim, model.WorkerDrained)
	}
	x.pass(t, "exit")

	client.Succeed(t)
	var v api.JobView
	x.await(t, "the application terminates", func() string {
		if v = x.describe(t, app); !v.Terminal {
			return "it is " + string(v.State)
		}
		return ""
	})
	ended := v.State == model.JobFinished
	if v.Kind == model.KindSpark && v.DeployMode == api.DeployClient {
		ended = e2e.IsStopped(v)
	}
	if !ended || v.User != c.owner() {
		t.Errorf("%s is %s (%s) and belongs to %q, want a normal end and %q", app, v.State, v.Reason, v.User, c.owner())
	}
	got := output(v)
	for _, want := range c.results() {
		if n := strings.Count(got, want); n != 1 {
			t.Errorf("the output has %q %d times, want once:\n%s", want, n, e2e.Clip(got))
		}
	}
	x.onlyApp(t)
	x.wantRestarts(t, v)
	x.wantAccount(t)
}

func (c deploymentCase) usesSpark() bool { return c.submission <= hearthSparkSubmit }

func (c deploymentCase) isBatch() bool {
	return c.submission == hearthSubmit || c.submission == httpAPI
}

// owner returns the user whom the cluster must record; see docs/concepts/security.md and docs/operators/spark.md.
func (c deploymentCase) owner() string {
	switch {
	case c.security == requiredTokens, c.security == tlsAndSecret && c.submission == sparkClusterREST:
		return rigSubmitter + "-token"
	case c.security == tlsAndSecret && c.submission >= hearthSparkSubmit:
		return rigSubmitter + "-cert"
	case c.submission == httpAPI:
		return "http"
	}
	return rigSubmitter
}

func (c deploymentCase) results() []string {
	if c.usesSpark() {
		return []string{sumResult}
	}
	return []string{"task 0 computed 10\n", "task 1 computed 11\n"}
}

// inject causes the event, and waits until the cluster has reacted.
func (x *trial) inject(t *testing.T, client *e2e.LoggedProcess, app model.JobID) {
	t.Helper()
	if leader := x.leader(t); leader != x.victim {
		t.Fatalf("the leadership moved from %s to %s without a fault", x.victim.name, leader.name)
	}
	switch x.event {
	case leaderKilled:
		x.victim.master.Kill()
		x.leader(t)
		// Outlast the 4 s after which a leader may give up a worker that has not reconnected.
		e2e.Steady(t, 5*time.Second, "no task restarts", func() string {
			if n := x.tasksStarted(); n != 2 {
				return fmt.Sprint(n, " have started")
			}
			return ""
		})
	case leaderPoweredOff:
		x.victim.PowerOff(t)
		x.awaitTasks(t, client, 3)
		x.awaitWorker(t, x.victim, model.WorkerDead)
	case workerDrained:
		x.drain(t, x.victim)
		x.awaitWorker(t, x.victim, model.WorkerDraining)
		if x.isBatch() {
			break // batch jobs finish where they are
		}
		x.await(t, "the drained executor is replaced", func() string {
			if v := x.describe(t, app); len(slices.DeleteFunc(e2e.RunningExecutors(v), x.onVictim)) != 2 {
				return fmt.Sprintf("%+v", v.Executors)
			}
			return ""
		})
	}
}

// wantRestarts checks that the event cost exactly the tasks and executors that it had to.
func (x *trial) wantRestarts(t *testing.T, v api.JobView) {
	t.Helper()
	least, most, executors := 2, 2, 2
	if x.event == leaderPoweredOff {
		least, most, executors = 3, 3, 3
		if x.usesSpark() {
			most = 4 // if map output was lost, Spark retries the whole stage
		}
	}
	if x.event == workerDrained && !x.isBatch() {
		executors = 3
	}
	if n := x.tasksStarted(); n < least || n > most || len(v.Executors) != executors {
		t.Errorf("%d tasks started, want %d to %d; want %d executors, got %+v", n, least, most, executors, v.Executors)
	}
}

// wantAccount checks that all tasks ran under one UID: an allocated one if their owner is authenticated,
// because the workers have no accounts for users, and otherwise that of hearth-jobs.
func (x *trial) wantAccount(t *testing.T) {
	t.Helper()
	const firstAllocated = 2_010_000_100
	var uids []int
	for _, path := range e2e.Glob(t, x.gate, "started.*") {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		uids = append(uids, int(info.Sys().(*syscall.Stat_t).Uid))
	}
	ok := uids[0] >= firstAllocated
	if !strings.HasPrefix(x.owner(), rigSubmitter+"-") {
		ok = strconv.Itoa(uids[0])+"\n" == x.client.shell(t, "root", "id -u hearth-jobs")
	}
	if !ok || slices.Min(uids) != slices.Max(uids) {
		t.Errorf("the tasks of %s ran under the UIDs %v", x.owner(), uids)
	}
}

func (x *trial) onVictim(e api.ExecutorView) bool { return e.WorkerName == x.victim.name }

func (x *trial) tasksStarted() int {
	files, _ := filepath.Glob(filepath.Join(x.gate, "started.*")) // the pattern is valid
	return len(files)
}

// awaitTasks waits until count tasks have reached the gate. It gives up early if the client fails.
func (x *trial) awaitTasks(t *testing.T, client *e2e.LoggedProcess, count int) {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, fmt.Sprint(count, " tasks start"), func() string {
		if !client.Running() {
			client.Succeed(t)
		}
		if n := x.tasksStarted(); n < count {
			return fmt.Sprint(n, " have started")
		}
		return ""
	})
}

// pass creates a file that tasks or the driver wait for.
func (x *trial) pass(t *testing.T, name string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(x.gate, name), nil, 0o644); err != nil {
		t.Fatal(err)
	}
}

func (x *trial) onlyApp(t *testing.T) model.JobID {
	t.Helper()
	var apps []api.JobView
	x.await(t, "a master lists the application", func() string { // a standby may lag
		if apps = x.jobs(t); len(apps) == 0 {
			return "there is none"
		}
		return ""
	})
	if len(apps) != 1 {
		t.Fatalf("%d applications, want 1: %+v", len(apps), apps)
	}
	return apps[0].ID
}

// submit starts the work. client is the command that waits for it, or only submits it in the case of
// the HTTP API. output returns what the work printed, once it has ended.
func (x *trial) submit(t *testing.T) (client *e2e.LoggedProcess, output func(api.JobView) string) {
	t.Helper()
	task := func(index string) string {
		return fmt.Sprintf("mktemp %s/started.XXXXXX >/dev/null; until [ -e %[1]s/open ]; do sleep 0.2; done; "+
			"echo task %s computed $((%[2]s + 10))", x.gate, index)
	}
	switch x.submission {
	case hearthSubmit:
		client = x.start(t, "hearth", "submit", "--follow", "--private-dir", "--completions", "2", "--prefer", "host="+x.victim.name,
			"--", "sh", "-c", task("$HEARTH_JOB_INDEX"))
	case hearthRun:
		argv := []string{"hearth", "run", "--private-dir", "--jobs", "2", "--prefer", "host=" + x.victim.name}
		if x.addresses == behindNAT {
			argv = append(argv, "--advertise", x.client.public)
		}
		client = x.start(t, append(argv, task("{}"), ":::", "0", "1")...)
	case httpAPI:
		return x.submitHTTP(t, task("$HEARTH_JOB_INDEX"))
	default:
		return x.submitSpark(t)
	}
	return client, func(api.JobView) string { return client.Log(t) }
}

// submitHTTP posts the job to the leader, and later reads its logs through another master.
func (x *trial) submitHTTP(t *testing.T, script string) (*e2e.LoggedProcess, func(api.JobView) string) {
	t.Helper()
	curl := func(h *rigHost, path string, args ...string) *e2e.LoggedProcess {
		url := "https://" + addrs([]*rigHost{h}, "8080") + path
		switch x.security {
		case noSecurity:
			url = strings.Replace(url, "https", "http", 1)
		case tlsAndSecret:
			args = append(args, "--cacert", "tls/ca.pem", "--cert", "tls/cert.pem", "--key", "tls/key.pem")
		case requiredTokens:
			args = append(args, "--cacert", "tls/ca.pem", "--header", "Authorization: Bearer "+x.submitterToken(t))
		}
		return x.start(t, append([]string{"curl", "-sS", "--fail-with-body", "--noproxy", "*", url}, args...)...)
	}
	body, _ := json.Marshal(map[string]any{
		"command": []string{"sh", "-c", script}, "completions": 2, "prefer": map[string]string{"host": x.victim.name},
	})
	return curl(x.victim, "/v1/jobs", "--data", string(body)), func(v api.JobView) (output string) {
		for _, e := range v.Executors {
			if e.Cause == model.CauseClean {
				output += curl(x.others(x.victim)[0], fmt.Sprintf("/v1/logs/%s/%d/stdout", v.ID, e.ID)).Succeed(t)
			}
		}
		return output
	}
}

// submitSpark lists all masters. A cluster-mode driver runs on a host that the event spares.
func (x *trial) submitSpark(t *testing.T) (*e2e.LoggedProcess, func(api.JobView) string) {
	t.Helper()
	conf := e2e.SparkConf{
		"spark.cores.max": "2", "spark.executor.cores": "1", "spark.executor.memory": "512m", "spark.driver.memory": "512m",
		"spark.locality.wait": "0", "spark.decommission.enabled": "true", "spark.ui.enabled": "false",
		"spark.executorEnv.HEARTH_PREFER": "host=" + x.victim.name,
		"spark.hearth.driver.require":     "host=" + x.others(x.victim)[0].name,
	}
	if x.submission == hearthSparkSubmit {
		argv := []string{"hearth", "spark", "submit", "--wait"}
		for _, key := range slices.Sorted(maps.Keys(conf)) {
			argv = append(argv, "--conf", key+"="+conf[key])
		}
		// Only the client host has this file.
		x.client.write(t, "/tmp/sum.py", e2e.ReadText(t, e2e.SparkTestdata(t, "sum.py")))
		return x.start(t, append(argv, "/tmp/sum.py", x.gate)...), func(v api.JobView) string { return x.driverOutput(t, v) }
	}
	url, mode := x.sparkURL(), "cluster"
	conf["spark.master.rest.enabled"] = fmt.Sprint(x.submission == sparkClusterREST)
	switch x.submission {
	case sparkClientMode:
		mode = "client"
	case sparkClusterREST:
		url = "spark://" + addrs(x.hosts, "6066")
		if x.security != noSecurity {
			conf = x.ownSparkConf(t, conf)
		}
	}
	if x.submission == sparkClientMode && x.addresses == behindNAT {
		conf["spark.driver.host"], conf["spark.driver.bindAddress"] = x.client.public, x.client.private
	}
	s := x.spark()
	if mode == "cluster" {
		s.Env = []string{"SPARK_USER=" + rigSubmitter} // spark-submit sends no other user name
	}
	client := s.Start(t, x.sparkConf(t, conf), "spark-submit",
		"--master", url, "--deploy-mode", mode, "--class", "Sum", x.share(t, sumJar(t, x.installs[0])), x.gate)
	if mode == "client" {
		return client, func(api.JobView) string { return client.Log(t) }
	}
	id := client.AwaitLog(t, submittedAs)[1]
	client.Succeed(t)
	return x.start(t, "hearth", "wait", id), func(v api.JobView) string { return x.driverOutput(t, v) }
}

// driverOutput checks that a job's cluster-mode driver ran once, and returns its stdout as its owner
// reads it.
func (x *trial) driverOutput(t *testing.T, app api.JobView) string {
	t.Helper()
	if app.Attempt != 1 || app.User != x.owner() || len(app.Apps) != 1 {
		t.Errorf("got %+v, want a driver of %s with one attempt and one application", app, x.owner())
	}
	return x.hearth(t, rigSubmitter, "logs", string(app.ID)).WantCode(t, 0).Stdout
}
