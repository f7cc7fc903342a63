//go:build e2e && spark

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
)

const (
	// roundLength is the time between checks, which need the full record of each of the round's applications.
	// The round's users share the 200 terminated ones that the cluster retains, and the operator's fit into that share.
	roundLength = 3 * time.Minute
	// conclusiveRun is long enough for every kind of fault to take effect.
	conclusiveRun = 10 * time.Minute
	batchEvery    = 5 * time.Second
	// gpus is the number on all workers. Only they are scarce, so preemption spares the other load.
	gpus = 6
)

// sparkJobs runs shuffles until a file exists and returns their results. Job n multiplies the input
// by n. The tasks sleep, so that every fault meets a running job without much CPU time.
const sparkJobs = `
def slowly(rows):
    time.sleep(2)
    return rows

results = []
while not results or not os.path.exists(%q):
    n = len(results) + 1
    pairs = sc.parallelize(range(1000), 4).mapPartitions(slowly).map(lambda i: (i %% 3, i * n))
    sums = pairs.reduceByKey(lambda a, b: a + b, 2).mapPartitions(slowly).collect()
    results.append([total for _, total in sorted(sums)])
results`

// chaosRun is a cluster, the applications that must survive all rounds, and the totals so far.
type chaosRun struct {
	*chaosCluster
	spark      *e2e.SparkDriver
	singletons map[model.JobID]string // the path of each one's log
	// drivers are supervised. The value is the path of the log of a singleton, and otherwise empty.
	drivers map[model.JobID]string
	seen    map[string]int
	// greedy holds the GPUs that Spark leaves. It exists only with the fair policy.
	greedy model.JobID
	// firstDue is the schedule's first due time.
	firstDue string
}

// TestChaos_RandomFaults runs rounds of random faults under load, and checks the guarantees in
// docs/concepts/reliability.md after each. The seed determines the schedule, not the timing of the daemons.
func TestChaos_RandomFaults(t *testing.T) {
	if os.Getenv("HEARTH_E2E_ISOLATED") == "" {
		t.Skip("changes the network of its own process: make -C test/e2e chaos runs it in a namespace")
	}
	total, err := time.ParseDuration(os.Getenv("HEARTH_CHAOS"))
	if err != nil || total < 30*time.Second {
		t.Fatalf("CHAOS=%s: want a duration of at least 30s, such as 30m", os.Getenv("HEARTH_CHAOS"))
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("HEARTH_CHAOS_SEED"), fmt.Sprint(rand.Uint32())), 10, 64)
	if err != nil {
		t.Fatalf("CHAOS_SEED: want a non-negative integer: %v", err)
	}
	policy := model.SchedulingPolicy(os.Getenv("HEARTH_CHAOS_POLICY"))
	t.Logf("make -C test/e2e chaos CHAOS=%s CHAOS_SEED=%d CHAOS_POLICY=%s", total, seed, policy)
	install := e2e.FindSpark(t, os.Getenv("HEARTH_CHAOS_SPARK"))
	c := &chaosRun{chaosCluster: newChaosCluster(t, chaosLogs(t, seed), install), seen: map[string]int{}}
	c.awaitRecovery(t)
	baseline := c.baseline(t)
	c.startSingletons(t)
	c.startDrivers(t)
	c.startSpark(t, install)
	c.share(t, policy)
	c.startSchedule(t)

	rnd := rand.New(rand.NewPCG(seed, 0))
	for n, left := 1, total; left > 0; n, left = n+1, left-roundLength {
		c.round(t, n, newSchedule(rnd, min(left, roundLength)), seed+uint64(n))
		c.ailments(t, n)
		if t.Failed() {
			return
		}
	}
	c.checkCoverage(t, total)
	if err := c.Client.ChangeSchedule(t.Context(), api.ScheduleRef{Name: scheduledJob}, model.ScheduleDelete); err != nil {
		t.Fatal(err)
	}
	c.spark.Finish(t, c.Cluster)
	c.spark.Kill()
	if err := c.Client.KillDrivers(t.Context(), "the test is over"); err != nil {
		t.Fatal(err)
	}
	c.KillAll(t)
	c.awaitRecovery(t)
	c.awaitBaseline(t, baseline)
	c.shutDown(t)
}

// chaosLogs returns a new directory that is kept if the test fails.
func chaosLogs(t *testing.T, seed uint64) string {
	t.Helper()
	dir := e2e.RepoPath(fmt.Sprintf(".cache/chaos/%s-seed-%d", time.Now().Format("0102-150405"), seed))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Log("logs are in", dir)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("logs are kept in", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func (c *chaosRun) startSingletons(t *testing.T) {
	t.Helper()
	c.singletons = map[model.JobID]string{}
	for n := range 3 {
		name := fmt.Sprintf("singleton-%d", n+1)
		path := filepath.Join(c.Dir, name)
		spec := e2e.CommandSpec(name, 1, "sh", "-c", singletonScript, path)
		spec.Disconnect = model.DisconnectSingleton
		ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
		r, err := c.Client.SubmitJob(ctx, spec)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		c.singletons[r.Job] = path
	}
}

// StartDrivers submits a supervised driver with the default policy, and one that is a singleton.
func (c *chaosRun) startDrivers(t *testing.T) {
	t.Helper()
	c.drivers = map[model.JobID]string{}
	for _, path := range []string{"", filepath.Join(c.Dir, "singleton-driver")} {
		spec := model.JobSpec{Name: "supervised", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}, Supervise: true}
		spec.Command.Argv = []string{"sleep", "infinity"}
		if path != "" {
			spec.Disconnect, spec.Command.Argv = model.DisconnectSingleton, []string{"sh", "-c", singletonScript, path}
		}
		ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
		r, err := c.Client.SubmitJob(ctx, spec)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		c.drivers[r.Job] = path
	}
}

func (c *chaosRun) startSpark(t *testing.T, s e2e.SparkInstall) {
	t.Helper()
	s.Host = clientAddr
	own, err := c.Client.SparkSecret(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.spark = s.StartIdleDriver(t, e2e.SparkAuthenticated(e2e.SparkConf{
		"spark.network.crypto.enabled":       "true",
		"spark.authenticate.secret":          own.Secret.Reveal(),
		"spark.cores.max":                    "2",
		"spark.executor.resource.gpu.amount": "1",
		"spark.task.resource.gpu.amount":     "1",
		// By default Spark gives up after four failures, and waits minutes for a lost host's blocks.
		"spark.task.maxFailures":                     "1000",
		"spark.stage.maxConsecutiveAttempts":         "1000",
		"spark.shuffle.io.maxRetries":                "1",
		"spark.shuffle.io.connectionTimeout":         "15s",
		"spark.shuffle.io.connectionCreationTimeout": "15s",
	}))
	t.Cleanup(func() { _ = os.WriteFile(filepath.Join(c.Dir, "spark-driver.txt"), []byte(c.spark.Log(t)), 0o600) })
	c.spark.StartContext(t, e2e.SparkURL(c.Masters...), nil)
	c.spark.AwaitExecutors(t, 2)
}

// share sets the policy and adds a queue. With the fair policy, it also adds a user who takes the free
// GPUs, so that urgent jobs must preempt its executors, and the large ones also Spark's.
func (c *chaosRun) share(t *testing.T, policy model.SchedulingPolicy) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
	defer cancel()
	err := c.Client.SetSettings(ctx, map[string]string{
		model.SettingPolicy: string(policy), model.SettingPreemptAfter: "1s", model.SettingPreemptGrace: "5s",
		model.QueueSetting("urgent", model.OptionPriority): "10",
	})
	if err != nil {
		t.Fatalf("CHAOS_POLICY=%s: %v", policy, err)
	}
	if policy != model.PolicyFair {
		return
	}
	spec := e2e.CommandSpec("greedy", 1, "sleep", "infinity")
	spec.Executors, spec.Profile.Resources = gpus, map[string]int{"gpu": 1}
	r, err := c.NewUser(t, "greedy").SubmitJob(ctx, spec)
	if err != nil {
		t.Fatal(err)
	}
	c.greedy = r.Job
	c.AwaitRunning(t, c.greedy, gpus-2)
}

// userOfRound adds a user, whom the caller must remove before the next round. Otherwise, the records of the user's jobs
// would take the room that later rounds need (see roundLength), and the leak check would count the client's connections.
func (c *chaosRun) userOfRound(t *testing.T, name string, round int) (cl *client.Client, remove func()) {
	t.Helper()
	name = fmt.Sprint(name, "-", round)
	cl = c.NewUser(t, name)
	return cl, func() {
		ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
		defer cancel()
		if err := errors.Join(cl.Close(), c.Client.RemoveUser(ctx, name)); err != nil {
			t.Errorf("remove %s: %v", name, err)
		}
	}
}

// round plays a schedule under load, waits for the cluster to recover and checks the results.
func (c *chaosRun) round(t *testing.T, n int, schedule []fault, seed uint64) {
	t.Helper()
	var plan strings.Builder
	for _, f := range schedule {
		fmt.Fprint(&plan, "\n", f)
	}
	t.Logf("round %d:%s", n, &plan)
	stopSpark := filepath.Join(t.TempDir(), "stop")
	c.spark.Send(t, fmt.Sprintf(sparkJobs, stopSpark))
	requests := &e2e.Load{Prefix: fmt.Sprintf("load-%d", n), Every: 200 * time.Millisecond, Rec: history.NewRecorder()}
	requests.Start(t, c.Cluster, seed, 4)
	defer requests.Stop()
	hurried, removeHurried := c.userOfRound(t, "hurried", n)
	defer removeHurried()
	batch := c.startBatch(fmt.Sprintf("batch-%d", n), hurried)
	defer batch.Stop()
	counters := c.startCounters(t)
	stopDeployers := c.startDeployers(t, seed)
	defer stopDeployers()
	stopFlood := c.startFlood(t, n)
	defer stopFlood()

	c.play(t, schedule, requests.More)

	healed := time.Now()
	if err := os.WriteFile(stopSpark, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.removeFlooder(t, n)
	stopFlood()
	requests.End(t)
	batch.End(t)
	stopDeployers()
	c.undrain(t)
	c.awaitRecovery(t)
	c.checkBatchJobs(t, batch.Rec.Operations())
	c.checkSurvivors(t)
	c.checkDrivers(t)
	c.checkReplaced(t)
	c.checkSchedule(t)
	c.checkSparkJobs(t)
	c.checkArchive(t, counters)
	c.awaitRecovery(t)
	c.Verify(t, c.monitor, requests.Rec, "")
	for _, op := range requests.Rec.Operations() {
		if op.Client < e2e.ReplicaClient && op.Outcome == history.Done {
			c.seen["acknowledged: "+string(op.Kind)]++
		}
	}
	c.CheckLogs(t)
	for _, a := range c.apps(t) {
		if !a.Terminal && strings.HasPrefix(a.Name, "load-") {
			ctx, cancel := context.WithTimeout(context.Background(), recoverWithin)
			if err := c.Client.KillJob(ctx, a.ID, "the round is over"); err != nil {
				t.Error(err)
			}
			cancel()
		}
	}
	t.Logf("round %d was checked %s after its last fault", n, time.Since(healed).Round(time.Second))
}

// undrain ends the drains that could not be ended on time.
func (c *chaosRun) undrain(t *testing.T) {
	t.Helper()
	var all api.WorkerChoice
	for _, w := range c.Workers {
		all.IDs = append(all.IDs, w.ID)
	}
	c.await(t, "the workers are undrained", func() string {
		ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
		defer cancel()
		if _, err := c.Client.UndrainWorkers(ctx, all); err != nil {
			return err.Error()
		}
		return ""
	})
}

// play injects and heals each fault on time, and calls injected after each injection.
func (c *chaosRun) play(t *testing.T, schedule []fault, injected func()) {
	t.Helper()
	type event struct {
		at time.Duration
		do func()
	}
	var events []event
	for _, f := range schedule {
		var heal func()
		events = append(events, event{f.from, func() { heal = c.inject(t, f); injected() }}, event{f.to, func() { heal() }})
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	start := time.Now()
	for _, e := range events {
		<-time.After(time.Until(start.Add(e.at)))
		c.wantRunning(t)
		e.do()
	}
}

func (c *chaosRun) inject(t *testing.T, f fault) (heal func()) {
	t.Helper()
	kind, victim := faultKinds[f.kind], c.victim(t, f)
	peers := slices.DeleteFunc(slices.Clone(c.hosts), func(h *chaosHost) bool {
		return h == victim || (f.peers != allHosts && !h.isMaster())
	})
	if f.peers == oneMaster {
		peers = []*chaosHost{peers[f.tieBreaker%len(peers)]}
	}
	const clock = "15:04:05.000"
	t.Logf("%s #%d %s: %s", time.Now().Format(clock), f.id, victim.node.Name, kind.name)
	victim.faulty = true
	undo := kind.inject(t, f, victim, peers)
	return func() {
		effective := undo()
		if effective {
			c.seen["fault: "+kind.name]++
		}
		if kind.fatal {
			victim.start(t)
		}
		victim.faulty = false
		t.Logf("%s #%d healed; took effect: %t", time.Now().Format(clock), f.id, effective)
	}
}

// victim returns a host with the fault's role. If all of those are faulty or spared, it returns
// another master or worker.
func (c *chaosRun) victim(t *testing.T, f fault) *chaosHost {
	t.Helper()
	var preferred, eligible []*chaosHost
	for _, h := range c.hosts {
		if h.faulty || (h.spared && faultKinds[f.kind].fatal) || h.isMaster() != (f.role == theLeader || f.role == aStandby) {
			continue
		}
		eligible = append(eligible, h)
		if c.hasRole(t, h, f.role) {
			preferred = append(preferred, h)
		}
	}
	if len(preferred) > 0 {
		eligible = preferred
	}
	return eligible[f.tieBreaker%len(eligible)]
}

func (c *chaosRun) hasRole(t *testing.T, h *chaosHost, role string) bool {
	t.Helper()
	if h.isMaster() {
		s, err := c.monitor.Status(t, h.node)
		return err == nil && (string(s.Leader) == h.node.ID) == (role == theLeader)
	}
	return slices.ContainsFunc(h.processes(), func(p e2e.FoundProc) bool {
		switch role {
		case aSparkWorker:
			return p.App == string(c.spark.App)
		case aDriverWorker:
			return p.Driver != ""
		}
		return c.singletons[model.JobID(p.App)] != ""
	})
}

// startBatch submits a short job array every batchEvery. Each run appends INDEX:NAME to the ledger.
// Every third job belongs to hurried, is urgent and needs GPUs.
func (c *chaosRun) startBatch(prefix string, hurried *client.Client) *e2e.Load {
	ctx, stop := context.WithCancel(context.Background())
	l := &e2e.Load{Rec: history.NewRecorder(), Stop: stop}
	l.Done.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			name := fmt.Sprintf("%s-%d", prefix, n)
			spec := e2e.CommandSpec(name, 1, "sh", "-c", `sleep 3 && echo "$HEARTH_JOB_INDEX:$1" >>"$0"`, c.ledger(), name)
			spec.Executors, spec.Completions = 2, 3
			spec.Kind, spec.Retries = model.KindBatch, 3
			cl := c.Client
			if n%3 == 0 {
				cl, spec.Queue, spec.Profile.Resources = hurried, "urgent", map[string]int{"gpu": 1}
				spec.Executors = 1 + n/3%(gpus-1)
				spec.Completions = spec.Executors
			}
			limited, cancel := context.WithTimeout(context.Background(), e2e.LoadTimeout)
			l.Register(limited, 0, cl, e2e.LoadApp{Spec: spec, Request: cl.NewRequestID()})
			cancel()
			select {
			case <-ctx.Done():
			case <-time.After(batchEvery):
			}
		}
	})
	return l
}

func (c *chaosRun) ledger() string { return filepath.Join(c.Dir, "ledger") }

func (c *chaosRun) checkBatchJobs(t *testing.T, submissions []history.Operation) {
	t.Helper()
	c.await(t, "every submitted batch job finishes", func() string {
		apps := c.apps(t)
		ledger, _ := os.ReadFile(c.ledger()) // it may not exist yet
		return strings.Join(checkBatch(submissions, apps, string(ledger)), "\n")
	})
	for _, op := range submissions {
		if op.Outcome == history.Done {
			c.seen["batch jobs"]++
		}
	}
}

// checkSurvivors checks that the singletons and the Spark application have all their executors
// again, and that no singleton has overlapped with its replacement.
func (c *chaosRun) checkSurvivors(t *testing.T) {
	t.Helper()
	await := func(app model.JobID, executors int) (v api.JobView) {
		c.await(t, string(app)+" runs", func() string {
			if v = c.Describe(t, app); v.Terminal {
				t.Fatalf("%s (%s) is %s: %s", v.Name, app, v.State, v.Reason)
			}
			if len(e2e.RunningExecutors(v)) != executors {
				return fmt.Sprintf("%s has %+v", v.Name, e2e.LiveExecutors(v))
			}
			return ""
		})
		return v
	}
	c.seen["Spark executors replaced"] = 0
	for cause, n := range await(c.spark.App, 2).EndedExecutors {
		if cause == model.CausePreempted {
			c.seen["Spark executors preempted"] = n
		} else {
			c.seen["Spark executors replaced"] += n
		}
	}
	if c.greedy != "" {
		c.seen["service executors preempted"] = await(c.greedy, gpus-2).EndedExecutors[model.CausePreempted]
	}
	c.seen["singletons replaced"] = 0
	for app, path := range c.singletons {
		await(app, 1)
		starts, violations := checkSingleton(e2e.ReadText(t, path))
		if len(violations) > 0 {
			t.Errorf("%s (%s): %q", filepath.Base(path), app, violations)
		}
		c.seen["singletons replaced"] += starts - 1
	}
}

// checkDrivers checks that each supervised driver is down to one process, that of its latest attempt,
// and that the singleton has never overlapped.
func (c *chaosRun) checkDrivers(t *testing.T) {
	t.Helper()
	for id, path := range c.drivers {
		var v api.JobView
		c.await(t, string(id)+" runs", func() string {
			ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
			defer cancel()
			job, err := c.Client.Job(ctx, api.JobRequest{ID: string(id), Strong: true, RecordOnly: true})
			if err != nil {
				return err.Error()
			}
			v = job
			if v.Terminal {
				t.Fatalf("%s is %s: %s", id, v.State, v.Reason)
			}
			procs := e2e.ScanProcs(map[string]bool{"HEARTH_DRIVER_ID=" + string(id): true})
			if len(procs) != 1 || !slices.ContainsFunc(v.Attempts, func(a api.ExecutorView) bool {
				return a.State == model.ExecutorRunning && a.PID == procs[0].PID
			}) {
				return fmt.Sprintf("it is %s at attempt %d (%s) with the processes %v", v.State, v.Attempt, v.Reason, procs)
			}
			return ""
		})
		if path == "" {
			c.seen["default driver relaunched"] = v.Attempt - 1
			continue
		}
		c.seen["singleton driver relaunched"] = v.Attempt - 1
		if _, violations := checkSingleton(e2e.ReadText(t, path)); len(violations) > 0 {
			t.Errorf("singleton driver %s: %q", id, violations)
		}
	}
}

func (c *chaosRun) checkSparkJobs(t *testing.T) {
	t.Helper()
	value, traceback := c.spark.Receive(t)
	var results [][3]int
	if err := json.Unmarshal([]byte(value), &results); err != nil || len(results) == 0 {
		t.Fatalf("a Spark job failed: %s", e2e.Clip(e2e.StackFrames.ReplaceAllString(traceback, "")))
	}
	for i, got := range results {
		n := i + 1
		if want := [3]int{166833 * n, 166167 * n, 166500 * n}; got != want {
			t.Errorf("Spark job %d returned %v, want %v", n, got, want)
		}
	}
	// The last job may have run after the faults.
	c.seen["Spark jobs"] += len(results) - 1
}

// checkCoverage fails a run that proves nothing because the workload or a kind of fault was idle.
func (c *chaosRun) checkCoverage(t *testing.T, total time.Duration) {
	t.Helper()
	_, status := c.monitor.AwaitHealthy(t, c.Cluster)
	c.seen["elections"] = int(status.Term) - 2 // the first leader has term 2
	want := []string{"batch jobs", "archived logs", "acknowledged: register", "acknowledged: set target", "acknowledged: read"}
	want = append(want, "flood: accepted", "flood: refused")
	if c.greedy != "" {
		want = append(want, "service executors preempted")
	}
	if c.greedy != "" && total >= conclusiveRun {
		want = append(want, "Spark executors preempted")
	}
	if total >= conclusiveRun {
		want = append(want, "acknowledged: kill", "Spark jobs", "Spark executors replaced", "singletons replaced", "elections")
		want = append(want, "default driver relaunched", "singleton driver relaunched", "scheduled runs", "versions replaced")
		for _, kind := range faultKinds {
			want = append(want, "fault: "+kind.name)
		}
	}
	for _, name := range want {
		if c.seen[name] <= 0 {
			t.Errorf("the run had none of %q", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.seen)) {
		t.Logf("%6d %s", c.seen[name], name)
	}
}
