//go:build e2e && spark

package chaos

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// The size of a worker's cgroups. Each hog asks for a little more and then exits, so it is bounded twice.
const (
	hostMemoryMiB = 2048
	hostProcesses = 1200
)

// ailments makes a worker sick and then runs hogs beside a Spark job. No random fault overlaps, because
// that would excuse the failures and restarts that these checks look for.
func (c *chaosRun) ailments(t *testing.T, round int) {
	t.Helper()
	stopSpark := filepath.Join(t.TempDir(), "stop")
	c.spark.Send(t, fmt.Sprintf(sparkJobs, stopSpark))
	c.sickWorker(t, round)
	c.checkSurvivors(t)
	before := c.survivors(t)
	host := c.victim(t, fault{role: aSparkWorker, tieBreaker: round})
	user, removeUser := c.userOfRound(t, "hog", round)
	defer removeUser()
	// It writes more than the volume holds, because the worker first frees what terminated executors have left.
	hogs := map[string]string{"filled the volume": "for i in $(seq 260); do head -c 2M /dev/zero >>f; sleep 0.05; done; sleep 60"}
	if host.Wrapper == nil {
		t.Log("no CPU, memory or process hogs: they need cgroup v1")
	} else {
		c.cpuHog(t, host, user)
		hogs["short of memory"] = fmt.Sprintf("head -c %dM /dev/zero | tail >/dev/null", hostMemoryMiB)
		hogs["processes and threads"] = fmt.Sprintf("for i in $(seq %d); do sleep 60 & done; wait", hostProcesses)
	}
	for _, reason := range slices.Sorted(maps.Keys(hogs)) {
		if v := c.AwaitEnded(t, submitJob(t, user, host, 1, hogs[reason]), recoverWithin); v.State != model.JobFailed || !strings.Contains(v.Reason, reason) {
			t.Errorf("the hog is %s (%s), want FAILED with %q", v.State, v.Reason, reason)
		}
		if v := c.AwaitEnded(t, submitJob(t, c.Client, host, 1, "head -c 20M /dev/zero >f"), recoverWithin); v.State != model.JobFinished {
			t.Errorf("after %q, the next job on %s is %s: %s", reason, host.node.Name, v.State, v.Reason)
		}
		c.seen["hog: "+reason]++
	}
	if err := os.WriteFile(stopSpark, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.checkSparkJobs(t)
	if diff := cmp.Diff(before, c.survivors(t)); diff != "" {
		t.Errorf("the hogs' neighbors were restarted (-before +after):\n%s", diff)
	}
	c.awaitRecovery(t)
}

// survivors returns the processes of the long-running applications, and the attempts of the drivers.
func (c *chaosRun) survivors(t *testing.T) map[model.JobID]any {
	t.Helper()
	out := map[model.JobID]any{c.spark.App: e2e.PIDs(c.Describe(t, c.spark.App))}
	for app := range c.singletons {
		out[app] = e2e.PIDs(c.Describe(t, app))
	}
	for id := range c.drivers {
		d, err := c.Client.Job(t.Context(), api.JobRequest{ID: string(id), RecordOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		out[id] = d.Attempt
	}
	return out
}

// submitJob submits a script without retries. A nil host means any worker.
func submitJob(t *testing.T, user *client.Client, host *chaosHost, cores int, script string) model.JobID {
	t.Helper()
	spec := e2e.CommandSpec("ailment", 1, "sh", "-c", script)
	spec.Kind, spec.Completions, spec.Profile.Cores = model.KindBatch, 1, cores
	if host != nil {
		spec.Require = map[string]string{"host": host.node.Name}
	}
	r, err := user.SubmitJob(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	return r.Job
}

// sickWorker lets two users' jobs fail on the worker that the scheduler prefers, and kills a master halfway.
func (c *chaosRun) sickWorker(t *testing.T, round int) {
	t.Helper()
	ann, removeAnn := c.userOfRound(t, "ann", round)
	defer removeAnn()
	bob, removeBob := c.userOfRound(t, "bob", round)
	defer removeBob()
	users := []*client.Client{ann, bob}
	sick := c.AwaitEnded(t, submitJob(t, c.Client, nil, 1, "true"), recoverWithin).Executors[0].Worker
	failed := 0
	for n := range 30 {
		if n == 15 {
			c.inject(t, fault{kind: slices.IndexFunc(faultKinds, func(k faultKind) bool { return k.name == "kill" }), role: theLeader})()
			c.awaitRecovery(t)
		}
		app := submitJob(t, users[n%2], nil, 1, "test $HEARTH_WORKER_ID != "+string(sick))
		if c.AwaitEnded(t, app, recoverWithin).State != model.JobFinished {
			failed++
		}
	}
	if c.seen["jobs failed by a sick worker"] += failed; failed == 0 || failed > 10 {
		t.Errorf("%d of 30 jobs failed on the sick worker, want 1 to 10", failed)
	}
	c.await(t, "the sick worker has an alarm", func() string {
		alarms := c.Status(t).Alarms
		if slices.ContainsFunc(alarms, func(a api.AlarmView) bool { return a.Kind == api.AlarmWorkerUnhealthy && a.Subject == string(sick) }) {
			return ""
		}
		return fmt.Sprint(alarms)
	})
	c.undrain(t)
}

// cpuHog runs 12 busy processes with one core against one with three, on the same CPU.
func (c *chaosRun) cpuHog(t *testing.T, host *chaosHost, user *client.Client) {
	t.Helper()
	const spin = `cpu=$(grep Cpus_allowed_list /proc/self/status | grep -o '[0-9]*$')
for i in $(seq %d); do timeout 60 taskset -c $cpu sh -c 'while :; do :; done' & done; wait`
	hog, neighbor := submitJob(t, user, host, 1, fmt.Sprintf(spin, 12)), submitJob(t, c.Client, host, 3, fmt.Sprintf(spin, 1))
	c.AwaitRunning(t, hog, 1)
	c.AwaitRunning(t, neighbor, 1)
	start := host.cpuTicks()
	var hogs, neighbors int
	c.await(t, "the jobs have used two CPU-seconds", func() string {
		now := host.cpuTicks()
		if hogs, neighbors = now[hog]-start[hog], now[neighbor]-start[neighbor]; hogs+neighbors < 200 {
			return fmt.Sprint(hogs, " and ", neighbors, " ticks")
		}
		return ""
	})
	if t.Logf("CPU ticks: hog %d, neighbor %d", hogs, neighbors); hogs > neighbors {
		t.Error("the hog got more CPU time than a neighbor with three times its cores")
	}
	for _, app := range []model.JobID{hog, neighbor} {
		if err := c.Client.KillJob(t.Context(), app, "it was measured"); err != nil {
			t.Error(err)
		}
	}
	c.seen["hog: CPU"]++
}

// cpuTicks returns the user time of each application's processes.
func (h *chaosHost) cpuTicks() map[model.JobID]int {
	const utime = 11 // among the fields after the name
	ticks := map[model.JobID]int{}
	for _, p := range h.processes() {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID)) // it may have exited
		if _, fields, ok := strings.Cut(string(stat), ") "); ok {
			n, _ := strconv.Atoi(strings.Fields(fields)[utime])
			ticks[model.JobID(p.App)] += n
		}
	}
	return ticks
}
