//go:build linux

package cli

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// sweep is a user's jobs, of which the first fill the only worker.
type sweep struct {
	*simCLI
	ids []string
}

const sweepRunning = 4

func startSweep(t *testing.T, c *testcluster.Cluster, jobs int) sweep {
	t.Helper()
	c.StartMasters(3)
	leader := c.Settled(20 * time.Second)
	s := sweep{simCLI: newSimCLI(t, c, c.Masters(leader)[0])}
	c.StartWorkers(1)
	c.AwaitWorkers(1, 10*time.Second)
	spec := quickJob()
	spec.User, spec.Command.Argv = "ann", []string{"sleep", "forever"}
	cmds := make([]*replogv1.Command, jobs)
	for i := range cmds {
		submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: "token"}
		cmds[i] = &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SubmitJob{SubmitJob: submit}}
	}
	results, err := leader.Node.ProposeAll(t.Context(), cmds)
	if err != nil {
		t.Fatal(err)
	}
	for _, res := range results {
		if res.Err() != nil {
			t.Fatal(res.Err())
		}
		s.ids = append(s.ids, string(res.Job))
	}
	c.Running(model.JobID(s.ids[sweepRunning-1]), 1, time.Minute)
	c.Net.SetLatency(5*time.Millisecond, 0) // gives the scheduler time between two requests
	return s
}

func (s sweep) wantNothingStarted() {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	if active := s.c.View().CountActiveApps(); active != 0 || s.c.Starts() != sweepRunning {
		s.t.Errorf("%d jobs are active and %d have started, want none and the first %d", active, s.c.Starts(), sweepRunning)
	}
}

func TestSimKill_StartsNothing(t *testing.T) {
	jobs := testtier.Size(300, 10_000)
	killed := fmt.Sprintf("and %d more", jobs-sweepRunning-100)
	for name, kill := range map[string]func(sweep){
		"user":        func(s sweep) { s.want("kill --yes --user ann", 0, killed, "stopping "+s.ids[0]) },
		"IDs":         func(s sweep) { s.want("kill --wait "+strings.Join(s.ids, " "), 0, "killed "+s.ids[0]) },
		"user remove": func(s sweep) { s.want("user remove --yes ann", 0, "removed ann") },
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				s := startSweep(t, c, jobs)
				kill(s)
				s.wantNothingStarted()
			})
		})
	}
}

func TestSimKill_StartsNothingThroughAFailover(t *testing.T) {
	for name, reached := range map[string]func(leader *testcluster.Master, before uint64) bool{
		"before the request": func(*testcluster.Master, uint64) bool { return true },
		"before the commit":  func(m *testcluster.Master, before uint64) bool { return m.Node.LastIndex() > before },
		"before the response": func(m *testcluster.Master, _ uint64) bool {
			return m.View().CountActiveApps() < 50
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				s := startSweep(t, c, 50)
				time.Sleep(2 * time.Second)
				leader, done := c.AwaitLeader(0), make(chan struct{})
				before := leader.Node.LastIndex()
				go func() {
					defer close(done)
					s.want("kill --yes --user ann", 0, "killed "+s.ids[sweepRunning], s.ids[49])
				}()
				for !reached(leader, before) {
					time.Sleep(time.Millisecond)
				}
				c.KillMaster(leader)
				<-done
				s.wantNothingStarted()
			})
		})
	}
}

// Until an upgrade is finalized, the jobs are killed one by one.
func TestSimKill_StartsNothingAtFeatureLevel1(t *testing.T) {
	defer func(level uint32) { fsm.MaxFeatureLevel = level }(fsm.MaxFeatureLevel)
	fsm.MaxFeatureLevel = fsm.BaseFeatureLevel
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSweep(t, c, 60)
		s.want("kill --yes --timeout 1s --user ann", 0, "killed "+s.ids[sweepRunning]) // all of it takes longer
		s.wantNothingStarted()
		s.s.Env = append(s.s.Env, "HEARTH_MASTERS="+s.addr) // a --masters after the command is its argument
		s.want("submit --detach --private-dir --retries 0 -- true", cmdutil.ExitRejected, "upgrade finalize")
		s.want("submit --detach --deploy-mode cluster --retries 0 -- true", 0)
	})
}

// slowReader delays the first write, as a user does who reads the list before confirming it.
type slowReader struct{ once sync.Once }

func (r *slowReader) Write(p []byte) (int, error) {
	r.once.Do(func() { time.Sleep(10 * time.Second) })
	return len(p), nil
}

func TestSimKill_NamesTheJobsThatHadEnded(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		submit := func(seconds string) string {
			spec := quickJob()
			spec.User, spec.Command.Argv = "ann", []string{"sleep", seconds}
			spec.Name = fmt.Sprint("job-", s.c.View().Index())
			return string(s.c.Submit(spec))
		}
		short, long := submit("5"), submit("forever")
		var out strings.Builder
		streams := s.s
		streams.Out, streams.Err = &out, &slowReader{}
		code := execute(t.Context(), []string{"kill", "--yes", "--user", "ann", "--masters", s.addr}, streams)
		want := "stopping " + long + "; hearth kill --wait waits for the exit; too late for " + short + " (already FINISHED)\n"
		if code != 0 || out.String() != want {
			t.Errorf("got code %d and %q, want 0 and %q", code, &out, want)
		}
		long = submit("forever")
		s.want("kill "+short+" "+long, cmdutil.ExitFailed, "cannot kill "+short+": it is already FINISHED", "told to stop: "+long)
	})
}

func TestSimRetries_LostCommandRunsAgainOnlyWithRetries(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		s.s.Env = append(s.s.Env, "HEARTH_MASTERS="+s.addr)
		loseWorker := func(line string, code int, texts ...string) {
			t.Helper()
			s.c.Worker(0).ReplaceCommands()
			done := make(chan struct{})
			go func() {
				defer close(done)
				s.want(line, code, texts...)
			}()
			time.Sleep(3 * time.Second)
			s.c.StopWorker(s.c.Worker(0))
			s.c.Worker(0).ReplaceCommands("sleep", "1")
			s.c.RestartWorker(s.c.Worker(0))
			<-done
		}
		loseWorker("submit --follow --private-dir --name once --retries 0 -- forever", model.ExitDriverLost, "not run again because of --retries 0")
		if n := s.c.Starts(); n != 1 {
			t.Errorf("%d starts, want 1", n)
		}
		s.want("job show once --submission", 0, "retries")
		loseWorker("rerun --wait once", model.ExitDriverLost, "--retries 0")
		loseWorker("submit --follow --private-dir -- forever", model.ExitDriverLost, "with --retries 1, it would start again")

		loseWorker("submit --follow --private-dir --name again --retries 1 -- forever", 0, "running the command again from its start")
		s.want("job show again", 0, "a command ran again 1 time")
		s.want("job show again -o json", 0, `"restarts": 1`)
	})
}
