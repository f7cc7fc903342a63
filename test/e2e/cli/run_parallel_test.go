//go:build e2e

package cli

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// inScratch runs a bash script in a new directory with some input files. The function p runs
// program. It returns the result and the files in the directory afterwards.
func inScratch(t *testing.T, env []string, program, script string) (e2e.Result, map[string]string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"n": "1\n2\n3\n", "csv": "a,b\n c , d \n\ne\nf,,\n,g\n", "unended": "a\nb",
		"nul": "a\nb\x00c\x00", "empty": "",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env = append(slices.Clip(env), "HOME="+t.TempDir(), "SHELL=/bin/bash", "PARALLEL=", "LC_ALL=C")
	r := e2e.StartWith(t, dir, "bash", env, "", "-c", "p() { "+program+` -k "$@"; }; `+script).Wait(t)
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "exit" { // only hearth saves exit codes with --results
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = hostAndTimes.ReplaceAllString(string(data), "\t")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return r, files
}

// hostAndTimes matches the columns of a job log that differ between runs.
var hostAndTimes = regexp.MustCompile(`\t[^\t]+\t\d{10}\.\d{3}\t[ \d]{6}\.\d{3}\t`)

// compareWithParallel checks that each script has the same output, exit code and files with hearth
// run as with GNU parallel. A script passes $TWO_TRIES to --retries, because only GNU parallel counts the first try.
func compareWithParallel(t *testing.T, env []string, scripts ...string) {
	t.Helper()
	if _, err := exec.LookPath("parallel"); err != nil {
		t.Skip("needs GNU parallel")
	}
	for i, script := range scripts {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			want, wantFiles := inScratch(t, nil, "parallel", "TWO_TRIES=2; "+script)
			got, gotFiles := inScratch(t, env, e2e.Binary+" run", "TWO_TRIES=1; "+script)
			if diff := cmp.Diff(want.Stdout, got.Stdout) + cmp.Diff(wantFiles, gotFiles); diff != "" || got.Code != want.Code {
				t.Errorf("%s\nexit code %d, want %d (-parallel +hearth):\n%s\nparallel: %s\nhearth: %s", script,
					got.Code, want.Code, diff, want.Stderr, got.Stderr)
			}
		})
	}
}

func TestRun_ExpandsLikeGNUParallel(t *testing.T) {
	var scripts []string
	for line := range strings.Lines(`echo ::: "a'b" "'a" "'" "''" "a''b" a@b a:b a,b a=b a% a+_-./ '' é '~' '$x' '*' {} $'a\nb' -k
echo {.} {/} {//} {/.} ::: a/b/ / // .x a/.x a. a.b/ a//b /a ./a '' a.b.c //a//b// .. ../a a/./b 'a b/c d.e'
echo {} {#} {1.} {2/} {1//} {2/.} {-1} {-2/} {01} '{1 .}' '"{1}"' ::: a/b.c d ::: e/f.g
echo {+/} {+.} {..} {...} {/..} {##} {0%x} '{:-x}' '{1..3}' '{a,b}' '{ }' '{=}' {+1} '${x}' ::: a/b.c.d
-j1 echo {%} {#} ::: a b
echo -k --tag --nonsense ::: a --tag
echo :::: n unended
echo :::: empty
echo ::: a b :::+ 1 2 3 ::: x y
echo ::: a b c d ::::+ n csv
echo :::: n n :::+ a b
echo :::: n ::: a :::: - <unended
-0 echo :::: nul ::: $'x\ny'
--colsep , echo {1}:{-1}:{1//}:{} <csv
-C '\s+' echo {3} {} ::: ' a  b' ::: $'c\td'
./{} {} ::: 'a b'
A={} x ::: 'a b'
--tag echo ::: 'a b' ::: c`) {
		scripts = append(scripts, "p --dry-run "+line)
	}
	compareWithParallel(t, nil, scripts...)
}

func TestRun_ExecutesLikeGNUParallel(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 2})
	compareWithParallel(t, c.Env(c.MasterList),
		`p 'wc -l {} &> {.}.out; echo $PARALLEL_SEQ $(({%} > 0))' ::: n csv`,
		`p --tag 'printf "1\r\n\n%s" {2}' ::: a b ::: 'x y'`,
		`p --results r echo ::: a/b 'c\d' ::: 'x y' >/dev/null`, // some releases do not also print the output
		`p -j1 --retries $TWO_TRIES 'echo {} >> tries; echo out; exit {}' ::: 0 3`,
		`p -j1 --halt soon,fail=1 'echo {}; exit {}' ::: 0 7 8`,
		`printf '%s\n' 7 0 8 9 0 0 1 | p -j1 --halt now,fail=30% 'echo {}; exit {}'`,
		`set -- ::: 'echo abc' 'test -e fixed' 'test -e fixed || kill -9 $$'
		p -j1 --joblog log {} "$@"; echo $?
		p -j1 --joblog log --resume {} "$@" 'echo new'; echo $?
		touch fixed; p -j1 --joblog log --resume-failed {} "$@" 'echo new'`,
		`parallel -j1 --joblog log echo ::: "it's" a:b; p --joblog log --resume echo ::: "it's" a:b c`,
	)
}

func TestRun_RejectsOtherGNUParallelSyntax(t *testing.T) {
	for args, name := range map[string]string{
		"echo '{= s/a/b/ =}' ::: a":        "{= s/a/b/ =}",
		"echo {2.} ::: a":                  "{2.}",
		"--colsep , echo {-2} ::: a":       "{-2}",
		"--colsep '|' echo ::: a":          "colsep",
		"--plus echo {..} ::: a":           "--plus",
		"-n2 echo ::: a":                   "-n2",
		"-j+2 echo ::: a":                  "--jobs",
		"--halt now,done=1 echo ::: a":     "done=1",
		"--timeout 10 echo ::: a":          "--timeout",
		"--task-timeout 200% echo ::: a":   "--task-timeout",
		"--retries -1 echo ::: a":          "--retries",
		"--chdir {//} echo ::: a":          "{//}",
		"--results r.csv echo ::: a":       "r.csv",
		"--transfer echo ::: a":            "--transfer",
		"echo :::+ a":                      ":::+",
		"echo ::: a :::: empty":            "source 2 is empty",
		"--resume echo ::: a":              "--joblog",
		"::: 'echo a'":                     "no command",
		"--env A,B echo ::: a":             "A,B",
		"--return x --chdir /tmp echo <n ": "--return",
	} {
		r, _ := inScratch(t, nil, e2e.Binary+" run --dry-run", "p "+args)
		r.WantCode(t, 254).WantStderr(t, name)
	}
}

func TestRun_ResumesAfterSuspension(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 1})
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	args := []string{"--chdir", dir, "--joblog", log, "echo {}; test {} = 1 -o -e go || { echo $HEARTH_APP_ID > app; sleep 600; }", ":::", "1", "2"}
	first := c.Start(t, append([]string{"run"}, args...)...)
	var app []byte
	e2e.Eventually(t, e2e.SettleWithin, "task 1 is logged and task 2 runs", func() string {
		app, _ = os.ReadFile(filepath.Join(dir, "app"))
		if text, _ := os.ReadFile(log); strings.Count(string(text), "\n") < 2 || len(app) == 0 {
			return "log: " + string(text)
		}
		return ""
	})
	first.Cmd.Process.Signal(syscall.SIGSTOP)
	resume := append([]string{"run", "--resume"}, args...)
	c.Run(t, resume...).WantCode(t, 254).WantStderr(t, "in use")
	c.Run(t, "wait", strings.TrimSpace(string(app))) // until the driver times out
	first.Cmd.Process.Signal(syscall.SIGCONT)
	t.Log(first.Wait(t).WantCode(t, 255).WantStderr(t, "was suspended", "--resume").Stderr)
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := c.Run(t, resume...).WantCode(t, 0).Stdout; got != "2\n" {
		t.Errorf("the resumed run printed %q, want only task 2", got)
	}
}
