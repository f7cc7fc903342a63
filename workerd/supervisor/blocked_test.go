//go:build linux

package supervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/hungfile"
	"github.com/hearthd/hearth/test/support/testtier"
)

// startBlocked starts a hung program. The channel gets the result of Start.
func (r *rig) startBlocked(key string, program *hungfile.File, change func(*StartRequest)) <-chan error {
	req := r.request(key, "")
	req.Argv, req.Dir = []string{program.Path}, "/"
	change(&req)
	result, ctx := make(chan error, 1), r.ctx()
	go func() {
		_, err := r.c.Start(ctx, req)
		result <- err
	}()
	poll(r.t, key+" blocks in exec", program.Blocking)
	return result
}

func TestStart_BlockedExecAffectsOnlyItself(t *testing.T) {
	testtier.Real(t)
	users := map[string]*User{"own user": nil}
	if os.Geteuid() == 0 {
		users["run as"] = &User{UID: 65534, GID: 65534}
	}
	for name, user := range users {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.lease(Lease{TermAt: SinceBoot() + time.Hour, KillAt: SinceBoot() + time.Hour})
			r.start("killed/0", "exec sleep 300")
			r.start("exits/0", "until test -e go; do sleep 0.01; done; exit 3")
			leased := r.request("leased/0", "exec sleep 300")
			leased.Leased = true
			if _, err := r.c.Start(r.ctx(), leased); err != nil {
				t.Fatal(err)
			}
			var programs []*hungfile.File
			var results []<-chan error
			for i := range min(parallelStarts(), 8) + 1 {
				programs = append(programs, hungfile.New(t, "#!/bin/sh\necho started\n"))
				results = append(results, r.startBlocked(fmt.Sprintf("hung/%d", i), programs[i], func(q *StartRequest) {
					q.RunAs, q.Leased = user, i == 0
				}))
			}

			r.kill("killed/0", time.Minute)
			diff(t, "signal of a killed process", r.exit("killed/0").Signal, int(unix.SIGTERM))
			if err := os.WriteFile(r.file("exits/0", "go"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			diff(t, "exit code", r.exit("exits/0").Code, 3)
			r.start("new/0", "exit 4")
			diff(t, "exit code of a later start", r.exit("new/0").Code, 4)
			r.lease(Lease{TermAt: SinceBoot(), KillAt: SinceBoot() + time.Hour})
			diff(t, "lease expired", r.exit("leased/0").LeaseOver, true)
			diff(t, "lease of the blocked start expired", r.exit("hung/0").LeaseOver, true)
			r.kill("hung/1", time.Minute)
			diff(t, "signal of the blocked start", r.exit("hung/1").Signal, int(unix.SIGKILL))

			for i, program := range programs {
				program.Release()
				key, want := fmt.Sprintf("hung/%d", i), "started\n"
				if i < 2 {
					want = ""
				}
				diff(t, "start of "+key, <-results[i], nil)
				r.exit(key)
				diff(t, "output of "+key, r.content(r.file(key, "stdout")), want)
			}
		})
	}
}

func TestStart_BlockedExecDiesWithSupervisor(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	result := r.startBlocked("hung/0", hungfile.New(t, "#!/bin/sh\n"), func(*StartRequest) {})
	var below []proc.Stat
	all, err := proc.Scan()
	for _, shim := range all {
		for _, child := range all {
			if shim.PPID == r.c.Info().Proc.PID && child.PPID == shim.PID {
				below = append(below, shim, child)
			}
		}
	}
	if err != nil || len(below) != 2 {
		t.Fatalf("descendants %+v (%v), want a shim and its child", below, err)
	}
	signalIt(t, r.c.Info().Proc, unix.SIGKILL)
	for _, p := range below {
		r.gone(Proc{PID: p.PID, StartTicks: p.StartTicks, BootID: r.c.Info().Proc.BootID})
	}
	<-result
}

func TestKill_NotBlockedByScan(t *testing.T) {
	testtier.Real(t)
	dir := t.TempDir()
	s := newServer(Config{StateDir: dir}, nil)
	unblock := make(chan struct{})
	defer close(unblock)
	s.scans = newCoalescer(func() ([]proc.Stat, error) {
		<-unblock
		return nil, nil
	})
	script := `trap 'echo >term' TERM; echo >ready; while :; do sleep 0.01; done`
	p, err := os.StartProcess("/bin/sh", []string{"sh", "-c", script}, &os.ProcAttr{Dir: dir, Sys: &unix.SysProcAttr{Setpgid: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	e := newEntry("a/0", identity{})
	e.state = StateRunning
	if e.proc, err = ProcOf(p.Pid); err != nil {
		t.Fatal(err)
	}
	awaitFile := func(name string) {
		t.Helper()
		poll(t, name, func() bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil })
	}
	awaitFile("ready")
	s.requestKill(e, time.Now().Add(time.Hour), killRequested)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.stopProcesses(e)
	}()
	awaitFile("term")
	s.requestKill(e, time.Now(), killRequested)
	waitGone(t, e.proc)
	s.mu.Lock()
	e.reaped, e.treeGone = true, true
	s.mu.Unlock()
	_, _ = p.Wait()
	<-stopped
}
