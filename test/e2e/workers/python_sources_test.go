//go:build e2e

package workers

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
)

// simpleIndex serves a directory as a package index without hashes.
func simpleIndex(dir string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		name := filepath.Join(dir, path.Base(r.URL.Path))
		files, _ := filepath.Glob(name + "-*")
		if len(files) == 0 {
			http.ServeFile(w, r, name)
			return
		}
		w.Header().Set("Content-Type", "text/html")
		for _, file := range files {
			fmt.Fprintf(w, "<a href=%q>%[1]s</a>\n", filepath.Base(file))
		}
	}
}

// twoIndexes is a worker whose index, $PUBLIC, has a stranger's packages named corp. The real corp 1 is on $PRIVATE.
type twoIndexes struct {
	pythonCluster
	status    atomic.Int32 // of every response of $PRIVATE, unless it is 0
	downloads atomic.Int32 // of the stranger's files
}

// sourcePackage writes $1-1.tar.gz, whose build needs the packages $2 and copies the wheel of $1.
const sourcePackage = `mkdir $1-1; mv $1-1-*.whl $1-1; cd $1-1
printf '%s\n' '[build-system]' "requires = [$2]" 'build-backend = "b"' 'backend-path = ["."]' >pyproject.toml
printf '%s\n' 'import shutil' "def build_wheel(to, *a, **k): shutil.copy('$(ls *.whl)', to); return '$(ls *.whl)'" >b.py
cd ..; tar czf $1-1.tar.gz $1-1; rm -r $1-1`

func newTwoIndexes(t *testing.T) *twoIndexes {
	t.Helper()
	x, own := &twoIndexes{pythonCluster: newPythonCluster(t, 1)}, pythonCluster{dir: t.TempDir()}
	own.publishAs(t, "corp", "1", "")
	own.publishAs(t, "lib", "0.1", "") // as PyTorch's index has old copies of other packages
	own.publishAs(t, "built", "1", "Requires-Dist: corp")
	runIn(t, own.dir, "sh", "-ec", sourcePackage, "-", "built", `"corp"`)
	x.publishAs(t, "corp", "9", "")
	x.publishAs(t, "corp", "1.0", "")
	runIn(t, x.dir, "mv", "corp-1.0-py3-none-any.whl", "corp-1-9-py3-none-any.whl") // wins by its build tag
	x.publishAs(t, "top", "1", "Requires-Dist: corp>=2")
	x.publishAs(t, "forged", "1", "")
	runIn(t, x.dir, "sh", "-ec", sourcePackage, "-", "forged", `"corp"`)
	public := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/corp-") {
			x.downloads.Add(1)
		}
		simpleIndex(x.dir)(w, r)
	}))
	t.Cleanup(public.Close)
	private := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		if status := int(x.status.Load()); status != 0 && password != "right" {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(status)
			return
		}
		simpleIndex(own.dir)(w, r)
	}))
	t.Cleanup(private.Close)
	t.Setenv("UV_HTTP_RETRIES", "0")
	t.Setenv("UV_EXTRA_INDEX_URL", public.URL) // only for the worker, where it must not outrank a job's indexes
	x.RestartWith(t, x.Workers[0], e2e.Key("worker.uv", e2e.UV(t)), e2e.Key("worker.python_index", public.URL))
	os.Unsetenv("UV_EXTRA_INDEX_URL")
	t.Setenv("PUBLIC", public.URL)
	t.Setenv("PRIVATE", private.URL)
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(e2e.UV(t)))
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	return x
}

type sourceCase struct {
	name   string
	setUp  string // a script that writes requirements.txt, a project or job.py
	status int32
	flags  string
	fails  string // a part of the error; if it is empty, the job must get the real corp
	// locksBoth means that the owner has chosen the stranger's package for another platform.
	locksBoth bool
}

// sourceFunctions are for sourceCase.setUp.
const sourceFunctions = `echo 'import corp' >job.py; mkdir uv pip
lines() { printf '%s\n' "$@"; }
need() { lines "$@" >requirements.txt; }
project() { lines '[project]' 'name = "app"' 'version = "1"' "dependencies = [$1]" >pyproject.toml; }
explicit() {
	lines '[tool.uv]' 'sources.corp.index = "own"' "$@" \
		"index = [{name = 'own', url = '$PRIVATE', explicit = true}, {url = '$PUBLIC', default = true}]"
}
locked() { project '"corp", "lib>=2"'; explicit >>pyproject.toml; uv lock -q; }
script() { { lines '/// script' 'dependencies = ["corp"]'; "$@"; echo ///; } | sed 's/^/# /' >>job.py; }
poetry() {
	project '"corp"'
	source="source = {type = 'legacy', url = '$PRIVATE', reference = 'own'}"
	lines '[[package]]' 'name = "corp"' 'version = "1"' 'groups = ["main"]' "$source" \
		'[[package]]' 'name = "gone"' 'version = "1"' 'groups = ["main"]' "markers = 'extra == \"x\"'" "$source" >poetry.lock
}
`

func (x *twoIndexes) check(t *testing.T, cases []sourceCase) {
	t.Helper()
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			t.Setenv("XDG_CONFIG_DIRS", dir)
			x.status.Store(0)
			runIn(t, dir, "sh", "-ec", sourceFunctions+tc.setUp)
			x.status.Store(tc.status)
			x.downloads.Store(0)
			command := "submit --follow --retries 0 --file job.py " + cmp.Or(tc.flags, "--project .") + " -- python3 job.py"
			r := x.Run(t, strings.Fields(os.ExpandEnv(command))...)
			if x.downloads.Load() > 0 && !tc.locksBoth {
				t.Error("the stranger's package was downloaded")
			}
			if tc.fails != "" {
				r.WantCode(t, 1).WantStderr(t, tc.fails)
			} else if !strings.Contains(r.Stdout, "corp 1\n") {
				t.Errorf("got %q, want corp 1\n%s", r.Stdout, r.Stderr)
			}
		})
	}
}

func TestPythonSources_AStrangersPackageIsNeverUsed(t *testing.T) {
	newTwoIndexes(t).check(t, []sourceCase{
		{name: "expired password", setUp: `need "--extra-index-url $PRIVATE" corp`, status: 401, fails: "401"},
		{name: "index in uv.toml", setUp: `project '"corp"'; lines '[[index]]' "url = '$PRIVATE'" >uv/uv.toml`},
		{name: "index only in the lock", setUp: `project '"corp"'; uv lock -q --index $PRIVATE`},
		{name: "explicit index without hashes", setUp: "locked"},
	})
}

func TestPythonSources_EveryWayToNameOne(t *testing.T) {
	testtier.Long(t)
	const extra, links = `need "--extra-index-url $PRIVATE" corp`, `need "--find-links $PRIVATE/corp/" corp`
	const guide = `need "corp --index-url http://ann:\${TOKEN}@${PRIVATE#http://}" lib==2.0`
	const password = "--project . -e UV_INDEX_OWN_USERNAME=ann -e UV_INDEX_OWN_PASSWORD=right"
	newTwoIndexes(t).check(t, []sourceCase{
		{name: "extra index", setUp: extra},
		{name: "extra index 403", setUp: extra, status: 403, fails: "403"},
		{name: "extra index 500", setUp: extra, status: 500, fails: "500"},
		{name: "extra index with a login page", setUp: extra, status: 200, fails: "no versions of corp"},
		{name: "extra index down", setUp: "PRIVATE=http://" + testport.Unused(t).String() + "; " + extra, fails: "refused"},
		{name: "the guide's recipe", setUp: guide, status: 404, flags: "--project . -e TOKEN=right"},
		{name: "the guide's recipe 404", setUp: guide, status: 404, flags: "--project . -e TOKEN=expired", fails: "corp"},
		{name: "only index 404", setUp: `need "-i $PRIVATE" corp`, status: 404, fails: "corp was not found"},
		{name: "PyPI as the extra index", setUp: `need "-i $PRIVATE" "--extra-index-url https://pypi.org/simple" corp`},
		{name: "like PyTorch", setUp: extra + " lib==2.0", fails: "`--find-links URL/NAME/`"},
		{name: "like PyTorch, as advised", setUp: links + " lib==2.0"},
		{name: "links 404", setUp: links, status: 404, fails: "404"},
		{name: "only a stranger has the version", setUp: extra + " top", fails: "No solution"},
		{name: "pip.conf", setUp: `need corp; lines '[install]' "extra-index-url = $PRIVATE" >pip/pip.conf`},
		{name: "job's variable", setUp: "need corp", flags: "--project . -e UV_INDEX=$PRIVATE"},
		{name: "no config on the worker", setUp: extra, flags: "--project . -e UV_NO_CONFIG=1"},
		{
			name: "config on the worker", flags: "--project . -e UV_CONFIG_FILE=$XDG_CONFIG_DIRS/host.toml",
			setUp: extra + `; lines 'index-strategy = "unsafe-best-match"' '[[index]]' "url = '$PUBLIC'" >host.toml`,
		},
		{name: "lock 404", setUp: "locked", status: 404, fails: "corp was not found"},
		{name: "lock with a password", setUp: "locked", status: 401, flags: password},
		{
			name: "lock with a password in a file", status: 401, flags: "--requirements r.txt -e TOKEN=right",
			setUp: `locked; lines "-f http://ann:\${TOKEN}@${PRIVATE#http://}/corp/" '-e .' >r.txt`,
		},
		{
			name: "the guide's recipe with a lock", status: 401, flags: "--requirements r.txt -e TOKEN=right",
			setUp: `locked; lines "-i http://ann:\${TOKEN}@${PRIVATE#http://}" '-e .' >r.txt`,
		},
		{name: "exported lock", setUp: "locked; uv export -q >r.txt", flags: "--requirements r.txt"},
		{name: "override", setUp: `project '"corp", "top"'; explicit 'override-dependencies = ["corp==1"]' >>pyproject.toml; uv lock -q --index $PRIVATE`},
		{
			name:      "one version from two indexes",
			setUp:     `project '"corp==1"'; explicit "sources.corp.marker = \"os_name == 'posix'\"" >>pyproject.toml; uv lock -q`,
			locksBoth: true,
		},
		{name: "build dependency", setUp: `project '"built"'; uv lock -q --index $PRIVATE`},
		{name: "no build before the hash", setUp: `need "forged==1 --hash=sha256:$(printf %064d 0)"`, fails: "Hash mismatch"},
		{name: "script", setUp: "script explicit", flags: "--name script"},
		{name: "script and uv.toml", setUp: `script true; echo "index-url = '$PRIVATE'" >uv/uv.toml`, flags: "--name script"},
		{name: "Poetry", setUp: "poetry", status: 401, flags: password},
		{name: "Poetry 404", setUp: "poetry", status: 404, fails: "corp was not found"},
	})
}

// A rerun has the first run's lock, as schedules and later executors do. Here the worker has lost the environment.
func TestPythonSources_ARerunKeepsThem(t *testing.T) {
	testtier.Long(t)
	x := newTwoIndexes(t)
	script := `test ! -e "$VIRTUAL_ENV/../uv.toml"; echo "$VIRTUAL_ENV" >` + x.dir + "/venv" // uv.toml may have passwords
	x.submit(t, "submit --wait --retries 0 --name first", os.ExpandEnv("--extra-index-url $PRIVATE\ncorp"), script).WantCode(t, 0)
	runIn(t, x.dir, "sh", "-ec", `entry=$(realpath "$(cat venv)/../.."); test -e "$entry"/*/indexes.toml; chmod -R u+w "$entry"; rm -r "$entry"`)
	x.status.Store(http.StatusUnauthorized)
	x.Run(t, "rerun", "--wait", "first").WantCode(t, 1).WantStderr(t, "401")
}

func TestPythonSources_ANeighborCannotChooseThem(t *testing.T) {
	testtier.Long(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root, to create a file of another user")
	}
	x, shared := newTwoIndexes(t), t.TempDir()
	runIn(t, shared, "sh", "-ec", `chmod 1777 .; mkdir mine; echo corp >mine/r.txt; echo "index-url = '$PUBLIC'" >uv.toml; chown 54321 uv.toml`)
	x.Run(t, "submit", "--requirements", shared+"/mine/r.txt", "--", "true").WantCode(t, 2).WantStderr(t, "belongs to another user")
}
