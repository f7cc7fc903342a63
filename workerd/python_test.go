//go:build linux

package workerd

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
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
