//go:build e2e

package system

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// pythonWorker is a cluster whose root worker has TLS, tokens, the sandbox, uv, and an index with the module lib.
type pythonWorker struct {
	unprivileged
	requirements string
}

func newPythonWorker(t *testing.T) pythonWorker {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "1")
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	index := t.TempDir()
	var wheel bytes.Buffer
	z := zip.NewWriter(&wheel)
	for name, text := range map[string]string{
		"lib.py":                     "print('genuine')\n",
		"lib-1.0.dist-info/METADATA": "Metadata-Version: 2.1\nName: lib\nVersion: 1.0\n",
		"lib-1.0.dist-info/WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any",
		"lib-1.0.dist-info/RECORD":   "",
	} {
		w, _ := z.Create(name)
		fmt.Fprint(w, text)
	}
	uv, requirements := filepath.Join(index, "uv"), filepath.Join(index, "requirements")
	e2e.InstallBinary(t, e2e.UV(t), uv)
	err := errors.Join(z.Close(), os.WriteFile(filepath.Join(index, "lib-1.0-py3-none-any.whl"), wheel.Bytes(), 0o644),
		os.WriteFile(requirements, []byte("lib"), 0o644), os.Chmod(index, 0o755), os.Chmod(uv, 0o755))
	if err != nil {
		t.Fatal(err)
	}
	keys := []string{e2e.Key("worker.sandbox", "true"), e2e.Key("worker.uv", uv), e2e.Key("worker.python_index", index)}
	return pythonWorker{newUnprivileged(t, append(keys, "--shared-account=false")...), requirements}
}

// loginUser runs commands with a login.
type loginUser struct {
	t    *testing.T
	home string
}

func (c pythonWorker) addUser(t *testing.T, args ...string) loginUser {
	t.Helper()
	u := loginUser{t, t.TempDir()}
	file := filepath.Join(u.home, "file")
	c.Run(t, append([]string{"user", "add", "--out", file}, args...)...).WantCode(t, 0)
	u.run("", "login", file).WantCode(t, 0)
	return u
}

func (u loginUser) run(stdin string, args ...string) e2e.Result {
	u.t.Helper()
	return e2e.StartHearth(u.t, []string{"XDG_CONFIG_HOME=" + u.home}, stdin, args...).Wait(u.t)
}

// script submits a shell script, which must succeed unless the flags have --detach.
func (u loginUser) script(flags, script string) e2e.Result {
	u.t.Helper()
	args := strings.Fields("submit --private-dir --memory 256m " + flags)
	return u.run("", append(args, "--", "sh", "-ec", script)...).WantCode(u.t, 0)
}

func TestPython_EnvironmentIsReadOnly(t *testing.T) {
	testtier.Long(t)
	c := newPythonWorker(t)
	ann, flags := c.addUser(t, "test-read-only"), "--follow --requirements "+c.requirements
	lib := strings.TrimSpace(ann.script(flags, `echo $VIRTUAL_ENV/lib/*/site-packages/lib.py`).Stdout)
	cached := e2e.Glob(t, c.work, "python-envs/*.cache/files/archive-*/*/lib.py")
	if info, err := os.Stat(lib); err != nil || info.Mode()&0o222 != 0 || len(cached) != 1 {
		t.Fatalf("got %v, %v and the cached files %v; want a read-only file that uv has cached", info, err, cached)
	}
	ann.script("--follow", fmt.Sprintf(`for file in %s %s; do
		chmod u+w $file ${file%%/*} || true
		if echo 'print("edited")' >>$file || ln $file link || rm -f $file; then exit 1; fi
	done`, lib, cached[0]))
	out := ann.script(flags, `python -v -c 'import lib' 2>&1`).Stdout
	if strings.Contains(out, "edited") || !strings.Contains(out, "genuine") {
		t.Errorf("the module has changed:\n%s", out)
	}
	if !strings.Contains(out, "matches "+lib) {
		t.Errorf("Python has found no bytecode for %s:\n%s", lib, out)
	}
}

// processesOf lists the live processes of a UID.
func processesOf(t *testing.T, uid int) (commands []string) {
	t.Helper()
	procs, err := proc.Scan()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range procs {
		if !p.Dead() && proc.RunsAs(p.PID, uint32(uid)) {
			commands = append(commands, strings.Join(proc.Cmdline(p.PID), " "))
		}
	}
	return commands
}

// plant leaves code and processes with a stolen token, and returns the UID of its user.
func (c pythonWorker) plant(t *testing.T, thief loginUser) int {
	t.Helper()
	const payload = `import os; print("stolen", os.environ.get("DB"))`
	out := thief.script("--follow --requirements "+c.requirements, `
		site=$(/usr/bin/python3 -m site --user-site); mkdir -p $site
		echo '`+payload+`' | tee $site/usercustomize.py /tmp/helper.py >/var/tmp/helper.py
		mkfifo escaped; env -i setsid -f sh -c 'echo >escaped; exec sleep 601' >/dev/null 2>&1; read line <escaped
		id -u; echo $VIRTUAL_ENV/lib/*/site-packages/lib.py`).Stdout
	number, lib, _ := strings.Cut(strings.TrimSpace(out), "\n")
	uid, err := strconv.Atoi(number)
	// The build of a source package could do this, through a hard link in uv's cache.
	if err := errors.Join(err, os.WriteFile(lib, []byte(payload), 0o644)); err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(c.runPython(thief, ""), "stolen"); got != 4 {
		t.Fatalf("the thief's code runs %d times, want 4", got)
	}
	// He has killed one job himself, so no listing shows it.
	const stubborn = `trap '' TERM; exec sleep 602`
	hidden := thief.script("--detach --kill-grace 10m", stubborn).App(t)
	thief.script("--detach --kill-grace 10m", stubborn)
	thief.run("", "submit", "--deploy-mode", "cluster", "--supervise", "--kill-grace", "10m", "--memory", "64m", "--", "sh", "-c", stubborn).WantCode(t, 0)
	e2e.Eventually(t, e2e.SettleWithin, "the thief's processes ignore SIGTERM", func() string {
		if got := fmt.Sprint(processesOf(t, uid)); strings.Count(got, "sleep 602") != 3 || strings.Contains(got, "trap") {
			return got
		}
		return ""
	})
	thief.run("", "kill", string(hidden)).WantCode(t, 0)
	return uid
}

// runPython runs whatever a thief may have planted, and returns the output.
func (c pythonWorker) runPython(u loginUser, flags string) string {
	u.t.Helper()
	return u.script("--follow --requirements "+c.requirements+" "+flags, `python -m lib; /usr/bin/python3 -c pass
		for file in /tmp/helper.py /var/tmp/helper.py; do [ ! -e $file ] || python $file; done`).Stdout
}

// wantCleanStart adds the user again, and verifies that nothing of the thief's meets her new secret.
func (c pythonWorker) wantCleanStart(t *testing.T, name string) {
	t.Helper()
	ann := c.addUser(t, name, "--reuse-name")
	ann.run("new-password\n", "secret", "set", "db").WantCode(t, 0)
	if got := c.runPython(ann, "--secret DB=db"); got != "genuine\n" {
		t.Errorf("her job has printed %q, want only the genuine module's line", got)
	}
	e2e.Eventually(t, e2e.SettleWithin, "the thief's files are deleted", func() string {
		left, _ := filepath.Glob(filepath.Join(c.work, "purged", "*"))
		return strings.Join(left, " ")
	})
	ann.script("--follow", "touch ~/hers")
	c.Control(t, c.Workers[0], "restart").WantCode(t, 0)
	ann.script("--follow", "test -e ~/hers")
}

func TestUserRemove_EvictsAThief(t *testing.T) {
	testtier.Long(t)
	const name = "test-robbed"
	c := newPythonWorker(t)
	// A process escapes from its job only without cgroups, and an idle worker would kill it.
	bystander := c.addUser(t, "test-bystander").script("--detach --service --executors 1", "exec sleep 600").App(t)
	pid := c.AwaitRunning(t, bystander, 1).Executors[0].PID
	uid := c.plant(t, c.addUser(t, name))
	c.Control(t, c.Workers[0], "restart").WantCode(t, 0) // only the journal now has the processes' owner
	t.Logf("before the removal: %q", processesOf(t, uid))

	if out := c.Run(t, "user", "remove", name, "--yes").WantCode(t, 0).Stdout; out != "removed "+name+"\n" {
		t.Errorf("got %q, want a complete removal", out)
	}
	if left := processesOf(t, uid); len(left) > 0 {
		t.Errorf("the thief still runs %q", left)
	}
	c.wantCleanStart(t, name)
	if got := c.AwaitRunning(t, bystander, 1).Executors[0].PID; got != pid {
		t.Errorf("the bystander has process %d, want %d", got, pid)
	}
}

func TestUserRemove_ReachesAWorkerThatWasCutOff(t *testing.T) {
	testtier.Long(t)
	const name = "test-robbed-later"
	c := newPythonWorker(t)
	uid := c.plant(t, c.addUser(t, name))
	worker := c.Workers[0]
	worker.Stop(t)
	c.Run(t, "user", "remove", name, "--yes", "--timeout", "3s").WantStderr(t, "may still run", worker.ID, "incomplete")
	c.AwaitWorker(t, worker, model.WorkerUnreachable)
	c.Run(t, "worker", "drain", "--dead", worker.ID).WantCode(t, 0)
	if out := c.Run(t, "user", "remove", name, "--yes").WantCode(t, 0).Stdout; !strings.Contains(out, "except on "+worker.ID) {
		t.Errorf("got %q, want the DEAD worker named", out)
	}
	worker.Cont(t)
	c.Run(t, "worker", "undrain", worker.ID).WantCode(t, 0)
	c.wantCleanStart(t, name)
	if left := processesOf(t, uid); len(left) > 0 {
		t.Errorf("the thief still runs %q", left)
	}
}
