package simtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd"
)

// archiveRig has one worker with one process, whose stdout the test writes.
type archiveRig struct {
	*testcluster.Cluster
	t            *testing.T
	w            *testcluster.Worker
	ref          model.ExecutorRef
	work, output string
}

func simulateArchive(t *testing.T, masters int, store string, scenario func(t *testing.T, r *archiveRig)) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) {
			cfg.Archive = config.DefaultArchive()
			cfg.Archive.Store, cfg.Archive.Retention = store, 4*time.Minute
		}
		c.TuneWorker = func(_ string, deps *workerd.Deps) { deps.NoOutput = false }
		c.StartMasters(masters)
		c.Settled(time.Minute)
		r := &archiveRig{Cluster: c, t: t, work: filepath.Join(t.TempDir(), "work")}
		r.w = c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 4096, WorkDir: r.work})
		r.ref = c.Running(c.Submit(testcluster.Sleepers("writer", 1)), 1, time.Minute)[0]
		scenario(t, r)
	})
}

func (r *archiveRig) print(lines int) {
	var text strings.Builder
	for i := range lines {
		fmt.Fprintln(&text, len(r.output), i)
	}
	f, err := os.OpenFile(filepath.Join(r.work, r.ref.String(), "stdout"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		r.t.Fatal(err)
	}
	defer f.Close()
	f.WriteString(text.String())
	r.output += text.String()
}

func (r *archiveRig) read() (text string, unfinished bool, err error) {
	err = r.Client().ReadLog(r.t.Context(), api.LogRequest{Ref: r.ref, Stream: api.LogStdout}, func(c api.LogChunk) error {
		text, unfinished = text+string(c.Data), c.Unfinished
		return nil
	})
	return text, unfinished, err
}

func (r *archiveRig) wantOutput(unfinished bool) {
	r.t.Helper()
	if got, open, err := r.read(); err != nil || got != r.output || open != unfinished {
		r.t.Fatalf("got %d bytes, unfinished %t, %v; want %d bytes, unfinished %t", len(got), open, err, len(r.output), unfinished)
	}
}

func (r *archiveRig) await(state model.WorkerState) {
	r.t.Helper()
	cl := r.Client()
	r.Until("the worker is shown as "+string(state), time.Minute, func() error {
		if list, err := cl.Workers(r.t.Context()); err != nil || list.Workers[0].State != state {
			return errors.Join(fmt.Errorf("got %+v", list), err)
		}
		return nil
	})
}

func (r *archiveRig) drain(deadline time.Duration) {
	r.Kill(r.ref.Job)
	if err := r.w.Decommission(r.t.Context(), model.DrainTerms{DeadlineMs: deadline.Milliseconds()}); err != nil {
		r.t.Fatal(err)
	}
}

func objectsOf(m *testcluster.Master) []string {
	files, _ := filepath.Glob(filepath.Join(m.DataDir(), "archive/*/*"))
	return files
}

func TestSimArchive_DrainLosesNothing(t *testing.T) {
	simulateArchive(t, 3, "", func(_ *testing.T, r *archiveRig) {
		r.print(10_000)
		time.Sleep(11 * time.Second)
		r.print(3)
		r.HandOver(r.w, time.Minute)
		r.RestartWorker(r.w)
		r.KillMaster(r.AwaitLeader(time.Minute))
		time.Sleep(11 * time.Second)
		r.print(100_000)
		r.drain(0)
		r.await(model.WorkerDrained)
		r.PowerOff(r.w.Host)
		r.wantOutput(false)
	})
}

func TestSimArchive_PowerCutLosesAtMost30s(t *testing.T) {
	simulateArchive(t, 3, "", func(_ *testing.T, r *archiveRig) {
		r.PowerOff(r.AwaitLeader(time.Minute).Host)
		r.print(5)
		time.Sleep(30 * time.Second)
		r.PowerOff(r.w.Host)
		r.wantOutput(true)
	})
}

func TestSimArchive_ShortenedLogHidesNothing(t *testing.T) {
	simulateArchive(t, 1, "", func(_ *testing.T, r *archiveRig) {
		r.print(5)
		time.Sleep(11 * time.Second)
		r.PowerOff(r.w.Host)
		os.Rename(r.work, r.work+".old") // a killed simulated worker keeps its lock
		os.CopyFS(r.work, os.DirFS(r.work+".old"))
		os.Truncate(filepath.Join(r.work, r.ref.String(), "stdout"), 3)
		r.RestartWorker(r.w)
		time.Sleep(11 * time.Second)
		r.wantOutput(true)
		r.StopWorker(r.w)
		r.wantOutput(true)
	})
}

func TestSimArchive_SilentWorkerDelaysAReadBriefly(t *testing.T) {
	simulateArchive(t, 1, "", func(t *testing.T, r *archiveRig) {
		r.print(5)
		time.Sleep(11 * time.Second)
		r.wantOutput(false) // the master now has a connection
		r.Net.Isolate(r.w.Host)
		began := time.Now()
		r.wantOutput(true)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the read took %s", took)
		}
		r.PowerOff(r.w.Host)
	})
}

func TestSimArchive_RepairsNewAndCorruptCopies(t *testing.T) {
	simulateArchive(t, 3, "", func(t *testing.T, r *archiveRig) {
		r.print(5)
		r.StopWorker(r.w)
		time.Sleep(time.Second)
		standbys := r.Masters(r.AwaitLeader(time.Minute))
		os.WriteFile(objectsOf(standbys[0])[0], []byte("corrupt"), 0o600)
		r.StopMaster(standbys[1])
		os.RemoveAll(filepath.Join(standbys[1].DataDir(), "archive"))
		r.RestartMaster(standbys[1])
		time.Sleep(30 * time.Second)
		if got := objectsOf(standbys[1]); len(got) != 1 {
			t.Errorf("the emptied master has %q, want one object", got)
		}
		r.KillMaster(r.AwaitLeader(time.Minute))
		r.AwaitLeader(time.Minute)
		r.wantOutput(false)
	})
}

func TestSimArchive_IgnoresOtherWorkersAndExpires(t *testing.T) {
	simulateArchive(t, 1, "", func(t *testing.T, r *archiveRig) {
		other, m := r.StartWorkerOn("w2", workerd.Config{Cores: 1, MemoryMiB: 1024}), r.Master(0)
		r.AwaitWorkers(2, time.Minute)
		forged := wire.LogBatch{Worker: other.ID()}
		for _, ref := range []model.ExecutorRef{r.ref, {Job: r.ref.Job, Executor: 1}, {Job: "../x"}} {
			forged.Pieces = append(forged.Pieces, wire.LogPiece{Ref: ref, Stream: "stdout", Data: []byte("forged")})
		}
		if _, err := m.Services.Archive.ArchiveLogs(t.Context(), forged); err != nil || len(objectsOf(m)) > 0 {
			t.Errorf("got %v and %q, want the output discarded", err, objectsOf(m))
		}
		r.print(1)
		r.StopWorker(other)
		r.StopWorker(r.w)
		r.wantOutput(false)
		time.Sleep(6 * time.Minute)
		if _, _, err := r.read(); !errors.Is(err, model.ErrNotFound) {
			t.Errorf("after the retention: got %v, want ErrNotFound", err)
		}
	})
}

func TestSimArchive_AbsentStoreHoldsOnlyTheDrain(t *testing.T) {
	store := filepath.Join(t.TempDir(), "unmounted")
	simulateArchive(t, 1, store, func(t *testing.T, r *archiveRig) {
		wantAlarm := func(want bool) {
			t.Helper()
			time.Sleep(20 * time.Second)
			alarms := r.Master(0).Monitor.Alarms.List()
			if slices.ContainsFunc(alarms, func(a api.AlarmView) bool { return a.Kind == api.AlarmLogArchive }) != want {
				t.Errorf("got the alarms %v, want LOG_ARCHIVE: %t", alarms, want)
			}
		}
		r.print(5)
		r.drain(30 * time.Second)
		wantAlarm(true)
		if n := r.View().CountExecutors(); n != 0 {
			t.Errorf("%d executors wait for the archive", n)
		}
		if s, err := r.w.Status(t.Context()); err != nil || !s.Archiving {
			t.Errorf("got %+v, %v; want a worker that is archiving", s, err)
		}
		time.Sleep(20 * time.Second) // past the deadline
		r.await(model.WorkerDraining)
		r.await(model.WorkerDrained) // a minute after the last exit
		r.StopWorker(r.w)
		os.Mkdir(store, 0o700)
		r.RestartWorker(r.w)
		wantAlarm(false)
		r.PowerOff(r.w.Host)
		r.wantOutput(false)
	})
}

func TestSimArchive_OnlyItsWorkerWritesForEvictedExecutor(t *testing.T) {
	store := filepath.Join(t.TempDir(), "unmounted")
	simulateArchive(t, 1, store, func(t *testing.T, r *archiveRig) {
		r.Kill(r.ref.Job)
		refs := r.Running(r.Submit(testcluster.Sleepers("pair", 2)), 2, time.Minute)
		for _, r.ref = range refs {
			r.output = ""
			r.print(5)
		}
		r.Kill(r.ref.Job)
		r.StopWorker(r.w)
		for kept := true; kept; _, kept = r.View().Job(r.ref.Job) {
			r.Kill(r.Submit(testcluster.Sleepers(fmt.Sprint("later-", r.View().Index()), 1)))
		}
		if rec, _ := r.View().HistoryRecord(r.ref.Job); rec.Last.ID == r.ref.Executor {
			r.ref = refs[0]
		}

		os.Mkdir(store, 0o700)
		work, archive := filepath.Join(t.TempDir(), "work"), r.Master(0).Services.Archive
		other := r.StartWorkerOn("w2", workerd.Config{Cores: 1, MemoryMiB: 1024, WorkDir: work})
		r.AwaitWorkers(1, time.Minute)
		for _, ticket := range []string{"", wire.LogTicket("", other.ID(), r.ref), wire.LogTicket(r.View().TicketKey(), r.w.ID(), r.ref)} {
			piece := wire.LogPiece{Ref: r.ref, Stream: "stdout", Data: []byte("forged"), Ticket: ticket}
			if _, err := archive.ArchiveLogs(t.Context(), wire.LogBatch{Worker: other.ID(), Pieces: []wire.LogPiece{piece}}); err != nil {
				t.Fatal(err)
			}
		}
		r.RestartWorker(r.w)
		time.Sleep(20 * time.Second)
		r.StopWorker(r.w)
		// Nor is the other worker asked for the log.
		os.MkdirAll(filepath.Join(work, r.ref.String()), 0o700)
		os.WriteFile(filepath.Join(work, r.ref.String(), "stdout"), []byte("forged"), 0o600)
		r.wantOutput(false)
	})
}

func TestSimArchive_RemovedMasterKeepsItsPlaceUntilItsLogsAreCopied(t *testing.T) {
	simulateArchive(t, 3, "", func(t *testing.T, r *archiveRig) {
		r.print(5)
		r.StopWorker(r.w)
		time.Sleep(time.Second)
		leader := r.AwaitLeader(time.Minute)
		leaving := r.Masters(leader)[0]
		for _, m := range r.Masters(leaving) {
			os.RemoveAll(filepath.Join(m.DataDir(), "archive"))
		}
		only := filepath.Join(leaving.DataDir(), "archive")
		os.Rename(only, only+".old")
		os.Symlink(only, only) // reads fail
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := r.Client(leader).RemoveMaster(ctx, leaving.ID()); err == nil || !strings.Contains(err.Error(), "stop it") {
			t.Fatalf("got %v, want a refusal that names the fix", err)
		}

		os.Remove(only)
		os.Rename(only+".old", only)
		if err := r.Client(leader).RemoveMaster(t.Context(), leaving.ID()); err != nil {
			t.Fatal(err)
		}
		r.DropMaster(leaving)
		r.Expect = 2
		r.wantOutput(false)
	})
}

func TestSimArchive_DeadMasterCanBeRemoved(t *testing.T) {
	simulateArchive(t, 3, "", func(t *testing.T, r *archiveRig) {
		leader := r.AwaitLeader(time.Minute)
		dead := r.Masters(leader)[0]
		r.PowerOff(dead.Host)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // the CLI's default
		defer cancel()
		if err := r.Client(leader).RemoveMaster(ctx, dead.ID()); err != nil {
			t.Fatal(err)
		}
		r.DropMaster(dead)
		r.Expect = 2
	})
}
