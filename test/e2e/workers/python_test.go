//go:build e2e

package workers

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// uvWrapper runs the real uv and then records the call in a file such as "pip install". It does not exit while
// the file "hold pip install" exists.
const uvWrapper = `#!/bin/sh
UV_RESOLUTION=%s %s "$@"; code=$?
cd %s; echo $$ >>"$1 $2"
while [ -e "hold $1 $2" ]; do sleep 0.05; done
exit $code
`

type pythonCluster struct {
	*e2e.Cluster
	dir string // the index, and the files of uvWrapper
}

// newPythonCluster offers lib 1.0 and 2.0. The first worker resolves to the newer one, and the second to the older.
func newPythonCluster(t *testing.T, workers int, flags ...string) pythonCluster {
	t.Helper()
	uv := e2e.UV(t)
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	c := pythonCluster{e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: workers, Cores: 2}), t.TempDir()}
	c.publish(t, "1.0")
	c.publish(t, "2.0")
	for i, resolution := range []string{"highest", "lowest"}[:workers] {
		wrapper := c.write(t, resolution, fmt.Sprintf(uvWrapper, resolution, uv, c.dir))
		c.RestartWith(t, c.Workers[i], append([]string{e2e.Key("worker.uv", wrapper), e2e.Key("worker.python_index", c.dir)}, flags...)...)
	}
	return c
}

func (c pythonCluster) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// publish adds a wheel of the module lib, which prints its version.
func (c pythonCluster) publish(t *testing.T, version string) (path, digest string) {
	t.Helper()
	return c.publishAs(t, "lib", version, "")
}

// publishAs is publish for any package. metadata has further lines for its METADATA.
func (c pythonCluster) publishAs(t *testing.T, pkg, version, metadata string) (path, digest string) {
	t.Helper()
	var b bytes.Buffer
	z, info := zip.NewWriter(&b), pkg+"-"+version+".dist-info/"
	for name, text := range map[string]string{
		pkg + ".py":       fmt.Sprintf("print('%s %s')", pkg, version),
		info + "METADATA": "Metadata-Version: 2.1\nName: " + pkg + "\nVersion: " + version + "\n" + metadata,
		info + "WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any",
		info + "RECORD":   "",
	} {
		w, _ := z.Create(name)
		fmt.Fprint(w, text)
	}
	z.Close()
	return c.write(t, pkg+"-"+version+"-py3-none-any.whl", b.String()), fmt.Sprintf("%x", sha256.Sum256(b.Bytes()))
}

// submit runs a shell script. command is split at spaces.
func (c pythonCluster) submit(t *testing.T, command, requirements, script string) e2e.Result {
	t.Helper()
	return c.Run(t, append(strings.Fields(command), "--requirements", c.write(t, "requirements", requirements), "--", "sh", "-ec", script)...)
}

// awaitLines waits until a file has exactly n lines, and returns them.
func (c pythonCluster) awaitLines(t *testing.T, name string, n int) (lines []string) {
	t.Helper()
	e2e.Eventually(t, e2e.CommandTimeout, fmt.Sprintf("%q has %d lines", name, n), func() string {
		data, _ := os.ReadFile(filepath.Join(c.dir, name))
		if lines = strings.Split(string(data), "\n"); len(lines) != n+1 {
			return fmt.Sprintf("%q", data)
		}
		return ""
	})
	return lines[:n]
}

func awaitRemoved(t *testing.T, path string) {
	t.Helper()
	e2e.Eventually(t, e2e.CommandTimeout, path+" is gone", func() string {
		if _, err := os.Stat(path); err == nil {
			return "it exists"
		}
		return ""
	})
}

func TestPython_FirstLockWinsAndEachWorkerBuildsOnce(t *testing.T) {
	c := newPythonCluster(t, 2)
	hold := c.write(t, "hold pip compile", "")
	script := fmt.Sprintf(`cd %s; echo "$(python -m lib)" >>out; until [ $(wc -l <out) -ge 4 ]; do sleep 0.05; done`, c.dir)
	app := c.submit(t, "submit --executors 4 --completions 6", "lib", script).WantCode(t, 0).App(t)
	c.awaitLines(t, "pip compile", 2)
	e2e.Eventually(t, e2e.CommandTimeout, "why shows the preparation", func() string {
		if why := c.Run(t, "why", "-o", "wide", string(app)).Stdout; !strings.Contains(why, model.PreparingPython) {
			return "got " + why
		}
		return ""
	})
	c.publish(t, "3.0")
	os.Remove(hold)
	versions := c.awaitLines(t, "out", 6)
	for _, got := range versions {
		if got != versions[0] || got != "lib 1.0" && got != "lib 2.0" {
			t.Fatalf("got %q, want only 1.0 or only 2.0", versions)
		}
	}
	c.awaitLines(t, "pip compile", 2)
	c.awaitLines(t, "pip install", 2)
}

func TestPython_LockFilesAndErrors(t *testing.T) {
	testtier.Long(t)
	c := newPythonCluster(t, 1)
	const message = "lbi was not found"
	c.submit(t, "submit --wait --retries 5", "lbi", "true").WantCode(t, 1).WantStderr(t, message)
	c.submit(t, "submit --deploy-mode cluster --wait --supervise", "lbi", "true").WantCode(t, 1).WantStderr(t, message)
	c.awaitLines(t, "pip compile", 2)

	path, digest := c.publish(t, "1.5")
	for _, lock := range []string{
		"lib==1.5 --hash=sha256:" + digest,
		fmt.Sprintf("lock-version = '1.0'\ncreated-by = 'test'\n[[packages]]\nname = 'lib'\nversion = '1.5'\n"+
			"wheels = [{ path = %q, hashes = { sha256 = %q } }]", path, digest),
	} {
		c.submit(t, "submit --wait", strings.Replace(lock, digest, strings.Repeat("0", 64), 1), "true").WantCode(t, 1).WantStderr(t, "Hash mismatch")
		c.submit(t, "submit --wait", lock, "python -m lib | grep 1.5").WantCode(t, 0)
	}
	c.submit(t, "submit --deploy-mode cluster --wait --python 3.99 --env UV_PYTHON_DOWNLOADS=never", "lib", "true").
		WantCode(t, 1).WantStderr(t, "Python 3.99")
}

func TestPython_InterruptedBuildAndEviction(t *testing.T) {
	testtier.Long(t)
	c := newPythonCluster(t, 1, e2e.Key("worker.python_cache", "0"))
	record := `python -m lib; echo "$VIRTUAL_ENV" >>` + c.dir + "/out; "
	user := c.submit(t, "submit", "lib==1.0", record+"until [ -e "+c.dir+"/end ]; do sleep 0.05; done; python -m lib").WantCode(t, 0).App(t)
	c.awaitLines(t, "out", 1)

	hold := c.write(t, "hold pip install", "")
	app := c.submit(t, "submit", "lib==2.0", record).WantCode(t, 0).App(t)
	process := "/proc/" + c.awaitLines(t, "pip install", 2)[1]
	c.Control(t, c.Workers[0], "restart").WantCode(t, 0)
	awaitRemoved(t, process)
	os.Remove(hold)
	if v := c.AwaitEnded(t, app, e2e.CommandTimeout); v.State != model.JobFinished || len(v.Executors) != 1 {
		t.Fatalf("got %+v, want one executor that succeeds", v)
	}
	c.awaitLines(t, "pip install", 3)

	c.submit(t, "submit --wait", "", "true").WantCode(t, 0) // each build starts an eviction
	awaitRemoved(t, c.awaitLines(t, "out", 2)[1])
	c.write(t, "end", "")
	if v := c.AwaitEnded(t, user, e2e.CommandTimeout); v.State != model.JobFinished {
		t.Errorf("the job with the oldest environment is %s: %s", v.State, v.Reason)
	}
}

func TestPython_SlowBuildAndKilledWorker(t *testing.T) {
	testtier.Long(t)
	c := newPythonCluster(t, 1)
	hold := c.write(t, "hold pip install", "")
	app := c.submit(t, "submit --retries 1", "lib", "python -m lib | grep 2.0").WantCode(t, 0).App(t)
	c.awaitLines(t, "pip install", 1)
	e2e.Steady(t, (model.LaunchingMs+10_000)*time.Millisecond, "the launch outlasts its deadline", func() string {
		if e := c.Describe(t, app).Executors[0]; e.State != model.ExecutorLaunching {
			return fmt.Sprintf("%+v", e)
		}
		return ""
	})
	c.publish(t, "3.0")
	c.Workers[0].Proc.Kill9(t)
	os.Remove(hold)
	c.Restart(t, c.Workers[0])
	if v := c.AwaitEnded(t, app, e2e.CommandTimeout); v.State != model.JobFinished {
		t.Errorf("got %s, want FINISHED: %s", v.State, v.Reason)
	}
	c.awaitLines(t, "pip install", 2)
}

func TestPython_WhyNamesUV(t *testing.T) {
	t.Setenv("PATH", "/nonexistent")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	app := c.Run(t, "submit", "--detach", "--python", "3.12", "--", "true").WantCode(t, 0).App(t)
	if why := c.Run(t, "why", "-o", "wide", string(app)).Stdout; !strings.Contains(why, "install uv") {
		t.Errorf("got %q, want advice to install uv", why)
	}
}
