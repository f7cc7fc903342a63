package install

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/python"
)

// fakePython has the given version, and reports the packages that it lacks like supplement.py.
func fakePython(version, missing string) string {
	return "#!/bin/sh\nif [ $1 = --version ]; then echo Python " + version + "; else echo '" + missing + "'; fi"
}

// uvBehindProxy is a uv that reaches its index only through a proxy.
const uvBehindProxy = `#!/bin/sh
case "$1 $2" in
"venv -q") /bin/mkdir -p venv/bin; /bin/ln -s /bin/true venv/bin/python ;;
"pip install") [ "$https_proxy" ] || exit 2 ;;
esac`

func TestRun_PythonIsOKOnlyIfUDFsWillRun(t *testing.T) {
	h := newHost(t)
	h.DryRun = true
	write(h.software+"/python3", fakePython("3.9.18", ""))
	h.run(t, "WARN +Python +Python 3.9.18 is too old for Spark 4.3.0: install Python 3.11")
	write(h.software+"/python3", fakePython("3.11.2", ""))
	h.run(t, "ok +Python +Python 3.11.2, with the packages")
	write(h.software+"/python3", fakePython("3.11.2", "basic pyarrow>=18"))
	h.run(t, "WARN +Python +Python 3.11.2 lacks pyarrow, so Python UDFs will fail: put a current uv")
	write(h.software+"/uv", uvBehindProxy)
	h.run(t, "WARN +Python +Python 3.11.2 lacks pyarrow, and the worker cannot install them")
	h.Env = append(h.Env, "HTTPS_PROXY=http://proxy:3128")
	h.run(t, "ok +Python +Python 3.11.2; the worker adds pyarrow")
}

func TestRun_TellsWorkerOfPackagesThatCannotBeInstalled(t *testing.T) {
	h := newHost(t)
	write(h.software+"/uv", uvBehindProxy)
	worker := python.Builder{Config: python.Config{
		DataDir: h.Layout.dataDir(tlsconf.RoleWorker), Sparks: []*launch.Installation{{Version: "4.3.0"}},
	}}
	env := h.Env
	for _, step := range []struct {
		name, missing, proxy string
		dryRun, want         bool
	}{
		{"a dry run", "basic pyarrow>=18", "", true, false},
		{"no index", "basic pyarrow>=18", "", false, true},
		{"a proxy", "basic pyarrow>=18", "http://proxy:3128", false, false},
		{"no index again", "basic pyarrow>=18", "", false, true},
		{"a host that has the packages", "", "", false, false},
	} {
		write(h.software+"/python3", fakePython("3.11.2", step.missing))
		h.DryRun, h.Env = step.dryRun, append([]string{"https_proxy=" + step.proxy}, env...)
		h.run(t, succeeds)
		if got := worker.SupplementFailure(); strings.HasPrefix(got, "pyarrow for Spark 4.3.0") != step.want {
			t.Fatalf("after %s: the worker reports %q, want a report of pyarrow: %t", step.name, got, step.want)
		}
	}
}

func TestRun_KeepsProxyForDaemons(t *testing.T) {
	const loopback = "localhost,127.0.0.1,::1"
	h := newHost(t)
	h.Layout.environmentFile = h.software + "/environment"
	write(h.Layout.environmentFile, "PATH=/bin\nexport https_proxy=\"http://site:1\"\n")
	env := h.Env
	for _, step := range []struct {
		env  []string
		want config.Proxy
	}{
		{nil, config.Proxy{HTTPS: "http://site:1", No: loopback}},
		{[]string{"HTTPS_PROXY=http://own:2", "no_proxy=.corp"}, config.Proxy{HTTPS: "http://own:2", No: ".corp," + loopback}},
		{nil, config.Proxy{HTTPS: "http://own:2", No: ".corp," + loopback}},
		{[]string{"https_proxy="}, config.Proxy{}},
		{nil, config.Proxy{}},
	} {
		h.Env = append(step.env, env...)
		h.run(t, succeeds)
		m, _, err := config.LoadMaster(h.Layout.path("master.hcl"), nil, nil)
		check(err)
		w, _, err := config.LoadWorker(h.Layout.path("worker.hcl"), nil, nil)
		check(err)
		if m.Network.Proxy != step.want || w.Network.Proxy != step.want {
			t.Fatalf("with %q: got %+v and %+v, want %+v", step.env, m.Network.Proxy, w.Network.Proxy, step.want)
		}
	}
}
