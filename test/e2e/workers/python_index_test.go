//go:build e2e

package workers

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/python/uv"
)

// tunnel is a proxy that connects every client to addr.
func tunnel(addr string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		server, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		defer server.Close()
		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(client, server)
	}
}

// Only the proxy can resolve the index, and only the host's trust store has its CA.
func TestPython_IndexBehindProxyAndCompanyCA(t *testing.T) {
	testtier.Long(t)
	if exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("needs root, to mount a trust store")
	}
	for _, name := range []string{"SSL_CERT_FILE", "SSL_CERT_DIR"} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	c := newPythonCluster(t, 1)
	runIn(t, c.dir, "sh", "-ec", `mkdir store; new="openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
		$new -subj /CN=company -keyout ca.key -out store/ca-certificates.crt
		$new -subj /CN=index -keyout key.pem -out cert.pem -CA store/ca-certificates.crt -CAkey ca.key \
			-addext subjectAltName=DNS:index.invalid -addext basicConstraints=CA:FALSE`)
	cert, err := tls.LoadX509KeyPair(c.dir+"/cert.pem", c.dir+"/key.pem")
	if err != nil {
		t.Fatal(err)
	}
	index := httptest.NewUnstartedServer(http.HandlerFunc(c.serve))
	index.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	index.StartTLS()
	defer index.Close()
	proxy := httptest.NewServer(tunnel(index.Listener.Addr().String()))
	defer proxy.Close()

	const withStore = "#!/bin/sh\nexec unshare --mount sh -ec 'mount --bind %s/store /etc/ssl/certs; exec %s \"$@\"' uv \"$@\""
	c.RestartWith(t, c.Workers[0], e2e.Key("worker.python_index", "https://index.invalid/lib"),
		e2e.Key("worker.uv", c.write(t, "uv", fmt.Sprintf(withStore, c.dir, e2e.UV(t)))),
		"--config", c.write(t, "worker.hcl", fmt.Sprintf("network {\nhttps_proxy = %q\n}", proxy.URL)))
	c.submit(t, "submit --wait", "lib", "python -m lib").WantCode(t, 0)
}

// runCommand runs c in a new directory, and returns that and the output.
func runCommand(t *testing.T, c uv.Command) (dir, out string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range c.Files {
		pythonCluster{dir: dir}.write(t, name, text)
	}
	return dir, runIn(t, dir, c.Argv...)
}

// The host has lib, a NumPy that the index lacks and the newest pandas refuses, and old versions of two packages.
func TestPython_SupplementKeepsWhatTheHostHas(t *testing.T) {
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	own, index := pythonCluster{dir: t.TempDir()}, pythonCluster{dir: t.TempDir()}
	for pkg, version := range map[string]string{"lib": "1", "numpy": "1.24", "pyarrow": "3", "pytz": "1"} {
		own.publishAs(t, pkg, version, "")
	}
	for pkg, version := range map[string]string{"numpy": "2", "pyarrow": "20", "pytz": "2"} {
		index.publishAs(t, pkg, version, "")
	}
	index.publishAs(t, "pyarrow", "26", "") // needs NumPy 2 without saying so
	index.publishAs(t, "pandas", "2.3", "Requires-Dist: numpy>=2")
	index.publishAs(t, "pandas", "2.2", "Requires-Dist: numpy\nRequires-Dist: pytz>=2")
	tool := uv.Tool{Path: e2e.UV(t), Index: index.dir}
	runIn(t, own.dir, "sh", "-ec", `"$0" venv -qp /usr/bin/python3 host; "$0" venv -qp /usr/bin/python3 other
		"$0" pip install -qp host *.whl`, tool.Path)
	python := own.dir + "/host/bin/python"

	_, missing := runCommand(t, uv.FindMissing(python, "4.3.0"))
	dir, _ := runCommand(t, tool.Supplement(python, missing)) // the index lacks the packages for Spark Connect
	t.Setenv("PYTHONPATH", filepath.Join(dir, uv.Venv, uv.SupplementPath))
	const want = "lib 1\nnumpy 1.24\npandas 2.2\npyarrow 20\npytz 2"
	if got := runIn(t, "", python, "-c", "import lib, numpy, pandas, pyarrow, pytz"); strings.TrimSpace(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if exec.Command(own.dir+"/other/bin/python", "-c", "import pandas").Run() == nil {
		t.Error("another Python got the packages")
	}
	if _, missing := runCommand(t, uv.FindMissing(python, "3.5.0")); missing != "" {
		t.Errorf("got %q, want nothing to install", missing)
	}

	jobs := filepath.Join(t.TempDir(), "site-packages")
	runIn(t, "", "sh", "-ec", `mkdir "$0"; echo 'print("the job has its own")' >"$0/pandas.py"`, jobs)
	t.Setenv("PYTHONPATH", jobs+":"+os.Getenv("PYTHONPATH"))
	if got := runIn(t, "", python, "-c", "import pandas"); !strings.Contains(got, "the job has its own") {
		t.Errorf("got %q, want the pandas in the job's PYTHONPATH", got)
	}
}

func TestPython_LockGetsWhatSparkNeeds(t *testing.T) {
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	index := pythonCluster{dir: t.TempDir()}
	for _, wheel := range []string{"pandas 2.3", "pyarrow 25", "pyarrow 26", "numpy 2"} {
		pkg, version, _ := strings.Cut(wheel, " ")
		index.publishAs(t, pkg, version, "")
	}
	index.publishAs(t, "lib", "1", "Requires-Dist: pandas<2")
	index.publishAs(t, "pandas", "1", "")
	path, digest := index.publishAs(t, "numpy", "1.26", "")
	pylock := fmt.Sprintf("lock-version = '1.0'\ncreated-by = 'test'\n[[packages]]\nname = 'numpy'\nversion = '1.26'\n"+
		"wheels = [{ path = %q, hashes = { sha256 = %q } }]", path, digest)
	for text, want := range map[string]string{
		"pyspark[sql]": "numpy==2 pandas==2.3 pyarrow==26",
		"numpy<2":      "numpy==1.26 pandas==2.3 pyarrow==25",
		pylock:         "numpy==1.26 pandas==2.3 pyarrow==25",
		"lib":          "lib==1 pandas==1", // it conflicts
	} {
		_, lock := runCommand(t, uv.Tool{Path: e2e.UV(t), Index: index.dir}.Resolve(model.NewPython(text, ""), "4.3.0"))
		if got := strings.Join(regexp.MustCompile(`\S+==\S+`).FindAllString(lock, -1), " "); got != want {
			t.Errorf("%s: got %q, want %s", text, lock, want)
		}
	}
}

// The index has a later release of each package that Hearth adds, and of a dependency. Its wheels have no upload times.
func TestPython_PySparkPackagesArePinned(t *testing.T) {
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	index := pythonCluster{dir: t.TempDir()}
	index.publishAs(t, "pandas", "2.2", "Requires-Dist: pytz")
	index.publishAs(t, "pandas", "2.99", "Requires-Dist: pytz")
	for _, wheel := range []string{"pyarrow 20", "pyarrow 25.9", "pyarrow 999", "numpy 1.26", "numpy 1.99", "numpy 2", "numpy 999", "pytz 1"} {
		pkg, version, _ := strings.Cut(wheel, " ")
		index.publishAs(t, pkg, version, "")
	}
	index.publishAs(t, "lib", "1", "Requires-Dist: numpy")
	path, digest := index.publishAs(t, "pytz", "9999", "")
	pylock := fmt.Sprintf("lock-version = '1.0'\ncreated-by = 'test'\n[[packages]]\nname = 'pytz'\nversion = '9999'\n"+
		"wheels = [{ path = %q, hashes = { sha256 = %q } }]", path, digest)
	tool := uv.Tool{Path: e2e.UV(t), Index: index.dir}
	locked := func(tool uv.Tool, requirements string) string {
		_, lock := runCommand(t, tool.Resolve(model.NewPython(requirements, ""), "4.3.0"))
		return strings.Join(regexp.MustCompile(`\S+==\S+`).FindAllString(lock, -1), " ")
	}
	for requirements, want := range map[string]string{
		"pyspark":                             "numpy==2 pandas==2.2 pyarrow==25.9 pytz==1",
		"lib":                                 "lib==1 numpy==999 pandas==2.2 pyarrow==25.9 pytz==1",
		"pyarrow\nPyTZ==9999":                 "numpy==2 pandas==2.2 pyarrow==999 pytz==9999",
		model.ConstrainOption + " pyarrow>99": "numpy==2 pandas==2.2 pyarrow==999 pytz==1",
		pylock:                                "numpy==2 pandas==2.2 pyarrow==25.9 pytz==9999",
	} {
		if got := locked(tool, requirements); got != want {
			t.Errorf("%s: got %s, want %s", requirements, got, want)
		}
	}
	off := uv.Tool{Path: tool.Path, Index: tool.Index, OmitSparkPackages: true}
	if got, want := locked(off, "lib"), "lib==1 numpy==999"; got != want {
		t.Errorf("turned off: got %s, want %s", got, want)
	}

	host := t.TempDir()
	python := host + "/bin/python"
	runIn(t, "", tool.Path, "venv", "-qp", "/usr/bin/python3", host)
	supplemented := func(spark string) string {
		_, missing := runCommand(t, uv.FindMissing(python, spark))
		dir, _ := runCommand(t, tool.Supplement(python, missing))
		out := runIn(t, "", "env", "PYTHONPATH="+filepath.Join(dir, uv.Venv, uv.SupplementPath),
			python, "-c", "import numpy, pandas, pyarrow, pytz")
		return strings.Join(strings.Fields(out), " ")
	}
	if got, want := supplemented("3.5.0"), "numpy 1.26 pandas 2.2 pyarrow 20 pytz 1"; got != want {
		t.Errorf("on an empty host: got %s, want %s", got, want)
	}
	runIn(t, "", tool.Path, "pip", "install", "-qp", host, "--no-index", "-f", index.dir, "numpy", "pytz")
	if got, want := supplemented("4.3.0"), "numpy 999 pandas 2.2 pyarrow 25.9 pytz 9999"; got != want {
		t.Errorf("on a host with newer packages: got %s, want %s", got, want)
	}
}

// runIn runs a program that must succeed in dir, and returns its output.
func runIn(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v: %s", argv, err, out)
	}
	return string(out)
}
