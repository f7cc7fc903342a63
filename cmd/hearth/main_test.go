package main

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"go.uber.org/goleak"

	"github.com/hearthd/hearth/cmd/internal/demo"
	"github.com/hearthd/hearth/test/support/testtier"
)

// leakChecked runs the tests and then checks for leaked goroutines.
type leakChecked struct{ m *testing.M }

func (l leakChecked) Run() int {
	code := l.m.Run()
	if err := goleak.Find(); err != nil && code == 0 {
		println(err.Error())
		return 1
	}
	return code
}

// TestMain lets scripts run the test binary as hearth, with real exit codes, signals and child
// processes.
func TestMain(m *testing.M) {
	testscript.Main(leakChecked{m}, map[string]func(){"hearth": main, "hearth-then": mainAtRecording})
}

func TestCLI_Scripts(t *testing.T) {
	testtier.Real(t)
	p := scriptParams(t)
	p.Dir = "../testdata"
	testscript.Run(t, p)
}

// scriptParams returns the settings of all scripts. vars are added to their environment.
func scriptParams(t *testing.T, vars ...string) testscript.Params {
	return testscript.Params{
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, vars...)
			// Stop a demo cluster left behind by a failed script.
			env.Defer(func() {
				if err := demo.Stop(context.Background(), filepath.Join(env.WorkDir, "kept")); err != nil && !errors.Is(err, demo.ErrUsage) {
					t.Error(err)
				}
			})
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits":   exits,
			"ready":   ready,
			"appears": appears,
			"capture": capture,
			"retains": retains,
		},
	}
}

// exits asserts a program's exit code: exits CODE PROGRAM [ARG...].
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM [ARG...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("exit code is %d, want %d", got, want)
	}
}

const waitTimeout = 30 * time.Second

// await polls until ok returns true and fails the script on timeout.
func await(ts *testscript.TestScript, what string, ok func() bool) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(waitTimeout)
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline:
			ts.Fatalf("waited %s for %s", waitTimeout, what)
		}
	}
}

// ready waits for a daemon and stores its gRPC address: ready DIR/ready.json VARIABLE.
func ready(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: ready FILE VARIABLE")
	}
	var where struct {
		GRPC string `json:"grpc"`
	}
	await(ts, args[0], func() bool {
		data, err := os.ReadFile(ts.MkAbs(args[0]))
		if errors.Is(err, fs.ErrNotExist) {
			return false
		}
		ts.Check(err)
		ts.Check(json.Unmarshal(data, &where))
		return true
	})
	ts.Setenv(args[1], where.GRPC)
}

// appears repeats a command until it succeeds and prints a text: appears TEXT
// PROGRAM [ARG...].
func appears(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: appears TEXT PROGRAM [ARG...]")
	}
	await(ts, args[0]+" from "+args[1], func() bool {
		return ts.Exec(args[1], args[2:]...) == nil && strings.Contains(ts.ReadFile("stdout"), args[0])
	})
}

// capture stores the first match in the last stdout: capture VARIABLE REGEXP.
func capture(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: capture VARIABLE REGEXP")
	}
	match := regexp.MustCompile(args[1]).FindString(ts.ReadFile("stdout"))
	if match == "" {
		ts.Fatalf("no match for %s in the output", args[1])
	}
	ts.Setenv(args[0], match)
}
