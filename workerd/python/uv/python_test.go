package uv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestCommand_PrefersTheWorkersOwnPython(t *testing.T) {
	bin := t.TempDir()
	for name, script := range map[string]string{"uv": `echo "$5"; exit 1`, "python3": "echo 3.11", "spark-python": "echo 3.10", "too-old": "exit 1"} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	tool := func(python string) Tool { return Tool{Path: bin + "/uv", Python: python} }
	plain := model.NewPython("a", "")
	for name, tc := range map[string]struct {
		c    Command
		want string
	}{
		"a command":           {tool("").Resolve(plain, ""), bin + "/python3"},
		"Spark":               {tool(bin+"/spark-python").Resolve(plain, "4.3.0"), bin + "/spark-python"},
		"--python":            {tool("").Resolve(model.NewPython("a", "3.12"), ""), "3.12"},
		"own lock":            {tool("").Install(plain, "", lock), bin + "/python3"},
		"another host's lock": {tool("spark-python").Install(plain, "", lock), "3.11"},
		"an unsupported own":  {tool("too-old").Resolve(plain, ""), "3"},
		"a host without any":  {tool("missing").Resolve(plain, ""), "3"},
	} {
		cmd := exec.CommandContext(t.Context(), tc.c.Argv[0], tc.c.Argv[1:]...)
		cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + bin + ":/usr/bin:/bin"}
		for file, text := range tc.c.Files {
			if err := os.WriteFile(filepath.Join(cmd.Dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := cmd.Output(); strings.TrimSpace(string(got)) != tc.want {
			t.Errorf("%s: uv got --python %q, want %q", name, got, tc.want)
		}
	}
}

func TestCommand_EnvironmentKeepsItsMinorRelease(t *testing.T) {
	const (
		fakeUV  = `mkdir -p venv/bin venv/lib/python3.11; ln -s "$5" venv/bin/python`
		install = `release() { mkdir -p $1; printf '#!/bin/sh\necho %s' $2 >$1/python${2%.*}; chmod +x $1/python${2%.*}; ln -s python${2%.*} $1/python3; }
release a 3.11.1; release b 3.11.2; release c 3.12.0; `
	)
	for name, tc := range map[string]struct{ before, update, want string }{
		"minor, in one directory":  {"mv a bin", "mv c/* bin", "3.11.1"},
		"minor, by an alternative": {"mkdir bin; ln -s ../a/python3 bin", "ln -sf ../c/python3 bin", "3.11.1"},
		"minor, old one removed":   {"ln -s a bin", "ln -sfn c bin; rm -r a", ""}, // Cache.use discards it
		"patch, old one removed":   {"ln -s a bin", "ln -sfn b bin; rm -r a", "3.11.2"},
	} {
		dir := t.TempDir()
		run := func(argv ...string) string {
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			cmd.Dir = dir
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v: %s", name, err, out)
			}
			return strings.TrimSpace(string(out))
		}
		run("sh", "-ec", install+tc.before+`; printf '#!/bin/sh\n%s' "$0" >uv; chmod +x uv; echo $PWD/bin/python3 >python.txt`, fakeUV)
		run("sh", "-ec", createVenv, dir+"/uv", anyVersion)
		if got := run("sh", "-ec", tc.update+"; [ ! -e venv/bin/python ] || venv/bin/python"); got != tc.want {
			t.Errorf("%s: the environment runs Python %q, want %q", name, got, tc.want)
		}
	}
}

func TestLockFailure_NamesTheLockAndTheRemedy(t *testing.T) {
	const (
		commit  = "23d74ebae73f67bb3934d26269156b27baa5fdc2"
		locked  = "# python 3.11\nrequests==2.31.0\nsix==1.16.0\n# commit 1 " + commit + "\n"
		dropped = "error: No solution found when resolving dependencies\n  cause: " +
			"Because there is no version of six==1.16.0 and you require\n six==1.16.0, we can conclude"
		again = ", which Hearth locked at the first start; for a new lock, submit the job or schedule again (a rerun keeps the lock)"
	)
	for _, tc := range []struct {
		p            model.Python
		stderr, want string
	}{
		{model.Python{Requirements: "six>=1"}, dropped, "the index lacks six==1.16.0" + again},
		{model.Python{Requirements: "requests==2.31.0"}, dropped, "the index lacks six==1.16.0" + again},
		{model.Python{Requirements: "six", Connect: true}, dropped, "the index lacks six==1.16.0, which Hearth locked at the first start; " +
			"for a new lock, run `hearth spark connect restart`, or pass restart=True to connect()"},
		{model.Python{Requirements: "six"}, "error: Failed to download `six==1.16.0`: 404 Not Found", "the index lacks six==1.16.0" + again},
		{model.Python{Requirements: "six"}, "error: No interpreter found for Python 3.11", "the worker lacks Python 3.11" + again},
		{model.Python{Requirements: "six\ngit+https://h/r@main"}, "Git operation failed: `" + commit + "`", "cannot fetch commit " + commit + again},
		{model.Python{Requirements: "six"}, "error: No solution found\n  cause: Because six==1.16.0 has no\n wheels with a matching platform tag", ""},
		{model.Python{Requirements: "a\nSix[x] == 1.16.0 # own"}, dropped, ""},
		{model.Python{Requirements: "six"}, "error: Failed to download `six==1.16.0`: error sending request", ""},
	} {
		if got := (Tool{}).Install(&tc.p, "", locked).LockFailure(tc.stderr, &tc.p); got != tc.want {
			t.Errorf("%q after %q:\ngot  %q\nwant %q", tc.p.Requirements, tc.stderr, got, tc.want)
		}
	}
}
