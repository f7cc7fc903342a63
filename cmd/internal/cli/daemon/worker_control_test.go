package daemon

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
)

func TestRejoin_RequiresConfirmation(t *testing.T) {
	var errs bytes.Buffer
	s := cmdutil.Streams{In: strings.NewReader("y\n"), Err: &errs}
	if err := confirmRejoin(s, false, "own", "theirs", 3); cmdutil.ExitCode(err) != cmdutil.ExitUsage {
		t.Errorf("without a terminal: %v, want a usage error", err)
	}
	for _, want := range []string{"own", "theirs", "3 executors"} {
		if !strings.Contains(errs.String(), want) {
			t.Errorf("%q does not name %q", errs.String(), want)
		}
	}
	if err := confirmRejoin(s, true, "own", "theirs", 0); err != nil {
		t.Errorf("with --yes: %v", err)
	}
}

func TestWorkerStatus_NoSession(t *testing.T) {
	var errs bytes.Buffer
	if err := checkSession(&errs, admin.Status{Leader: "m1"}); err != nil || errs.Len() > 0 {
		t.Errorf("with a session: %v, %q", err, errs.String())
	}
	for _, v := range []admin.Status{{}, {Cluster: "a", ForeignCluster: "b"}} {
		if err := checkSession(&errs, v); cmdutil.ExitCode(err) != cmdutil.ExitNoLeader {
			t.Errorf("%+v: %v, want exit code 3", v, err)
		}
	}
	if !strings.Contains(errs.String(), "rejoin") {
		t.Errorf("%q does not suggest rejoin", errs.String())
	}
}

func TestWorkerStatus_Table(t *testing.T) {
	var out bytes.Buffer
	v := admin.Status{
		Worker: "worker-1", Cluster: "c", Leader: "m:1", Recovered: admin.Recovered{Adopted: 2, Ended: 1},
		Executors: []admin.StatusExecutor{
			{ID: "app/0", State: model.ExecutorRunning, PID: 4711, Cores: 2, MemoryMiB: 512, Used: api.UsedView{Cores: new(1.5)}},
		},
		StatsFault: "a hung mount",
	}
	if err := workerStatusTable(&out, v); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"worker-1", "m:1", "2 executors adopted, 1 already exited", "app/0", "4711", "1.5 of 2", "- of 512m", "a hung mount"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
}

func TestSuccessor_Check(t *testing.T) {
	s, err := newSuccessor("no-such-program")
	if err != nil {
		t.Fatal(err)
	}
	if self, err := os.Executable(); err != nil || s.path != self {
		t.Errorf("unknown arg0: got path %q, want %q, %v", s.path, self, err)
	}
	broken := filepath.Join(t.TempDir(), "hearth")
	if err := os.WriteFile(broken, []byte("#!/bin/sh\necho cannot >&2\nexit 3\n"), 0o700); err != nil { //nolint:gosec // must be executable
		t.Fatal(err)
	}
	fine := func() error { return nil }
	for path, want := range map[string]string{broken: "cannot", broken + "-missing": "no such file"} {
		if err := (successor{path}).check(context.Background(), fine); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %q", path, err, want)
		}
	}
	if err := (successor{"/bin/true"}).check(t.Context(), fine); err != nil {
		t.Errorf("working executable: %v", err)
	}
	wrong := errors.New("bad settings")
	if err := (successor{"/bin/true"}).check(t.Context(), func() error { return wrong }); !errors.Is(err, wrong) {
		t.Errorf("with bad settings: %v", err)
	}
}
