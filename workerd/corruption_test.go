//go:build linux

package workerd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/fliptest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/fetch"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/workdir"
)

const cachedProgram = "#!/bin/sh\nexec sleep 1000\n"

// pausedWorker returns a worker that has written every kind of file and has
// exited for a planned restart. Executor 0 has failed; executor 5 runs as pid.
func pausedWorker(t *testing.T) (r *rig, leader *fakeLeader, pid int) {
	t.Helper()
	leader = newFakeLeader(t)
	r = &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr), keys: [][]byte{make([]byte, 32)}}
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sh", "-c", "echo out; exit 3")
	s.reported(ref(0), model.ExecutorFailed)

	launch := s.launch(ref(5), "/bin/sh", "program")
	launch.Spec.Artifacts = []model.Artifact{localArtifact(t)}
	s.send(wire.WorkerDown{Launch: launch})
	eventually(t, "executor 5 has a process", func() bool {
		pid = s.report(ref(5)).PID
		return pid != 0
	})
	if _, err := r.control().Restart(t.Context(), admin.Handover{}); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); !errors.Is(err, ErrRestart) {
		t.Fatalf("worker exited with %v, want ErrRestart", err)
	}
	return r, leader, pid
}

// The leader relaunches a driver that a complete journal does not know.
func TestJournal_LossIsReportedUntilRegistration(t *testing.T) {
	testtier.Long(t) // a worker without a leader takes seconds to stop
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, "127.0.0.1:1") // creates its journal, but reaches no master
	restart := func() {
		r.stop()
		r.cfg.Masters = []string{leader.addr}
		r.start()
	}
	restart()
	s := leader.welcomed(1)
	if !s.hello.NewJournal {
		t.Error("a restart before the registration hid the loss of the journal")
	}
	s.roundTrip(ref(0))
	restart()
	if leader.welcomed(1).hello.NewJournal {
		t.Error("the loss is still reported after the registration")
	}
}

// startError returns the error with which a worker fails to start, or nil.
func startError(t *testing.T, cfg Config, keys [][]byte) error {
	w, err := New(cfg, Deps{Logger: discardLogger(), SupervisorExe: self(t, "as-supervisor"), ExecutorExe: self(t, "as-executor"), GossipKeys: keys})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		select {
		case <-w.Ready():
			cancel()
		case <-ctx.Done():
		}
	}()
	return w.Run(ctx)
}

func TestWorkerDataDir_ByteFlips(t *testing.T) {
	testtier.Real(t)
	r, leader, _ := pausedWorker(t)
	r.start() // adopts the supervisor, so that stop terminates it
	leader.welcomed(3)
	r.stop()
	dir := r.cfg.DataDir
	// The fake leader announces no other masters.
	if err := statefile.Write(filepath.Join(dir, "masters.json"), map[string]any{"version": 1, "masters": []string{leader.addr}}); err != nil {
		t.Fatal(err)
	}
	if err := state.SavePorts(dir, r.worker.GRPCAddr(), r.worker.SerfAddr(), r.worker.HTTPAddr()); err != nil {
		t.Fatal(err)
	}
	start := func(string) error { return startError(t, r.cfg, r.keys) }
	program, data := localArtifact(t), []byte(cachedProgram)

	err := fliptest.Run(dir, fliptest.Rules{
		"worker.json":          fliptest.Rejected("move the data directory aside", start),
		state.FenceFile:        fliptest.Rejected("delete it", start),
		keyringFile:            fliptest.Rejected("delete it", start),
		"journal":              fliptest.Rejected("delete it", start),
		"supervisor/exits.log": fliptest.Rejected("delete it", start),
		"masters.json": func(path string) error {
			configured := []string{"configured:7070"}
			m, err := state.OpenMasters(path, configured, discardLogger())
			if err == nil && !slices.Equal(m.List(), configured) {
				err = fmt.Errorf("masters = %v, want %v", m.List(), configured)
			}
			return err
		},
		"ports.json": func(string) error {
			if p, err := state.TakePorts(dir); p != (state.Ports{}) || !errors.Is(err, statefile.ErrCorrupt) {
				return errors.Join(fmt.Errorf("ports = %+v, want none and ErrCorrupt", p), err)
			}
			return nil
		},
		"work/artifacts/*": func(path string) error {
			c, err := fetch.Open(filepath.Dir(path), 1<<20, discardLogger())
			if err != nil {
				return err
			}
			defer c.Close()
			if _, _, err := c.Artifact(t.Context(), program, fetch.Owner{Open: os.Open}, func() {}); err != nil {
				return err
			}
			if got, _ := os.ReadFile(path); !bytes.Equal(got, data) {
				return fmt.Errorf("cache returned %q, want %q", got, data)
			}
			return nil
		},
		"work/app-*/.hearth-last-failure": func(string) error {
			w, err := workdir.Open(filepath.Join(dir, "work"))
			if err != nil {
				return err
			}
			defer w.Close()
			if got, _ := w.RecentlyFailedExecutor(string(app1), time.Now()); got != "5" {
				return fmt.Errorf("retained executor %q, want the newest one", got)
			}
			return nil
		},
		ballastFile: nil, // its content is never read
		// Logs are only displayed.
		"supervisor/supervisor.log": nil,
		"work/app-*/*/stdout":       nil,
		"work/app-*/*/stderr":       nil,
		// Written for each launch and never read back by the worker.
		"work/app-*/*/.hearth-secret":        nil,
		"work/app-*/*/hearth-resources.json": nil,
		// The job can change this record too. An input whose fingerprint is wrong only counts as output.
		"work/app-*/*/.hearth-inputs": nil,
		// Never used by a later worker process.
		"work/app-*/.hearth-artifacts/*": nil,
	})
	if err != nil {
		t.Error(err)
	}
}

// Follows the repair instructions of the corruption errors.
func TestWorkerDataDir_DeletingCorruptFilesRepairsWorker(t *testing.T) {
	testtier.Real(t)
	r, leader, pid := pausedWorker(t)
	for _, name := range []string{"journal", state.FenceFile, keyringFile, "supervisor/exits.log"} {
		if err := os.Remove(filepath.Join(r.cfg.DataDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	r.start()
	s := leader.welcomed(3)
	waitExited(t, pid)
	s.run(ref(6), "/bin/true")
	s.reported(ref(6), model.ExecutorExited)
}

// localArtifact writes cachedProgram to a file.
func localArtifact(t *testing.T) model.Artifact {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(path, []byte(cachedProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256([]byte(cachedProgram))
	return model.Artifact{URL: "file://" + path, SHA256: hex.EncodeToString(sum[:]), Name: "program"}
}
