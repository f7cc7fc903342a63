//go:build e2e

package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

func requestContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), e2e.RequestTimeout)
	t.Cleanup(cancel)
	return ctx
}

func acknowledgedWrites(rec *history.Recorder) (count int) {
	for _, op := range rec.Operations() {
		if op.Kind != history.Read && op.Outcome == history.Done {
			count++
		}
	}
	return count
}

// All masters lose power together. Requests that are in flight retry after the restart.
func TestPowerLoss_MastersUnderLoad(t *testing.T) {
	const writesPerCut = 10
	c := e2e.NewClusterOnDisks(t, e2e.Size{Workers: 1})
	monitor := e2e.NewMonitor(t)
	rec := history.NewRecorder()
	submitter, err := c.Access.Client("load", e2e.GRPCAddrs(c.Masters)...)
	if err != nil {
		t.Fatal(err)
	}
	defer submitter.Close()
	load := e2e.StartLoad(t, c, rec, 1, e2e.LoadClients)
	defer load.Stop()
	for cut := range testtier.Size(3, 20) {
		want := acknowledgedWrites(rec) + writesPerCut
		e2e.Eventually(t, e2e.SettleWithin, "the load makes progress", func() string {
			if got := acknowledgedWrites(rec); got < want {
				return fmt.Sprintf("%d acknowledged writes, want %d", got, want)
			}
			return ""
		})
		// The load is random. This submission is acknowledged immediately before the cut.
		last := e2e.LoadApp{
			Spec:    e2e.CommandSpec(fmt.Sprintf("before-cut-%d", cut), 4096, "true"),
			Request: submitter.NewRequestID(),
		}
		load.Register(requestContext(t), e2e.LoadClients, submitter, last)
		c.PowerOff(t, c.Masters...)
		c.PowerOn(t, c.Masters...)
		load.More()
	}
	load.End(t)
	monitor.AwaitHealthy(t, c)
	c.Verify(t, monitor, rec, "")
}

// The whole cluster loses power. One cut serves all kinds of data, because each restart takes seconds.
func TestPowerLoss_ClusterKeepsAcknowledgedData(t *testing.T) {
	c := e2e.NewClusterOnDisks(t, e2e.Size{Workers: 1})
	checkLog := archiveLog(t, c)
	checkUpload := uploadFile(t, c)
	checkGossipKey := installGossipKey(t, c)
	checkSecret := setSecret(t, c)
	c.PowerOff(t, c.Nodes()...)

	c.PowerOn(t, c.Masters...)
	c.TakeToken(t)                  // from the file that the first leader wrote
	t.Run("archived log", checkLog) // while the worker cannot serve it
	c.PowerOn(t, c.Workers...)
	t.Run("upload", checkUpload)
	t.Run("secret", checkSecret)
	if e2e.Secure() {
		t.Run("gossip key", checkGossipKey)
	}
}

// archiveLog returns once the masters have acknowledged the output of a job.
func archiveLog(t *testing.T, c *e2e.Cluster) (check func(*testing.T)) {
	const lines = 20000
	app := submitScript(t, c, fmt.Sprint("seq ", lines))
	wantFinished(t, c, app)
	awaitWorkerStatus(t, c, "the log is archived", func(s e2e.WorkerStatus) bool { return !s.Archiving })
	return func(t *testing.T) {
		r := c.Run(t, "logs", string(app))
		if want := e2e.Numbers(lines); r.Stdout != want {
			t.Errorf("got %d bytes of output, want %d; stderr: %s", len(r.Stdout), len(want), r.Stderr)
		}
	}
}

// uploadFile submits nothing before the cut, so the worker has no copy of the file.
func uploadFile(t *testing.T, c *e2e.Cluster) (check func(*testing.T)) {
	path := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(path, []byte(e2e.Numbers(100000)), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := client.HashFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Client.Upload(requestContext(t), file, nil); err != nil {
		t.Fatal(err)
	}
	return func(t *testing.T) {
		spec := e2e.CommandSpec("upload", 1, "cmp", "data", path)
		spec.Artifacts = []model.Artifact{file.Artifact("data")}
		runJob(t, c, spec)
	}
}

func setSecret(t *testing.T, c *e2e.Cluster) (check func(*testing.T)) {
	for _, value := range []model.Secret{"old", "new"} {
		if err := c.Client.SetSecret(requestContext(t), "db", value); err != nil {
			t.Fatal(err)
		}
	}
	return func(t *testing.T) {
		spec := e2e.CommandSpec("secret", 1, "sh", "-c", `test "$DB" = new`)
		spec.Secrets = map[string]string{"DB": "db"}
		runJob(t, c, spec)
	}
}

// installGossipKey adds a second key to the key ring of each node. It returns nil if gossip is not encrypted.
func installGossipKey(t *testing.T, c *e2e.Cluster) (check func(*testing.T)) {
	if !e2e.Secure() {
		return nil
	}
	awaitKeys := func(t *testing.T, count int) {
		e2e.Eventually(t, e2e.SettleWithin, fmt.Sprintf("each node has %d gossip keys", count), func() string {
			view, err := c.Client.GossipKeys(requestContext(t))
			copies := 0
			for _, key := range view.Keys {
				copies += key.Holders
			}
			if err != nil || copies != count*len(c.Nodes()) {
				return fmt.Sprintf("got %+v, %v", view, err)
			}
			return ""
		})
	}
	awaitKeys(t, 1)
	key := e2e.Hearth(t, "operator", "gossip", "keys", "generate").WantCode(t, 0).Stdout
	change := api.GossipKeyChange{Action: api.GossipKeyInstall, Key: model.Secret(strings.TrimSpace(key))}
	if _, err := c.Client.ChangeGossipKeys(requestContext(t), change); err != nil {
		t.Fatal(err)
	}
	return func(t *testing.T) { awaitKeys(t, 2) }
}

// runJob fails the test unless the command of spec exits with code 0.
func runJob(t *testing.T, c *e2e.Cluster, spec model.JobSpec) {
	t.Helper()
	spec.Kind = model.KindBatch
	spec.Completions = 1
	r, err := c.Client.SubmitJob(requestContext(t), spec)
	if err != nil {
		t.Fatalf("submit %s: %v", spec.Name, err)
	}
	wantFinished(t, c, r.Job)
}

// The worker restarts while no master runs, so only its disk can tell it the term.
func TestPowerLoss_WorkerKeepsItsTerm(t *testing.T) {
	c := e2e.NewClusterOnDisks(t, e2e.Size{Masters: 1, Workers: 1})
	first := awaitWorkerStatus(t, c, "the worker has a term", func(s e2e.WorkerStatus) bool { return s.Term > 0 })
	c.PowerOff(t, c.Masters...)
	c.PowerOn(t, c.Masters...)
	before := awaitWorkerStatus(t, c, "the worker accepts a new term", func(s e2e.WorkerStatus) bool {
		return s.Term > first.Term
	})
	c.PowerOff(t, c.Nodes()...)

	worker := c.Boot(t, c.Workers[0])
	after := awaitWorkerStatus(t, c, "the worker has started", func(s e2e.WorkerStatus) bool {
		return s.Process.PID == worker.Proc.PID
	})
	if after.ID != before.ID || after.Cluster != before.Cluster || after.Term < before.Term {
		t.Errorf("got %+v, want the ID, cluster and term of %+v", after, before)
	}
	if after.Incarnation <= before.Incarnation {
		t.Errorf("got incarnation %d, want more than %d", after.Incarnation, before.Incarnation)
	}
	c.PowerOn(t, c.Masters...)
	c.AwaitReady(t, worker)
}

// awaitWorkerStatus polls the only worker, which need not be ready.
func awaitWorkerStatus(t *testing.T, c *e2e.Cluster, what string, ok func(e2e.WorkerStatus) bool) e2e.WorkerStatus {
	t.Helper()
	var status e2e.WorkerStatus
	e2e.Eventually(t, e2e.SettleWithin, what, func() string {
		r := c.Control(t, c.Workers[0], "status", "-o", "json")
		if r.Stdout == "" {
			return "no status: " + r.Stderr
		}
		r.Decode(t, &status)
		if !ok(status) {
			return fmt.Sprintf("got %+v", status)
		}
		return ""
	})
	return status
}

// A worker syncs its journal about 20 ms after a launch, so it can forget a process that has run. That
// must not repeat the launch; see state.Journal.
func TestPowerLoss_WorkerRepeatsNoLaunch(t *testing.T) {
	c := e2e.NewClusterOnDisks(t, e2e.Size{Masters: 1, Workers: 1})
	service := c.Run(t, "submit", "--detach", "--private-dir", "--retries", "1", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.RunningExecutors(c.AwaitRunning(t, service, 1))[0]

	// The driver stops the worker, which may not have synced the launch yet. The result must be the same either way.
	worker := c.Workers[0]
	starts := filepath.Join(t.TempDir(), "starts")
	script := fmt.Sprintf("kill -STOP %d; echo started >>%s; exec sleep 600", worker.Proc.PID, starts)
	r := c.Run(t, "submit", "--deploy-mode", "cluster", "--memory", "64m", "--", "sh", "-c", script).WantCode(t, 0)
	driver := strings.TrimSpace(r.Stdout)
	e2e.Eventually(t, e2e.SettleWithin, "the driver has started", func() string {
		if text, _ := os.ReadFile(starts); len(text) == 0 {
			return "it has written nothing"
		}
		return ""
	})
	c.PowerOff(t, worker)
	c.PowerOn(t, worker)

	e2e.Eventually(t, e2e.SettleWithin, "the unsupervised driver has ended", func() string {
		if got := e2e.ReadText(t, starts); got != "started\n" {
			t.Fatalf("the driver has run more than once: %q", got)
		}
		if v := c.Driver(t, driver); !v.Errored {
			return fmt.Sprintf("it is %s, want %s", v.State, model.JobFailed)
		}
		return ""
	})
	after := e2e.RunningExecutors(c.AwaitRunning(t, service, 1))[0]
	if after.ID == before.ID {
		t.Errorf("executor %d still counts as running, want a replacement", before.ID)
	}
}
