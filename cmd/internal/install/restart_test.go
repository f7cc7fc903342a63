package install

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

func TestCheckSpare_NeedsAQuorumOfOtherVoters(t *testing.T) {
	// Each letter is a master, and the first is this host's: r is ready, d is down, and n does not vote yet.
	for states, want := range map[string]string{
		"rrr":   "<nil>",
		"drr":   "<nil>",
		"nrd":   "<nil>",
		"rrrrd": "<nil>",
		"rrd":   "needs 2 of the 3 masters: first start or remove m2 at",
		"rrdn":  "needs 2 of the 3 masters",
		"rrrd":  "needs 3 of the 4 masters",
		"rrrdd": "needs 3 of the 5 masters: first start or remove m3 .* and m4",
		"rrn":   "do not vote yet",
		"rr":    "fewer than three masters",
		"r":     "fewer than three masters",
	} {
		var masters []api.MasterView
		for i, state := range states {
			name := fmt.Sprint("m", i)
			masters = append(masters, api.MasterView{ID: model.MasterID(name), Name: name, Voter: state != 'n', HTTPAddr: string(state)})
		}
		got := fmt.Sprint(checkSpare("m0", masters, func(m api.MasterView) bool { return m.HTTPAddr != "d" }))
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", states, got, want)
		}
	}
}

func TestRunsOldBinary_AfterItIsReplaced(t *testing.T) {
	dir := t.TempDir()
	// Another process writes the copies, because a concurrent fork could inherit this one's open file.
	check(exec.Command("sh", "-c", `cp /bin/sh "$0/sh" && cp /bin/sh "$0/new"`, dir).Run())
	daemon := exec.CommandContext(t.Context(), dir+"/sh")
	must(daemon.StdinPipe())
	check(daemon.Start())
	t.Cleanup(func() { daemon.Wait() })
	before := runsOldBinary(daemon.Process.Pid)
	check(os.Rename(dir+"/new", dir+"/sh"))
	if after := runsOldBinary(daemon.Process.Pid); before || !after {
		t.Errorf("got %t before and %t after the replacement, want false and true", before, after)
	}
}

func TestRun_RestartMasterNeedsSystemd(t *testing.T) {
	h := newHost(t)
	h.RestartMaster = true
	h.wantNoChange(t, "cannot be combined with --no-start")
	h.NoStart = false
	h.wantNoChange(t, "needs root and the package's systemd units")
}

func TestRun_OverrideFile(t *testing.T) {
	h := newHost(t)
	h.run(t, succeeds)
	path, config := h.Layout.path("worker.override.hcl"), h.Layout.configFile(tlsconf.RoleWorker)
	wantConfig := func(pattern string, want bool) {
		t.Helper()
		if text := read(config); regexp.MustCompile(pattern).MatchString(text) != want {
			t.Fatalf("match of %q: want %t in:\n%s", pattern, want, text)
		}
	}
	write(path, "worker { cores = 6 }\nspark {\n  shuffle_service = false\n}\nlog { level = \"debug\" }\n")
	h.run(t, "write +files[^\n]*worker.hcl"+succeeds)
	wantConfig(`(?s)\n  cores = 6\n.*shuffle_service = false.*level = "debug"`, true)
	h.wantNoChange(t, succeeds)

	for text, want := range map[string]string{
		"worker {":                   "worker.override.hcl:1",
		"worker { colour = 1 }":      "worker.override.hcl.*worker.colour",
		"worker {}\nworker {}":       "section worker must appear once",
		"worker {\n  python {\n}\n}": "nested section",
		`worker "a" {}`:              "without a label",
	} {
		write(path, text)
		h.wantNoChange(t, want)
	}

	check(os.Remove(path))
	h.run(t, succeeds)
	wantConfig(`\n  cores = 6|debug|shuffle_service = false`, false)
}

func TestRun_NewOverrideFileNeedsRestart(t *testing.T) {
	h, _ := runningHost(t, "")
	path := h.Layout.path("master.override.hcl")
	write(path, "# a file has changed")
	h.install(t, "master +has new settings.*worker +is running")
	check(os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)))
	h.install(t, "master +is running")
}
