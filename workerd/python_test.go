//go:build linux

package workerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testport"
	"github.com/hearthd/hearth/test/testtier"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/uv"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestPythonBuilds_FailureStaysInItsApplication(t *testing.T) {
	var builds pythonBuilds
	failed := &flight{app: "a", done: make(chan struct{}), err: errPythonTimeout}
	close(failed.done)
	builds.flights.Store("key", failed)
	for app, fails := range map[model.AppID]bool{"a": true, "b": false} {
		if err := builds.share(t.Context(), "key", app, nil); (err != nil) != fails {
			t.Errorf("%s: got %v, want an error: %t", app, err, fails)
		}
	}
}

func TestPythonBuilds_OptionalFailureIsNotRepeatedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var builds pythonBuilds
		runs := 0
		for _, step := range []struct {
			wait     time.Duration
			err      error
			wantRuns int
		}{
			{0, reconcile.ErrKilledDuringFetch, 1},
			{0, reconcile.ErrHostOutOfMemory, 2},
			{0, errSupplementTimeout, 3},
			{supplementRetryDelay - time.Second, errSupplementTimeout, 3},
			{time.Second, nil, 4},
		} {
			time.Sleep(step.wait)
			err := builds.unlessFailed("key", func() error { runs++; return step.err })
			if !errors.Is(err, step.err) || runs != step.wantRuns {
				t.Fatalf("got %v after %d builds, want %+v", err, runs, step)
			}
		}
	})
}

func TestPythonBuilds_HostShortageDoesNotBlameRequirements(t *testing.T) {
	for name, c := range map[string]struct {
		exit        supervisor.Exit
		workerFault bool
	}{
		"within its reservation": {supervisor.Exit{OOMKilled: true, OOMUsedMiB: 100}, true},
		"above its reservation":  {supervisor.Exit{OOMKilled: true, OOMUsedMiB: 600}, false},
		"at its own limit":       {supervisor.Exit{OOMKilled: true, OOMUsedMiB: 100, OOMLimitMiB: 100}, false},
	} {
		err := checkBuildExit(c.exit, 512)
		blamed := errors.As(err, new(reconcile.RequirementsError))
		if reconcile.IsWorkerFault(err) != c.workerFault || blamed == c.workerFault {
			t.Errorf("%s: got %v, want the worker's fault: %t", name, err, c.workerFault)
		}
	}
}

func TestPythonBuilds_ForgetOldFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var builds pythonBuilds
		for _, key := range []string{"a", "b", "c"} {
			time.Sleep(supplementRetryDelay)
			_ = builds.unlessFailed(key, func() error { return errSupplementTimeout })
		}
		if got := len(builds.failures.entries); got != 1 {
			t.Errorf("got %d failures, want only the last", got)
		}
	})
}

// The interpreter counts its starts, and takes the place of uv too. It lacks nothing, so uv never runs.
func TestSparkExecutor_ListsPythonPackagesOnlyAfterChange(t *testing.T) {
	testtier.Real(t)
	dir, packages := t.TempDir(), t.TempDir()
	python := filepath.Join(dir, "python3")
	writeScript(t, python, fmt.Sprintf(`[ "$2" = compare ] || exit 1; echo >>%s/starts; echo %s >%s`,
		dir, packages, uv.SearchPathFile))
	leader, driver := newFakeLeader(t), testport.Listen(t).Addr().String()
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.Spark.Homes, r.cfg.Python.UV = []string{newSparkHome(t, "PYSPARK_PYTHON="+python)}, python
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	for n, step := range []struct {
		install    string
		wantStarts int
	}{{"", 1}, {"", 1}, {"pandas", 2}, {"", 2}} {
		if err := os.MkdirAll(filepath.Join(packages, step.install), 0o700); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the coarse clock of file times has passed the change", func() bool {
			_, changed := (*workdir.Account)(nil).Stamp([]string{python, packages})
			return changed.Before(time.Now())
		})
		s.runSpark(ref(n), driver, "exit 0")
		s.reported(ref(n), model.ExecutorExited)
		if starts, _ := os.ReadFile(filepath.Join(dir, "starts")); len(starts) != step.wantStarts {
			t.Fatalf("executor %d: Python has started %d times, want %d", n, len(starts), step.wantStarts)
		}
	}
}
