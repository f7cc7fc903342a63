//go:build linux

package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd"
)

const (
	kindApp      = "application"
	kindExecutor = "executor"
	kindDriver   = "driver"
	kindWorker   = "worker"
)

// simCLI runs commands against a simulated cluster and records the states they display.
type simCLI struct {
	t    *testing.T
	c    *testcluster.Cluster
	s    cmdutil.Streams
	addr string
	seen map[string]map[string]bool // by kind and state
	over map[string]bool            // terminated IDs that were already checked
}

func newSimCLI(t *testing.T, c *testcluster.Cluster, m *testcluster.Master) *simCLI {
	s := &simCLI{t: t, c: c, addr: m.GRPCAddr(), seen: make(map[string]map[string]bool), over: make(map[string]bool)}
	s.s.In, s.s.Env, s.s.Dialer = strings.NewReader(""), []string{"HOME=/nonexistent"}, c.Net.Host("operator").Dial
	s.s.Err = io.Discard
	return s
}

// run executes a command that must succeed and returns its output.
func (s *simCLI) run(args ...string) string {
	s.t.Helper()
	var out, errs bytes.Buffer
	streams := s.s
	streams.Out, streams.Err = &out, &errs
	if code := execute(context.Background(), append(args, "--masters", s.addr), streams); code != cmdutil.ExitOK {
		s.t.Fatalf("hearth %s: exit code %d: %s", strings.Join(args, " "), code, errs.String())
	}
	return out.String()
}

// runJSON runs a command with -o json and decodes the output.
func runJSON[T any](s *simCLI, args ...string) T {
	s.t.Helper()
	var v T
	if err := json.Unmarshal([]byte(s.run(append(args, "-o", "json")...)), &v); err != nil {
		s.t.Fatalf("hearth %s: %v", strings.Join(args, " "), err)
	}
	return v
}

// record is one list entry. column is the zero-based table column of its state, and shown is the word there.
type record struct {
	kind, id, state, shown string
	column                 int
	active, terminal       bool
}

// rows counts the table rows that have r's ID and state, and all rows that have r's ID.
func rows(table string, r record) (right, all int) {
	for line := range strings.Lines(table) {
		cells := strings.Fields(line)
		if strings.HasPrefix(line, "EXECUTOR ") { // it has more columns than a driver's attempts
			r.column = slices.Index(cells, "STATE")
		}
		if strings.HasPrefix(line, "ID ") { // a table of jobs does not always have the same columns
			r.column = slices.Index(cells, "STATE")
		}
		if len(cells) <= r.column || cells[0] != r.id {
			continue
		}
		all++
		if cells[r.column] == r.shown {
			right++
		}
	}
	return right, all
}

// checkLists verifies that each record appears once in the full list, appears in the active list
// only if it is active, and has the same state in table and JSON output.
func checkLists(active, every []record, activeTable, everyTable string) error {
	var errs []error
	count := func(list []record, id string) (n int) {
		for _, r := range list {
			if r.id == id {
				n++
			}
		}
		return n
	}
	for _, r := range every {
		inActive := 0
		if r.active {
			inActive = 1
		}
		if n, m := count(every, r.id), count(active, r.id); n != 1 || m != inActive || r.active == r.terminal {
			errs = append(errs,
				fmt.Errorf("%s %s, %s: listed %d times in all and %d times as active, with active %t and terminal %t",
					r.kind, r.id, r.state, n, m, r.active, r.terminal))
		}
		if right, all := rows(everyTable, r); right != 1 || all != 1 {
			errs = append(errs, fmt.Errorf("%s %s, %s: %d rows with that state of %d in\n%s", r.kind, r.id, r.state, right, all, everyTable))
		}
		if right, all := rows(activeTable, r); right != inActive || all != inActive {
			errs = append(errs, fmt.Errorf("%s %s, %s: %d rows with that state of %d among the active in\n%s", r.kind, r.id, r.state, right, all, activeTable))
		}
	}
	return errors.Join(errs...)
}

func appRecords(list []api.JobView) []record {
	var out []record
	for _, a := range list {
		out = append(out, record{kindApp, string(a.ID), string(a.State), a.ShownState(), 3, a.Active, a.Terminal})
	}
	return out
}

// attemptRecords converts the executors of an application or the attempts of a driver.
func attemptRecords(list []api.ExecutorView) (active, every []record) {
	for _, e := range list {
		r := record{kindExecutor, fmt.Sprint(e.ID), string(e.State), e.ShownState(), 1, e.Active, e.Terminal}
		every = append(every, r)
		if r.active {
			active = append(active, r)
		}
	}
	return active, every
}

// withoutEnded removes the rows of terminal records from a table.
func withoutEnded(table string, every []record) string {
	var b strings.Builder
	for line := range strings.Lines(table) {
		cells := strings.Fields(line)
		ended := len(cells) > 1 && slices.ContainsFunc(every, func(r record) bool { return r.id == cells[0] && r.terminal })
		if !ended {
			b.WriteString(line)
		}
	}
	return b.String()
}

// read runs every list command once.
func (s *simCLI) read() (found []record, err error) {
	var errs []error
	note := func(active, every []record, activeTable, everyTable string) {
		errs = append(errs, checkLists(active, every, activeTable, everyTable))
		found = append(found, every...)
	}
	apps := runJSON[api.JobsResponse](s, "job", "list", "--all").Jobs
	note(appRecords(runJSON[api.JobsResponse](s, "job", "list").Jobs), appRecords(apps), s.run("job", "list"), s.run("job", "list", "--all"))
	for _, a := range apps {
		if s.over[string(a.ID)] {
			continue
		}
		s.over[string(a.ID)] = a.Terminal && a.Cores == 0
		job := runJSON[api.JobView](s, "job", "show", string(a.ID))
		processes, table := job.Executors, s.run("job", "show", string(a.ID))
		if job.Driver != nil {
			processes = job.Attempts
			if strings.Contains(table, "\nkilling ") != job.Killing || job.State != a.State {
				errs = append(errs, fmt.Errorf("job %s is listed as %s with killing %t, and job show prints\n%s", a.ID, a.State, job.Killing, table))
			}
			found = append(found, record{kind: kindDriver, id: string(job.ID), state: string(driverstate.OfView(&job))})
		}
		active, every := attemptRecords(processes)
		note(active, every, withoutEnded(table, every), table)
	}
	// There is only one list of workers.
	var workers []record
	for _, w := range runJSON[cluster.WorkersView](s, "worker", "list").Workers {
		if gone := w.State == model.WorkerDead || w.State == model.WorkerLeft; w.Active == gone {
			errs = append(errs, fmt.Errorf("worker %s is %s with active %t", w.ID, w.State, w.Active))
		}
		workers = append(workers, record{kindWorker, string(w.ID), string(w.State), string(w.State), 1, true, false})
	}
	note(workers, workers, s.run("worker", "list"), s.run("worker", "list", "-o", "wide"))
	return found, errors.Join(errs...)
}

// check verifies all lists against a single state of the cluster.
func (s *simCLI) check() {
	s.t.Helper()
	for range 100 {
		before := s.c.View().Index()
		found, err := s.read()
		if s.c.View().Index() != before {
			continue // the state changed between two commands
		}
		if err != nil {
			s.t.Error(err)
		}
		for _, r := range found {
			if s.seen[r.kind] == nil {
				s.seen[r.kind] = make(map[string]bool)
			}
			s.seen[r.kind][r.state] = true
		}
		return
	}
	s.t.Error("cluster state kept changing while the lists were read")
}

// await waits for a state and then checks the lists.
func await[S ~string](s *simCLI, what string, want S, now func(v *fsm.View) S) {
	s.t.Helper()
	s.c.Until(what+" is "+string(want), 40*time.Second, func() error {
		if got := now(s.c.View()); got != want {
			return fmt.Errorf("state is %q", got)
		}
		return nil
	})
	s.check()
}

func (s *simCLI) app(id model.JobID, want model.JobState) {
	s.t.Helper()
	await(s, string(id), want, func(v *fsm.View) model.JobState {
		a, ok := v.Job(id)
		if !ok {
			return ""
		}
		return a.State
	})
}

// executor awaits a state of an application's first executor.
func (s *simCLI) executor(id model.JobID, want model.ExecutorState) {
	s.t.Helper()
	await(s, string(id)+"/0", want, func(v *fsm.View) model.ExecutorState {
		if e, ok := v.Executor(model.ExecutorRef{Job: id}); ok {
			return e.State
		}
		if a, ok := v.Job(id); ok && len(a.Finished) > 0 {
			return a.Finished[0].State
		}
		return ""
	})
}

func (s *simCLI) driver(id model.JobID, want driverstate.State) {
	s.t.Helper()
	await(s, string(id), want, func(v *fsm.View) driverstate.State {
		d, ok := v.Job(id)
		if !ok {
			return ""
		}
		return driverstate.Of(d)
	})
}

func (s *simCLI) worker(w model.WorkerID, want model.WorkerState) {
	s.t.Helper()
	await(s, string(w), want, func(v *fsm.View) model.WorkerState {
		x, ok := v.Worker(w)
		if !ok {
			return ""
		}
		return x.State
	})
}

// submit submits an application with one executor.
func (s *simCLI) submit(name string, p model.Profile, kind model.Kind, argv ...string) model.JobID {
	s.t.Helper()
	spec := testcluster.Sleepers(name, 1)
	spec.Profile, spec.Kind, spec.Command.Argv = p, kind, argv
	if kind == model.KindBatch {
		spec.Completions = 1
	}
	return s.c.Submit(spec)
}

func (s *simCLI) submitDriver(supervise bool, cores int, memoryMiB int64, argv ...string) model.JobID {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r, err := s.c.Client().SubmitJob(ctx, model.JobSpec{
		Kind: model.KindDriver, Profile: model.Profile{Cores: cores, MemoryMiB: memoryMiB},
		Name: "driver", Supervise: supervise,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: argv}},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return r.Job
}

// restarting registers a fake worker, announces a planned restart and disconnects.
func (s *simCLI) restarting(w model.WorkerID, window time.Duration) {
	s.t.Helper()
	conn, err := rpc.Dial(s.addr, rpc.DialConfig{Dial: s.s.Dialer})
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	session, err := rpc.OpenWorkerSession(ctx, conn)
	if err != nil {
		s.t.Fatal(err)
	}
	exchange := func(up wire.WorkerUp, isResponse func(wire.WorkerDown) bool) {
		if err := session.Send(up); err != nil {
			s.t.Fatal(err)
		}
		for {
			d, err := session.Recv()
			if err != nil {
				s.t.Fatal(err)
			}
			if isResponse(d) {
				return
			}
		}
	}
	exchange(wire.WorkerUp{Hello: &wire.WorkerHello{
		Worker: w, Incarnation: 1, BootID: "boot",
		Offer: model.Offer{Hostname: "w9", GRPCAddr: s.c.Addr("w9") + ":7071", SerfAddr: s.c.Addr("w9") + ":7946", Cores: 1, MemoryMiB: 16},
	}}, func(d wire.WorkerDown) bool { return d.Welcome != nil })
	exchange(wire.WorkerUp{Restart: &wire.WorkerRestart{WindowMs: window.Milliseconds()}}, func(d wire.WorkerDown) bool { return d.RestartAck != nil })
}

// Drives applications, executors, drivers and workers through every state and checks the list
// commands in each one.
func TestLists_ShowEveryState(t *testing.T) {
	small, tall := model.Profile{Cores: 1, MemoryMiB: 64}, model.Profile{Cores: 1, MemoryMiB: 8192}
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		w1 := c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 1024})
		c.AwaitWorkers(1, 10*time.Second)
		s.worker(w1.ID(), model.WorkerAlive)

		waits := s.submit("waits", tall, model.KindService, "sleep", "forever")
		s.app(waits, model.JobWaiting)
		c.Net.Partition(m.Host, w1.Host) // launch requests are not acknowledged
		runs := s.submit("runs", small, model.KindService, "sleep", "forever")
		s.executor(runs, model.ExecutorPlaced)
		c.Net.HealLink(m.Host, w1.Host)
		s.executor(runs, model.ExecutorLaunching)
		s.executor(runs, model.ExecutorRunning)
		s.app(runs, model.JobRunning)

		s.drainAndKill(w1, runs)
		s.terminateApps(small)
		s.drivers()
		s.workers(m, w1, waits)

		for kind, states := range map[string][]string{
			kindApp: words(model.JobStates()), kindExecutor: words(model.ExecutorStates()),
			kindDriver: words(driverstate.All()), kindWorker: words(model.WorkerStates()),
		} {
			for _, state := range states {
				if !s.seen[kind][state] {
					t.Errorf("no list showed a %s in state %s", kind, state)
				}
				delete(s.seen[kind], state)
			}
			for state := range s.seen[kind] {
				t.Errorf("a %s has unknown state %s", kind, state)
			}
		}
	})
}

func words[S ~string](states []S) []string {
	out := make([]string, len(states))
	for i, s := range states {
		out[i] = string(s)
	}
	return out
}

// drainAndKill drains and undrains the only worker, then kills its application.
func (s *simCLI) drainAndKill(w *testcluster.Worker, runs model.JobID) {
	s.t.Helper()
	s.run("worker", "drain", string(w.ID()))
	s.worker(w.ID(), model.WorkerDraining)
	s.executor(runs, model.ExecutorDecommissioning)
	s.run("worker", "undrain", string(w.ID()))
	s.worker(w.ID(), model.WorkerAlive)
	s.run("kill", string(runs))
	s.executor(runs, model.ExecutorKilled)
	s.app(runs, model.JobKilled)
}

// terminateApps drives applications to each terminal state.
func (s *simCLI) terminateApps(p model.Profile) {
	s.t.Helper()
	done := s.submit("done", p, model.KindBatch, "sleep", "2")
	s.executor(done, model.ExecutorExited)
	s.app(done, model.JobFinished)
	broken := s.submit("broken", p, model.KindBatch, "fail", "3")
	s.executor(broken, model.ExecutorFailed)
	s.app(broken, model.JobFailed)
	unknown, err := s.c.Client().SubmitJob(s.t.Context(), testcluster.Sleepers("unknown", 0))
	if err == nil {
		err = s.c.Client().FinishApp(s.t.Context(), api.FinishAppRequest{
			App: unknown.Job, Token: unknown.Token, State: model.JobUnknown, Reason: "driver lost", ExitCode: model.ExitUnknown,
		})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.app(unknown.Job, model.JobUnknown)
	s.want("wait "+string(unknown.Job), model.ExitDriverLost, "UNKNOWN")
	s.want("job show "+string(unknown.Job), 0, "exit code   unknown")
	hangs := s.submit("hangs", p, model.KindService, "undead", "20")
	s.executor(hangs, model.ExecutorRunning)
	s.run("kill", string(hangs))
	s.executor(hangs, model.ExecutorKilling)
	s.executor(hangs, model.ExecutorStuck)
	s.executor(hangs, model.ExecutorKilled)
}

// drivers covers the driver states.
func (s *simCLI) drivers() {
	s.t.Helper()
	waits := s.submitDriver(false, 4, 4096, "sleep", "forever")
	s.driver(waits, driverstate.Submitted)
	s.run("kill", string(waits))
	s.driver(waits, driverstate.Killed)
	hangs := s.submitDriver(false, 1, 64, "undead", "2")
	s.driver(hangs, driverstate.Running)
	s.run("kill", string(hangs))
	s.driver(hangs, driverstate.Killing)
	s.driver(hangs, driverstate.Killed)
	again := s.submitDriver(true, 1, 64, "fail", "3")
	s.driver(again, driverstate.Relaunching)
	s.run("kill", string(again))
	s.driver(again, driverstate.Killed)
	s.driver(s.submitDriver(false, 1, 64, "sleep", "1"), driverstate.Finished)
	s.driver(s.submitDriver(false, 1, 64, "fail", "3"), driverstate.Failed)
}

// workers covers the remaining worker states, and the states caused by losing a worker.
func (s *simCLI) workers(m *testcluster.Master, w1 *testcluster.Worker, waits model.JobID) {
	s.t.Helper()
	s.run("worker", "drain", string(w1.ID()))
	s.worker(w1.ID(), model.WorkerDrained)
	s.restarting("worker-restarting", 30*time.Second)
	s.worker("worker-restarting", model.WorkerRestarting)

	w2 := s.c.StartWorkerOn("w2", workerd.Config{Cores: 2, MemoryMiB: 16384})
	s.executor(waits, model.ExecutorRunning) // only w2 is large enough
	d := s.submitDriver(false, 1, 4096, "sleep", "forever")
	s.driver(d, driverstate.Running)
	await(s, "the process of "+string(d), model.ExecutorRunning, func(v *fsm.View) model.ExecutorState {
		rec, _ := v.Job(d)
		e, ok := v.Attempt(rec)
		if !ok {
			return ""
		}
		return e.State
	})
	s.c.KillWorker(w2)
	s.driver(d, driverstate.Error)
	s.executor(waits, model.ExecutorLost)
	s.worker(w2.ID(), model.WorkerDead)
	s.run("kill", string(waits))

	w3 := s.c.StartWorkerOn("w3", workerd.Config{Cores: 1, MemoryMiB: 64})
	s.c.Until("w3 has an id", 10*time.Second, func() error {
		if w3.ID() == "" {
			return errors.New("no ID yet")
		}
		return nil
	})
	s.worker(w3.ID(), model.WorkerAlive)
	s.c.Net.Reset(m.Host, w3.Host)
	s.c.Net.Partition(m.Host, w3.Host)
	s.worker(w3.ID(), model.WorkerUnreachable)
	s.c.Net.HealLink(m.Host, w3.Host)
	s.worker(w3.ID(), model.WorkerAlive)
	s.c.StopWorker(w3)
	s.worker(w3.ID(), model.WorkerLeft)
}
