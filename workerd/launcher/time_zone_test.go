//go:build linux

package launcher

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// outputOn returns what a shell command prints as a job on a worker with the given environment, or the launch's error.
func outputOn(t *testing.T, worker []string, zone string, env []string, script string) string {
	t.Helper()
	l := &Launcher{Worker: "worker-20261130061500-00000000", Dir: testWorkDir(t), Environ: append(worker, "PATH="+os.Getenv("PATH"))}
	spec := wire.LaunchSpec{Kind: model.KindBatch, ProcessSpec: model.ProcessSpec{
		Command: model.Command{Argv: []string{"sh"}, Env: env}, TimeZone: zone,
	}}
	req, err := l.Prepare(&wire.LaunchRequest{Ref: ref(1), Spec: spec, Cores: 1, MemoryMiB: 64}, nil, nil)
	if err != nil {
		return err.Error()
	}
	sh := exec.CommandContext(t.Context(), "sh", "-c", script)
	sh.Env, sh.Dir = req.Env, req.Dir
	out, err := sh.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func TestLauncher_ProcessHasTheJobsZoneOnAnyHost(t *testing.T) {
	const winterAndSummer = "date +%z -d @1800000000; date +%z -d @1815000000"
	noRules, someRules := "TZDIR="+t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(someRules, "Asia"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct{ worker, zone, own, want string }{
		"host in New York":       {"TZ=America/New_York", "Europe/Berlin", "", "+0100 +0200"},
		"host is misspelled":     {"TZ=Amerika", "Europe/Berlin", "", "+0100 +0200"},
		"host has no rules":      {noRules, "America/St_Johns", "", "-0330 -0230"},
		"job's own zone":         {"TZ=UTC", "Asia/Tokyo", "TZ=EST5", "-0500 -0500"},
		"job's in lower case":    {noRules, "Asia/Tokyo", "TZ=europe/berlin", "+0100 +0200"},
		"job's is misspelled":    {"TZ=UTC", "Asia/Tokyo", "TZ=Europe/Berln", `the job's TZ: unknown time zone "Europe/Berln"`},
		"only the host has one":  {"TZ=asia/tokyo", "", "", "+0900 +0900"},
		"and that is misspelled": {"TZ=Amerika", "", "", `the worker's TZ: unknown time zone "Amerika"`},
	} {
		if got := outputOn(t, []string{tc.worker}, tc.zone, strings.Fields(tc.own), winterAndSummer); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
	const alsoTokyo = "date +%z -d @1800000000; TZ=Asia/Tokyo date +%z"
	if got := outputOn(t, []string{"TZDIR=" + someRules}, "US/Eastern", nil, alsoTokyo); got != "-0500 +0900" {
		t.Errorf("host lacks an old name: got %q, want -0500 +0900", got)
	}
}

// The host's rules are newer than the embedded ones, which an offset of nine hours stands for.
func TestLauncher_MissingAliasKeepsTheHostsRules(t *testing.T) {
	dir := t.TempDir()
	newer, _ := timezone.Rules("Etc/GMT-9")
	if err := os.CopyFS(dir, fstest.MapFS{"America/Vancouver": {Data: newer}, "Europe/Berlin": {Data: newer}}); err != nil {
		t.Fatal(err)
	}
	const script = "echo $TZ; date +%z; TZ=Europe/Berlin date +%z; TZ=Asia/Kolkata date +%z"
	if got, want := outputOn(t, []string{"TZDIR=" + dir}, "Canada/Pacific", nil, script), "Canada/Pacific +0900 +0900 +0530"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := outputOn(t, []string{"TZDIR=" + t.TempDir()}, "Canada/Pacific", []string{"TZDIR=" + dir}, "date +%z -d @1800000000"); got != "-0700" {
		t.Errorf("got %q, want the embedded -0700, because the worker must not read the job's own TZDIR", got)
	}
}

func TestLauncher_ProcessHasOneLocaleOnAnyHost(t *testing.T) {
	const probe, missing = `locale charmap; echo "$LANG/$LC_ALL/$LC_NUMERIC/$LANGUAGE/$PYTHONIOENCODING"`, "xx_XX.UTF-8"
	host := []string{"LANG=" + missing, "LC_ALL=C", "LC_NUMERIC=de_DE", "LANGUAGE=tr", "PYTHONIOENCODING=latin1"}
	for name, tc := range map[string]struct{ passEnv, own, want string }{
		"nothing chosen":       {want: "UTF-8 C.UTF-8////"},
		"the operator's":       {passEnv: "LC_A*", want: "ANSI_X3.4-1968 C.UTF-8/C///"},
		"which the host lacks": {passEnv: "LANG", want: "UTF-8 C.UTF-8////"},
		"the job's":            {own: "LANG=C.utf-8", want: "UTF-8 C.utf-8////"},
		"the job's is missing": {own: "LC_NUMERIC=" + missing, want: `this worker lacks the locale "xx_XX.UTF-8" of the job's LC_NUMERIC`},
		"but has no effect":    {own: "LC_ALL=C LANG=" + missing, want: "ANSI_X3.4-1968"},
	} {
		worker := WithDefaultLocale(host, strings.Fields(tc.passEnv))
		if got := outputOn(t, worker, "", strings.Fields(tc.own), probe); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
