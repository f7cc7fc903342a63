//go:build e2e

package workers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/python/uv"
)

// indexPassword starts with the user's name. Each of its parts contains passwordMark.
const (
	passwordMark  = "Xk29"
	indexPassword = "lib-Xk29@Xk29/Xk29#Xk29?Xk29%41%:Xk29 +&'\"\\${A}üXk29"
)

// newPrivateIndex returns a cluster with the secret "password", and the address of a server that needs it.
func newPrivateIndex(t *testing.T) (c pythonCluster, addr string) {
	t.Helper()
	c = newPythonCluster(t, 1, e2e.Key("worker.python_index", "https://index.invalid"), e2e.Key("worker.shared_secrets", "true"))
	index := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "lib" || password != indexPassword {
			w.Header().Set("WWW-Authenticate", "Basic")
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		http.StripPrefix("/lib", http.FileServer(http.Dir(c.dir))).ServeHTTP(w, r)
	}))
	t.Cleanup(index.Close)
	c.setSecret(t, "password", indexPassword)
	return c, index.Listener.Addr().String()
}

func (c pythonCluster) setSecret(t *testing.T, name, value string) {
	t.Helper()
	e2e.StartHearth(t, c.Env(c.MasterList), value, "secret", "set", name).Wait(t).WantCode(t, 0)
}

// commitLib makes c.dir a Git repository of lib, which can also be fetched from /lib/.git.
func (c pythonCluster) commitLib(t *testing.T, prints string) {
	t.Helper()
	c.write(t, "backend.py", strings.Replace(backend, `"source"`, `"`+prints+`"`, 1))
	c.write(t, "pyproject.toml", "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']")
	runIn(t, c.dir, "sh", "-ec", `git init -q; git add backend.py pyproject.toml
		git -c user.name=a -c user.email=a@b commit -qm a; git update-server-info`)
}

func TestPython_PrivateIndex(t *testing.T) {
	c, addr := newPrivateIndex(t)
	const submit = "submit --wait --secret TOKEN=password"
	for text, want := range map[string]string{
		"-i http://bob:${TOKEN}@" + addr + "\nlib":              "rejected the user or password (401) (it mentions lib)",
		"http://" + addr + "/${TOKEN}/lib-1.0-py3-none-any.whl": "output is withheld",
	} {
		failed := c.submit(t, submit, text, "true").WantCode(t, 1).WantStderr(t, want)
		if strings.Contains(failed.Stderr, passwordMark) {
			t.Errorf("the reason has a part of the password: %s", failed.Stderr)
		}
	}
	// This comes last, because uv would serve the others from its cache.
	c.submit(t, submit, "-i http://lib:${TOKEN}@"+addr+"\nlib", "python -m lib").WantCode(t, 0)
	if out, _ := exec.Command("grep", "-rlD", "skip", passwordMark, c.DataDir(c.Masters[0])).Output(); len(out) > 0 {
		t.Errorf("the master has stored a part of the password in %s", out)
	}
}

func TestPython_AnyPasswordInEveryPlace(t *testing.T) {
	testtier.Long(t)
	c, addr := newPrivateIndex(t)
	c.setSecret(t, "user", "lib")
	c.setSecret(t, "both", "lib:"+indexPassword)
	c.commitLib(t, "source")
	c.write(t, "pins.txt", "lib==1.0")
	_, digest := c.publish(t, "1.0")
	server, wheel := "http://lib:${TOKEN}@"+addr, "/lib/lib-1.0-py3-none-any.whl"
	const token = "--secret TOKEN=password"
	const named = "--env UV_DEFAULT_INDEX=corp=http://%s --secret UV_INDEX_CORP_USERNAME=user --secret UV_INDEX_CORP_PASSWORD=password"
	// Without an index, which would override the variable.
	c.RestartWith(t, c.Workers[0], e2e.Key("worker.uv", e2e.UV(t)), e2e.Key("worker.shared_secrets", "true"))
	for _, tc := range []struct{ name, flags, text string }{
		{"extra index", token, "-i " + "http://" + addr + "/none\n--extra-index-url " + server + "\nlib"},
		{"links", token, "--no-index\n-f " + server + "/lib/\nlib"},
		{"constraints", token, "-c " + server + "/lib/pins.txt\n--no-index\n-f " + c.dir + "\nlib"},
		{"wheel", token, "lib @ " + server + wheel},
		{"Git", token, "lib @ git+" + server + "/lib/.git"},
		{"user as a secret", token + " --secret NAME=user", "http://${NAME}:${TOKEN}@" + addr + wheel},
		{"one secret for both", "--secret BOTH=both", "-i http://${BOTH}@" + addr + "\nlib"},
		{"uv's variables", fmt.Sprintf(named, addr), "lib"},
		{"pylock.toml", token, fmt.Sprintf("lock-version = '1.0'\ncreated-by = 'test'\n[[packages]]\nname = 'lib'\nversion = '1.0'\n"+
			"wheels = [{ url = %q, hashes = { sha256 = %q } }]", server+wheel, digest)},
	} {
		r := c.submit(t, "submit --follow --env UV_NO_CACHE=1 "+tc.flags, tc.text, "python -m lib")
		if !strings.HasPrefix(r.Stdout, "lib ") && !strings.Contains(r.Stdout, "\nlib ") {
			t.Errorf("%s: got %q, want the output of lib\n%s", tc.name, r.Stdout, r.Stderr)
		}
	}
}

// Root on another worker has made up the locks.
func TestPython_LockOnlyNarrowsTheRequirements(t *testing.T) {
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	index := pythonCluster{dir: t.TempDir()}
	for _, wheel := range []string{"dep 1", "dep 2", "evil 1", "pandas 2.2", "pandas 2.3"} {
		pkg, version, _ := strings.Cut(wheel, " ")
		index.publishAs(t, pkg, version, "")
	}
	path, digest := index.publishAs(t, "lib", "1", "Requires-Dist: dep")
	pylock := fmt.Sprintf("lock-version = '1.0'\ncreated-by = 'test'\n[[packages]]\nname = 'lib'\nversion = '1'\n"+
		"wheels = [{ path = %q, hashes = { sha256 = %q } }]", path, digest)
	tool := uv.Tool{Path: e2e.UV(t), Index: index.dir}
	for text, want := range map[string]string{"lib": "dep-1 lib-1 pandas-2.2", pylock: "lib-1 pandas-2.2"} {
		const lock = "# python 3.11\ndep==1\nevil==1\nlib==1\npandas==2.2\n"
		dir, _ := runCommand(t, tool.Install(model.NewPython(text, "3"), "4.3.0", lock))
		found, _ := filepath.Glob(dir + "/venv/lib/*/site-packages/*.dist-info")
		for i, path := range found {
			found[i] = strings.TrimSuffix(filepath.Base(path), ".dist-info")
		}
		if got := strings.Join(found, " "); got != want {
			t.Errorf("%s: installed %s, want %s", text, got, want)
		}
	}
}

func TestPython_LockKeepsTheCommitOfABranch(t *testing.T) {
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	repository := pythonCluster{dir: t.TempDir()}
	repository.commitLib(t, "old")
	tool, p := uv.Tool{Path: e2e.UV(t)}, model.NewPython("git+file://"+repository.dir, "")
	_, output := runCommand(t, tool.Resolve(p, ""))
	repository.commitLib(t, "new")
	dir, _ := runCommand(t, tool.Install(p, "", uv.Lock(p, output)))
	if got := runIn(t, dir, "venv/bin/python", "-m", "lib"); got != "lib old\n" {
		t.Errorf("got %q, want lib old; the resolution was:\n%s", got, output)
	}
}
