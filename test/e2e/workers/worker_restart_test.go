//go:build e2e

package workers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Executors, including one that is itself a driver, survive a planned restart but not SIGKILL of
// the worker.
func TestWorkerRestart_KeepsExecutors(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "hearth")
	e2e.CopyBinary(t, binary)
	c := e2e.NewClusterOf(t, binary, e2e.Size{Workers: 1, Cores: 8})
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	driver := c.Run(t, slices.Concat([]string{"submit", "--service", "--name", "driver"}, c.Access.PassOn(),
		[]string{"--", binary, "run", "sleep 600", ":::", "1"})...).WantCode(t, 0).App(t)
	c.AwaitRunning(t, app, 4)
	c.AwaitRunning(t, driver, 1)
	w := c.Workers[0]
	e2e.Eventually(t, e2e.SettleWithin, "the driver's own executor runs", func() string {
		for _, a := range c.Status(t).Jobs {
			if a.ID != app && a.ID != driver && a.Running == 1 {
				return ""
			}
		}
		return "it does not"
	})
	c.SameState(t)
	before := c.Status(t)
	processes := func() map[int]string {
		out := map[int]string{}
		for _, p := range processesOf(w.ID) {
			out[p.PID] = p.Cmdline
		}
		return out
	}
	was, had := c.WorkerStatus(t, w, 0), processes()

	e2e.CopyBinary(t, binary) // simulates an upgrade
	r := c.Control(t, w, "restart").WantCode(t, 0)
	t.Logf("restarted in %s: %s", r.Took.Round(time.Millisecond), strings.TrimSpace(r.Stdout))
	now := c.WorkerStatus(t, w, 0)
	if now.Incarnation != was.Incarnation+1 || now.Process.PID != was.Process.PID || now.Recovered.Adopted != 6 || now.Recovered.Ended != 0 {
		t.Errorf("the worker is %+v, was %+v", now, was)
	}
	if exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", now.Process.PID)); err != nil || exe != binary {
		t.Errorf("process %d runs %q, %v; want the new file at %s", now.Process.PID, exe, err, binary)
	}
	if diff := cmp.Diff(had, processes()); diff != "" {
		t.Errorf("its processes have changed (-before +after):\n%s", diff)
	}
	after := c.Status(t)
	for i, a := range after.Jobs {
		if a.ID != before.Jobs[i].ID || a.State != before.Jobs[i].State || a.Live != before.Jobs[i].Live || a.Failures != 0 {
			t.Errorf("application %+v, was %+v", a, before.Jobs[i])
		}
	}

	w.Proc.Kill9(t)
	took := e2e.Promptly(t, 5*time.Second, "the killed worker's processes are gone", func() string {
		return e2e.ListProcs(processesOf(w.ID))
	})
	t.Logf("the killed worker's processes were gone after %s", took.Round(time.Millisecond))
	c.Restart(t, w)
}

// Executors started before a restart can be killed, and none is reported KILLED while its process
// runs.
func TestWorkerRestart_KillReachesAdoptedExecutors(t *testing.T) {
	testtier.Long(t)
	for name, restart := range map[string]func(t *testing.T, c *e2e.Cluster, w *e2e.Node) *e2e.Node{
		"restart": func(t *testing.T, c *e2e.Cluster, w *e2e.Node) *e2e.Node {
			c.Control(t, w, "restart").WantCode(t, 0)
			return w
		},
		"stop --keep-executors and start": func(t *testing.T, c *e2e.Cluster, w *e2e.Node) *e2e.Node {
			c.Control(t, w, "stop", "--keep-executors").WantCode(t, 0)
			w.Proc.AwaitEnd(t, e2e.GoneWithin)
			return c.Restart(t, w)
		},
		"killed during handover": func(t *testing.T, c *e2e.Cluster, w *e2e.Node) *e2e.Node {
			cmd := e2e.StartBinary(t, c.Binary, nil, "", "worker", "restart", "--data-dir", c.DataDir(w))
			e2e.Eventually(t, e2e.SettleWithin, "the worker is RESTARTING", func() string {
				if v, _ := e2e.FindWorker(c.Status(t), w.ID); v.State == model.WorkerAlive && v.Incarnation == 1 {
					return "it is ALIVE"
				}
				return ""
			})
			w.Proc.Kill9(t)
			back := c.Restart(t, w)
			cmd.Wait(t)
			return back
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 20})
			var apps []model.JobID
			pids := map[string]int{}
			for range 2 {
				app := c.Run(t, "submit", "--service", "--executors", "10", "--memory", "64m",
					"--", "sh", "-c", "setsid sleep 600 & wait").WantCode(t, 0).App(t)
				apps = append(apps, app)
			}
			for _, app := range apps {
				for _, e := range e2e.LiveExecutors(c.AwaitRunning(t, app, 10)) {
					pids[fmt.Sprint(app, "/", e.ID)] = e.PID
				}
			}
			w := restart(t, c, c.Workers[0])
			for _, app := range apps {
				c.Run(t, "kill", string(app)).WantCode(t, 0)
			}
			killed := time.Now()
			e2e.Promptly(t, 15*time.Second, "no process remains", func() string {
				for _, app := range apps {
					for _, e := range c.Describe(t, app).Executors {
						pid := pids[fmt.Sprint(app, "/", e.ID)]
						if e.State == model.ExecutorKilled && pid != 0 && !e2e.Zombie(pid) {
							t.Fatalf("executor %d of %s is KILLED while its process %d lives", e.ID, app, pid)
						}
					}
				}
				return e2e.ListProcs(processesOf(w.ID))
			})
			t.Logf("all were gone %s after the kill", time.Since(killed).Round(time.Millisecond))
		})
	}
}

// The next worker process would neither archive nor delete what executors write to the old directory.
func TestWorkerRestart_MovesWorkDirOnlyWhenIdle(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	file := filepath.Join(c.Dir, "worker.hcl")
	setWorkDir := func(name string) {
		if err := os.WriteFile(file, fmt.Appendf(nil, "worker { work_dir = %q }\n", filepath.Join(c.Dir, name)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setWorkDir("first")
	w := c.RestartWith(t, c.Workers[0], "--config", file)
	setWorkDir("second")
	c.Control(t, w, "restart").WantCode(t, 0)

	c.AwaitRunning(t, c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0).App(t), 1)
	setWorkDir("third")
	c.Control(t, w, "restart").WantStderr(t, "second: drain the worker first")
	setWorkDir("second")
	c.Control(t, w, "restart").WantCode(t, 0)
}

func TestWorkerRestart_NeedsLeaderUnlessForced(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	app := c.Run(t, "submit", "--service", "--executors", "2", "--", "sleep", "600").WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 2))
	w := c.Workers[0]
	for _, m := range c.Masters {
		m.Stop(t)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the worker has no session", func() string {
		if r := c.Control(t, w, "status"); r.Code != 3 {
			return r.Stdout
		}
		return ""
	})
	c.Control(t, w, "restart").WantCode(t, 3).WantStderr(t, "--force")
	if now := c.WorkerStatus(t, w, 3); now.Incarnation != 1 {
		t.Errorf("a refused restart has changed the worker: %+v", now)
	}
	c.Control(t, w, "restart", "--force").WantCode(t, 0)
	now := c.WorkerStatus(t, w, 3)
	if now.Incarnation != 2 || now.Recovered.Adopted != 2 {
		t.Errorf("after a forced restart the worker is %+v", now)
	}
	for _, m := range c.Masters {
		m.Cont(t)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the worker has a session", func() string {
		if r := c.Control(t, w, "status"); r.Code != 0 {
			return r.Stderr
		}
		return ""
	})
	for id, pid := range before {
		if e2e.Zombie(pid) {
			t.Errorf("process %d of executor %d is gone", pid, id)
		}
	}
}

// `worker stop` sends SIGTERM and waits. A driver that exits 0 in response has not finished its work.
func TestWorkerStop_WaitsForExit(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	polite := strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--memory", "64m",
		"--", "sh", "-c", `trap "exit 0" TERM; echo ready; while sleep 0.1; do :; done`).WantCode(t, 0).Stdout)
	e2e.Eventually(t, e2e.SettleWithin, "the driver has set its trap", func() string {
		if out := c.Run(t, "logs", "--stdout", polite).Stdout; out != "ready\n" {
			return fmt.Sprintf("it wrote %q", out)
		}
		return ""
	})
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, app, 4)
	w := c.Workers[0]
	if c.Driver(t, polite).Driver.Worker != model.WorkerID(w.ID) {
		w = c.Workers[1]
	}
	c.Control(t, w, "stop").WantCode(t, 0)
	if v := c.Driver(t, polite); !v.Errored || v.ExitCode != 255 || v.Attempt != 1 {
		t.Errorf("the driver is %s with code %d after attempt %d (%s), want ERROR, 255 and 1", v.State, v.ExitCode, v.Attempt, v.Reason)
	}
	if w.Proc.Alive() {
		t.Error("the worker is still running after stop returned")
	}
	if left := processesOf(w.ID); len(left) > 0 {
		t.Errorf("processes are left:\n%s", e2e.ListProcs(left))
	}
	c.AwaitWorker(t, w, model.WorkerLeft)
	c.Control(t, w, "stop").WantCode(t, 1).WantStderr(t, "no worker is running")
}

// When the restart window expires, the leader replaces the executors and the supervisor kills them.
func TestWorkerRestart_WindowExpires(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2})
	app := c.Run(t, "submit", "--service", "--executors", "4", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, app, 4)
	w := c.Workers[0]
	began := time.Now()
	c.Control(t, w, "stop", "--keep-executors", "--window", "10s").WantCode(t, 0)
	c.AwaitWorker(t, w, model.WorkerRestarting)
	c.SameState(t)
	e2e.Steady(t, 6*time.Second, "the worker stays RESTARTING", func() string {
		v, _ := e2e.FindWorker(c.Status(t), w.ID)
		running := len(processesOf(w.ID))
		switch {
		case time.Since(began) >= 9*time.Second: // on a slow machine, the window has closed
			return ""
		case v.State != model.WorkerRestarting:
			return string(v.State)
		case running == 0:
			return "its executors are gone"
		}
		return ""
	})
	e2e.Eventually(t, e2e.SettleWithin, "its executors are replaced", func() string {
		if n := len(on(c.Describe(t, app), c.Workers[1].ID)); n != 4 {
			return fmt.Sprintf("%d of 4 elsewhere", n)
		}
		return ""
	})
	if took := time.Since(began); took < 9*time.Second {
		t.Errorf("they were replaced after %s, the window is 10 s", took)
	}
	e2e.Eventually(t, e2e.SettleWithin, "its processes are gone", func() string { return e2e.ListProcs(processesOf(w.ID)) })
	c.Restart(t, w)
}

func TestWorkerRestart_SIGTERMDuringHandover(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	app := c.Run(t, "submit", "--service", "--", "sleep", "600").WantCode(t, 0).App(t)
	c.AwaitRunning(t, app, 1)
	w := c.Workers[0]
	cmd := e2e.StartBinary(t, c.Binary, nil, "", "worker", "restart", "--data-dir", c.DataDir(w), "--window", "5s")
	w.Proc.Signal(t, syscall.SIGTERM)
	cmd.Wait(t)
	w.Proc.AwaitEnd(t, e2e.SettleWithin)
	e2e.Eventually(t, e2e.SettleWithin, "its processes are gone", func() string { return e2e.ListProcs(processesOf(w.ID)) })
	c.Restart(t, w)
}

// After `worker stop --keep-executors`, the next start adopts the executors within 5 s. `worker stop` kills
// them within 15 s even if they ignore SIGTERM.
func TestWorkerStop_TimeLimits(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	app := c.Run(t, "submit", "--service", "--executors", "3", "--", "sh", "-c", `trap "" TERM; while sleep 0.2; do :; done`).WantCode(t, 0).App(t)
	before := e2e.PIDs(c.AwaitRunning(t, app, 3))
	w := c.Workers[0]

	c.Control(t, w, "stop", "--keep-executors").WantCode(t, 0)
	w.Proc.AwaitEnd(t, e2e.GoneWithin)
	for id, pid := range before {
		if e2e.Zombie(pid) {
			t.Errorf("process %d of executor %d did not survive stop --keep-executors", pid, id)
		}
	}
	began := time.Now()
	w = c.Restart(t, w)
	e2e.Promptly(t, 5*time.Second, "the executors are adopted", func() string {
		if r := c.Control(t, w, "status"); r.Code != 0 {
			return r.Stderr // no session yet
		}
		if s := c.WorkerStatus(t, w, 0); s.Recovered.Adopted != 3 {
			return fmt.Sprintf("it has adopted %d", s.Recovered.Adopted)
		}
		return cmp.Diff(before, e2e.PIDs(c.Describe(t, app)))
	})
	t.Logf("adopted %s after the start", time.Since(began).Round(time.Millisecond))

	r := c.Control(t, w, "stop").WantCode(t, 0)
	if left := processesOf(w.ID); len(left) > 0 {
		t.Errorf("stop left these processes:\n%s", e2e.ListProcs(left))
	}
	if r.Took > 15*time.Second {
		testtier.Timed(t).Errorf("stop took %s, want at most 15 s", r.Took)
	}
	t.Logf("stopped in %s", r.Took.Round(time.Millisecond))
}
