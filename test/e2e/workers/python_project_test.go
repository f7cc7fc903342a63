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

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// project is the current directory, and a cluster whose worker sees nothing of it.
type project struct {
	pythonCluster
	t *testing.T
}

func newProject(t *testing.T, tool string) project {
	t.Helper()
	p := project{newPythonCluster(t, 1), t}
	script := e2e.ProjectScript(t, tool) + fmt.Sprintf("cp %s/humanize* %s", e2e.PythonWheels(t), p.dir)
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(e2e.UV(t)))
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	dir := filepath.Join(t.TempDir(), "my shöp")
	runIn(t, ".", "mkdir", dir)
	t.Chdir(dir)
	p.shell(script)
	return p
}

func (p project) shell(script string) {
	p.t.Helper()
	runIn(p.t, ".", "sh", "-ec", script)
}

// run takes a project or a requirements file.
func (p project) run(source, script string, flags ...string) e2e.Result {
	p.t.Helper()
	flag := "--project"
	if strings.HasSuffix(source, ".txt") {
		flag = "--requirements"
	}
	args := append([]string{"submit", "--follow", "--private-dir", "--retries", "0", flag, source}, flags...)
	return p.Run(p.t, append(args, "--", "sh", "-ec", script)...)
}

func (p project) want(r e2e.Result, text string) e2e.Result {
	p.t.Helper()
	if !strings.Contains(r.Stdout, text) {
		p.t.Errorf("got %q, want %q\n%s", r.Stdout, text, r.Stderr)
	}
	return r
}

const greet = `python -c 'import shop, humanize; shop.main(); print(humanize.__file__)'`

func TestPythonProject_AnEditInstallsNoDependency(t *testing.T) {
	for _, tool := range e2e.ProjectTools() {
		t.Run(tool, func(t *testing.T) {
			p := newProject(t, tool)
			p.publishAs(t, "humanize", "4.99", "") // newer than the lock, and broken
			p.publishAs(t, "shop", "9", "")        // a stranger's
			p.shell(`for f in .env .env-prod id_rsa client.pem credentials.json own.yml; do cp .env src/shop/$f; done
				printf 'data\nown.yml' >.gitignore`)
			const noPassword = `; ! grep -r 'swordf[i]sh' . "$VIRTUAL_ENV"`
			first := p.want(p.run(".", greet+`; python -c 'import importlib.metadata as m; m.version("shop")'`+noPassword), "hello 1st")
			first.WantCode(t, 0).WantStderr(t, "not sending .env, src/shop/.env")
			_, dependency, _ := strings.Cut(first.Stdout, "\n")

			p.shell("echo hi >src/shop/greeting.txt")
			p.want(p.run(".", greet), "hi 1st\n"+dependency).WantStderr(t, "uploading my shöp.zip")
			p.shell("touch src/shop/*")
			if r := p.want(p.run(".", greet), "hi 1st\n"+dependency); strings.Contains(r.Stderr, "uploading") {
				t.Errorf("the same code was uploaded again: %s", r.Stderr)
			}
			p.awaitLines(t, "pip install", 1)

			p.shell("echo '-e .' >requirements.txt")
			p.want(p.run("requirements.txt", greet+noPassword), "hi 1st\n").WantCode(t, 0).WantStderr(t, "not sending shop/.env")
		})
	}
}

func TestPythonProject_SchedulesAndRerunsKeepTheirCode(t *testing.T) {
	testtier.Long(t)
	p := newProject(t, "uv")
	p.Run(t, "submit", "--private-dir", "--name", "nightly", "--schedule", "@yearly", "--project", ".", "--", "shop").WantCode(t, 0)
	p.shell("echo hi >src/shop/greeting.txt")
	p.want(p.run(".", "shop", "--name", "once"), "hi 1st")
	p.shell("rm -r src")
	p.want(p.Run(t, "schedule", "run", "--follow", "nightly"), "hello 1st")
	p.want(p.Run(t, "rerun", "--follow", "once"), "hi 1st")
}

func TestPythonProject_WorkspaceExtrasAndALockFromAMac(t *testing.T) {
	testtier.Long(t)
	p := newProject(t, "uv")
	for _, name := range []string{"appnope", "hearth_spark", "devtool"} {
		path, _ := p.publishAs(t, name, "1", "")
		p.shell(fmt.Sprintf("mv %s ../%s-1-py3-none-macosx_11_0_arm64.whl", path, name))
	}
	p.shell(`uv init -q --lib packages/member; uv init -q --lib --no-workspace --name beside '../a lib'
		uv add -q --no-sync member ../hearth_spark*; uv add -q --no-sync --dev ../devtool*
		uv add -q --no-sync --marker 'sys_platform == "darwin"' ../appnope*
		uv add -q --no-sync --optional more '../a lib'; uv add -q --no-sync --package member pytz`)
	p.run(".", "python -c 'import shop, member, pytz'; ! python -c 'import beside'").WantCode(t, 0)
	p.run(".[more]", "python -c 'import shop, beside'").WantCode(t, 0)
	p.run("packages/member", "python -c 'import member, pytz'; ! python -c 'import humanize'").WantCode(t, 0)
	p.shell("uv export -q --no-dev >requirements.txt")
	p.want(p.run("requirements.txt", greet), "hello 1st")

	p.shell(`sed -i 's/"member",/&"tzdata",/' pyproject.toml`)
	p.run(".", "true").WantCode(t, 2).WantStderr(t, "uv lock")
	p.shell("rm uv.lock")
	p.run(".", "true").WantCode(t, 2).WantStderr(t, "uv lock")
}

func TestPythonProject_SetuptoolsAndCommandsOfDependencies(t *testing.T) {
	testtier.Long(t)
	p := newProject(t, "uv")
	p.shell(`uv build -q --wheel -o ` + p.dir + `; rm -r pyproject.toml uv.lock src/shop; touch src/kept.py src/deleted.py
		echo 'print("in the project")' >src/humanize.py; echo 'ordinal = str' >>src/humanize.py
		echo 'import setuptools; setuptools.setup(name="old", install_requires=["shop"])' >setup.py`)
	p.want(p.run(".", "python -c 'import deleted'; shop"), "in the project\nhello 1\n")
	p.shell("rm src/deleted.py; test ! -e build; test ! -e src/old.egg-info")
	p.shell(`mkdir src/pkg; touch src/pkg/__init__.py src/pkg/query.sql; ln -s ../../data/private.csv src/pkg
		echo 'include src/pkg/*.csv' >MANIFEST.in; sed -i 's/name=/include_package_data=True, &/' setup.py
		cd ..; uv init -q --bare --name parent; uv lock -q`)
	p.run(".", `python -c 'import importlib.resources as r; r.files("pkg").joinpath("query.sql").read_text()'`).WantCode(t, 0)
	p.shell("echo '-e .' >own.txt; echo data >.gitignore")
	p.run("own.txt", `python -c 'import kept, shop'; ! python -c 'import deleted' && ! grep -r swordfish "$VIRTUAL_ENV"`).
		WantCode(t, 0).WantStderr(t, "not sending pkg/private.csv").WantStderr(t, "left pkg/query.sql out")
}

// The explicit index also has a broken humanize of the locked version.
func TestPythonProject_ExplicitIndexAndOverrides(t *testing.T) {
	testtier.Long(t)
	p := newProject(t, "uv")
	private := pythonCluster{dir: t.TempDir()}
	public, explicit := httptest.NewServer(http.HandlerFunc(p.serve)), httptest.NewServer(http.HandlerFunc(private.serve))
	defer public.Close()
	defer explicit.Close()
	uv, _ := exec.LookPath("uv")
	p.RestartWith(t, p.Workers[0], e2e.Key("worker.uv", uv), e2e.Key("worker.python_index", public.URL))
	private.publishAs(t, "humanize", "4.17.0", "")
	private.publishAs(t, "corp", "1", "Requires-Dist: lib>=2\nRequires-Dist: missing")
	p.shell(fmt.Sprintf(`rm uv.toml; cat >>pyproject.toml <<END
[tool.uv]
index = [{ name = "corp", url = %q, explicit = true }, { url = %q, default = true }]
sources = { corp = { index = "corp" } }
override-dependencies = ["lib==1.0"]
exclude-dependencies = ["missing"]
END
uv add -q --no-sync corp`, explicit.URL, public.URL))
	p.want(p.run(".", "python -c 'import corp, lib'; shop"), "corp 1\nlib 1.0\nhello 1st")
}

func TestPythonProject_ScriptsAndErrors(t *testing.T) {
	testtier.Long(t)
	p := newProject(t, "uv")
	script := func(name string) e2e.Result {
		return p.Run(t, "submit", "--follow", "--retries", "0", "-e", "UV_PYTHON_DOWNLOADS=never", "--file", "jobs/"+name, "--", "python3", name)
	}
	p.shell(`echo 'import shop; shop.main()' | tee jobs/bare.py >jobs/local.py; uv add -q --script jobs/local.py .
		printf '%s\n' '# /// script' '# requires-python = ">=3.9, <4"' '# dependencies = ["lib<2"]' '# ///' 'import lib' >jobs/inline.py
		sed s/3.9,/3.99,/ jobs/inline.py >jobs/future.py`)
	script("bare.py").WantCode(t, 1).WantStderr(t, "hearth submit --project . --follow")
	p.want(script("inline.py"), "lib 1.0")
	p.want(script("local.py"), "hello 1st")
	script("future.py").WantCode(t, 1).WantStderr(t, "3.99")

	path, _ := p.publishAs(t, "fast", "1", "")
	p.shell("mv " + path + " fast-1-py3-none-linux_s390x.whl; ls *.whl >requirements.txt")
	p.run("requirements.txt", "true").WantCode(t, 1).WantStderr(t, "compiled code for another CPU")
	p.shell("echo Mach-O >src/shop/fast.cpython-312-darwin.so")
	p.run(".", "true").WantCode(t, 2).WantStderr(t, "Linux workers cannot run (shop/fast.cpython-312-darwin.so)")
}
