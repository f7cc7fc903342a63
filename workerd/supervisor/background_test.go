//go:build linux

package supervisor

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/test/support/testtier"
)

func TestExit_ReportsKilledBackgroundStep(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	cases := map[string]struct {
		script string
		edit   func(*StartRequest)
		lines  int
	}{
		"ampersand/0": {script: "printf unfinished >&2; sleep 60 &", lines: 1},
		"pipeline/0":  {script: "sleep 60 | cat & exit 3", lines: 1},
		"nohup/0":     {script: "nohup sleep 60 >/dev/null 2>&1 &", lines: 1},
		"daemon/0":    {script: "(setsid sleep 60 &)", lines: 1},
		"direct/0":    {script: "sleep 60 &", edit: func(req *StartRequest) { req.Rotation.Disabled = true }, lines: 1},
		"awaited/0":   {script: "true & wait"},
		"stopped/0":   {script: "sleep 60 & kill -9 $!"},
		"crashed/0":   {script: "sleep 60 & kill -9 $$"},
		"helper/0":    {script: "mkfifo f; cat f & exec >f; echo last"},
		"spark/0":     {script: "sleep 60 &", edit: func(req *StartRequest) { req.ManagesChildren = true }},
		"killed/0":    {script: "sleep 60 & touch ready; wait"},
	}
	for key, c := range cases {
		req := r.request(key, c.script)
		if c.edit != nil {
			c.edit(&req)
		}
		if _, err := r.c.Start(r.ctx(), req); err != nil {
			t.Fatal(err)
		}
	}
	r.waitFiles("killed/0", "ready")
	r.kill("killed/0", 0)
	for key, c := range cases {
		r.exit(key)
		stderr := r.content(r.file(key, "stderr"))
		if got := strings.Count("\n"+stderr, "\nWARNING: Hearth: killed "); got != c.lines {
			t.Errorf("%s: got stderr %q, want %d warnings", key, stderr, c.lines)
		}
	}
	diff(t, "the helper's output", r.content(r.file("helper/0", "stdout")), "last\n")
	diff(t, "processes left", len(workerProcs(t, r.worker)), 0)
}

func TestDeferGroupKill_WorksAfterLeaderIsReaped(t *testing.T) {
	testtier.Real(t)
	start := func(pgid int) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sleep", "10")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: pgid}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	leader := start(0)
	member := start(leader.Process.Pid)
	kill := deferGroupKill(leader.Process.Pid)
	_, _ = leader.Process.Kill(), leader.Wait()
	kill()
	_ = member.Wait()
	diff(t, "the member's exit", member.ProcessState.String(), "signal: killed")
}
