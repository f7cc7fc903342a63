//go:build e2e

package workers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// backend builds the module lib, which prints the setting "text". It needs no package from an index.
const backend = `import zipfile
def build_wheel(directory, settings=None, metadata=None):
    name = "lib-7-py3-none-any.whl"
    with zipfile.ZipFile(directory + "/" + name, "w") as z:
        z.writestr("lib.py", "print('lib %s')" % (settings or {}).get("text", "source"))
        z.writestr("lib-7.dist-info/METADATA", "Metadata-Version: 2.1\nName: lib\nVersion: 7")
        z.writestr("lib-7.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any")
        z.writestr("lib-7.dist-info/RECORD", "")
    return name
build_editable = build_wheel
`

// serve returns an index with the wheels whose names contain the first element of the URL's path.
func (c pythonCluster) serve(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/") {
		http.ServeFile(w, r, filepath.Join(c.dir, filepath.Base(r.URL.Path)))
		return
	}
	w.Header().Set("Content-Type", "text/html")
	wheels, _ := filepath.Glob(c.dir + "/*" + strings.Split(r.URL.Path, "/")[1] + "*.whl")
	for _, wheel := range wheels {
		fmt.Fprintf(w, "<a href=%q>%[1]s</a>\n", filepath.Base(wheel))
	}
}

func TestPython_AcceptsWhatPipAccepts(t *testing.T) {
	testtier.Long(t)
	c := newPythonCluster(t, 1)
	index, untrusted := httptest.NewServer(http.HandlerFunc(c.serve)), httptest.NewTLSServer(http.HandlerFunc(c.serve))
	defer index.Close()
	defer untrusted.Close()
	c.RestartWith(t, c.Workers[0], e2e.Key("worker.uv", e2e.UV(t)), e2e.Key("worker.python_index", index.URL+"/lib"))
	c.publish(t, "3.0rc1")
	_, digest := c.publish(t, "1.0")
	c.write(t, "pins.txt", "lib<2\nother==1")
	c.write(t, "backend.py", backend)
	c.write(t, "pyproject.toml", "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']")
	runIn(t, c.dir, "sh", "-ec", `git init -q; git add backend.py pyproject.toml; git -c user.name=a -c user.email=a@b commit -qm a; git tag v7
		git archive --prefix lib-7/ -o lib-7.tar.gz HEAD`)
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(e2e.UV(t)))
	t.Chdir(c.dir)
	const wheel = "lib-1.0-py3-none-any.whl"
	wrongHash := " \\\n    --hash=sha256:" + strings.Repeat("0", 64)
	manyHashes := "a==1 ; os_name == 'nt'" + strings.Repeat(wrongHash, 2700) + "\n"
	for _, tc := range []struct{ name, text, want string }{
		{"markers and extras", "lib[x]<2 ; os_name == 'posix' # why\npywin32 ; os_name == 'nt'", "1.0"},
		{"constraints", "-c pins.txt\nlib", "1.0"},
		{"included URL", "-c " + index.URL + "/pins.txt\nlib", "1.0"},
		{"pre-releases", "--pre\nlib", "3.0rc1"},
		{"several options", "--prefer-binary --no-binary a,b --only-binary=lib --use-feature fast-deps\nlib", "2.0"},
		{"trusted host", "-i" + untrusted.URL + "/1.0 --trusted-host 127.0.0.1\nlib", "1.0"},
		{"extra index", "--extra-index " + index.URL + "/1.0\nlib", "1.0"},
		{"relative directory of wheels", "--no-index\n-f .\nlib==1.0", "1.0"},
		{"relative wheel", "./" + wheel + " ; os_name == 'posix'", "1.0"},
		{"frozen wheel", "lib @ file://" + c.dir + "/" + wheel + "#sha256=" + digest, "1.0"},
		{"wheel URL", index.URL + "/" + wheel + "#sha256=" + digest, "1.0"},
		{"source archive", "lib-7.tar.gz --config-settings text=set", "set"},
		{"project", ".[x]", "source"},
		{"exported project", "-e .\nlib>0 ; os_name == 'nt'" + wrongHash, "source"},
		{"frozen checkout", "-e git+file://" + c.dir + "@v7#egg=lib", "source"},
		{"many hashes", manyHashes + "--require-hashes\nlib==1.0" + wrongHash + " --hash sha256:" + digest, "1.0"},
	} {
		if r := c.submit(t, "submit --follow", tc.text, "python -m lib"); !strings.Contains(r.Stdout, "lib "+tc.want+"\n") {
			t.Errorf("%s: got %q, want lib %s\n%s", tc.name, r.Stdout, tc.want, r.Stderr)
		}
	}
	c.write(t, "pins.txt", "lib==1.0"+wrongHash)
	for text, want := range map[string]string{
		manyHashes + "lib==1.0" + wrongHash: "Hash mismatch",
		"-c pins.txt\nlib":                  "Hash mismatch",
		"-i ${MIRROR}\nlib":                 "${MIRROR} is not set",
		"-f /nonexistent\nlib":              "shared storage",
	} {
		c.submit(t, "submit --wait", text, "true").WantCode(t, 1).WantStderr(t, want)
	}

	otherVersion := "--extra-index " + index.URL + "/1.0\nlib==2.0"
	c.submit(t, "submit --wait", otherVersion, "true").WantCode(t, 1).WantStderr(t, "replace the line")
	c.submit(t, "submit --wait --env UV_INDEX_STRATEGY=unsafe-best-match", otherVersion, "python -m lib | grep 2.0").WantCode(t, 0)

	// A wheel that is rebuilt under the same name gets a new environment.
	c.publishAs(t, "lib", "1.0", "Summary: rebuilt")
	rebuilt := `grep rebuilt "$VIRTUAL_ENV"/lib/*/site-packages/lib-*/METADATA`
	c.submit(t, "submit --wait", "./"+wheel, rebuilt).WantCode(t, 0)
}
