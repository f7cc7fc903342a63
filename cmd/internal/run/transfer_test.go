package run

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestRun_UsesCurrentDirectory(t *testing.T) {
	testtier.Real(t)
	t.Chdir(t.TempDir())
	o := Options{Command: "echo x > {}.out", Sources: lists([]string{"a"})}
	if r := runOn(t.Context(), t, newCluster(t, 1), o, nil); r.code != 0 || contents(t, "a.out") != "x\n" {
		t.Errorf("code %d, %v, stderr %q", r.code, r.err, r.stderr)
	}
	o.Command, o.Chdir = "test ! -e {}.out", PrivateDir
	if r := runOn(t.Context(), t, newCluster(t, 1), o, nil); r.code != 0 {
		t.Errorf("in a private directory: code %d, %v, stderr %q", r.code, r.err, r.stderr)
	}
}

func TestRun_MissingDirectoryStopsRun(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	r := runOn(t.Context(), t, newCluster(t, 1), Options{Command: "true", Sources: lists(numbers(50)), Chdir: dir}, nil)
	if r.code != CodeUsage || r.err == nil || r.stderr != "" {
		t.Fatalf("code %d, %v, stderr %q", r.code, r.err, r.stderr)
	}
	for _, want := range []string{"worker w on h", dir + ": no such file", "--chdir", "--private-dir", "--file", "--return"} {
		if !strings.Contains(r.err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, r.err)
		}
	}
}

func TestRun_ReturnsFiles(t *testing.T) {
	testtier.Real(t)
	t.Chdir(t.TempDir())
	outside := t.TempDir()
	if err := errors.Join(os.WriteFile("in", []byte("input\n"), 0o600), os.Symlink(outside, "link")); err != nil {
		t.Fatal(err)
	}
	cases := []struct{ name, script, message string }{
		{"sub/copy", "mkdir sub; cp in sub/copy; chmod 700 sub/copy; touch stray", ""},
		{"long", "head -c 5000000 /dev/zero > long", ""},
		{"partial", "echo partial > partial; exit 3", ""},
		{"missing", "true", `return "missing": no such file`},
		{"huge", "truncate -s 65M huge", "can return 64 MiB"},
		{"fifo", "mkfifo fifo", `return "fifo": not a regular file`},
		{"passwd", "ln -s /etc/passwd passwd", `return "passwd": path escapes`},
		{"../up", "true", `return "../up": invalid: must be a relative path`},
		{"link/file", "mkdir link; touch link/file", `return "link/file": `},
	}
	sources := []Source{{}, {Linked: true}}
	for _, c := range cases {
		sources[0].Args, sources[1].Args = append(sources[0].Args, c.name), append(sources[1].Args, c.script)
	}
	o := Options{Command: "eval {2}", Sources: sources, Transfer: []string{"in"}, Return: []string{"{1}"}}
	r := runOn(t.Context(), t, newCluster(t, 1), o, nil)
	if r.sum.Succeeded != 2 || r.code != len(cases)-2 {
		t.Errorf("code %d, %v, summary %+v, stderr %s", r.code, r.err, r.sum, r.stderr)
	}
	for _, c := range cases {
		if !strings.Contains(r.stderr, c.message) {
			t.Errorf("%s: stderr lacks %q:\n%s", c.name, c.message, r.stderr)
		}
	}
	if contents(t, "sub/copy") != "input\n" || len(contents(t, "long")) != 5000000 || contents(t, "partial") != "partial\n" {
		t.Error("returned files have the wrong contents")
	}
	if st, err := os.Stat("sub/copy"); err != nil || st.Mode() != 0o700 {
		t.Errorf("returned executable: %v, %v", st, err)
	}
	here, _ := filepath.Glob("*")
	escaped, _ := os.ReadDir(outside)
	if got := strings.Join(here, " "); got != "in link long partial sub" || len(escaped) > 0 {
		t.Errorf("files here: %s; outside: %v", got, escaped)
	}
}

// An old executor ignores Return, and a hostile one may send any name.
func TestStoreReturned_WritesOnlyRequestedFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	err := storeReturned([]string{"wanted"}, []model.File{{Name: ".profile", Mode: 0o600}})
	if here, _ := os.ReadDir("."); err == nil || !strings.Contains(err.Error(), `"wanted"`) || len(here) > 0 {
		t.Errorf("got %v and the files %v, want an error and no files", err, here)
	}
}
