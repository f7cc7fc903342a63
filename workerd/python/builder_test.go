//go:build linux

package python

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
)

func TestPythonBuilds_FailureStaysInItsApplication(t *testing.T) {
	var builds Builder
	failed := &flight{app: "a", done: make(chan struct{}), err: errPrepareTimeout}
	close(failed.done)
	builds.flights.Store("key", failed)
	for app, fails := range map[model.JobID]bool{"a": true, "b": false} {
		if err := builds.share(t.Context(), "key", app, nil); (err != nil) != fails {
			t.Errorf("%s: got %v, want an error: %t", app, err, fails)
		}
	}
}

func TestPythonBuilds_OptionalFailureIsNotRepeatedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var builds Builder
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
		"within its allocation": {supervisor.Exit{OOMKilled: true, OOMUsedMiB: 100}, true},
		"above its allocation":  {supervisor.Exit{OOMKilled: true, OOMUsedMiB: 600}, false},
		"at its own limit":      {supervisor.Exit{OOMKilled: true, OOMUsedMiB: 100, OOMLimitMiB: 100}, false},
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
		var builds Builder
		for _, key := range []string{"a", "b", "c"} {
			time.Sleep(supplementRetryDelay)
			_ = builds.unlessFailed(key, func() error { return errSupplementTimeout })
		}
		if got := len(builds.failures.entries); got != 1 {
			t.Errorf("got %d failures, want only the last", got)
		}
	})
}

func TestPythonKey_HasVariablesThatSelectPackages(t *testing.T) {
	key := func(secrets map[string]string, env ...string) string {
		var o wire.LaunchRequest
		o.Spec.Secrets, o.Spec.Command.Env = secrets, env
		python := &model.Python{Requirements: "-i https://ann:${TOKEN}@host/${STAGE}\nsix"}
		return new(Builder).key(&o, nil, uv.Tool{}.Resolve(python, ""))
	}
	for name, want := range map[string]bool{"STAGE": true, "UV_INDEX": true, "TOKEN": false, "OTHER": false} {
		plain, secret := key(nil, name+"=a") != key(nil, name+"=b"), key(map[string]string{name: "a"}) != key(map[string]string{name: "b"})
		if plain != want || secret != want {
			t.Errorf("%s changes the key: %t, and as a secret: %t; want %t", name, plain, secret, want)
		}
	}
}

// The worker also keeps results in memory under these keys, such as the packages that a host's Python lacks.
func TestPythonKey_HasGeneration(t *testing.T) {
	key := func(generation int64) string {
		return new(Builder).key(&wire.LaunchRequest{Owner: "ann", Generation: generation}, nil, uv.Command{})
	}
	if key(0) == key(1) {
		t.Error("two generations share a key")
	}
}
