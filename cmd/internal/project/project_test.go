package project

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// shell runs a script in the current directory. Its command "new" creates empty files with their parents.
func shell(t *testing.T, script string) {
	t.Helper()
	const functions = `new() { for f; do mkdir -p "$(dirname "$f")"; touch "$f"; done; }
		big() { n=$1; shift; new "$@"; for f; do dd if=/dev/null of="$f" bs=1048576 seek=$n 2>/dev/null; done; };`
	if out, err := exec.Command("sh", "-ec", functions+script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// newProject runs a script in ~/project, which stays the current directory.
func newProject(t *testing.T, script string) {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Chdir(os.Getenv("HOME"))
	shell(t, "mkdir project; cd project\n"+script)
	t.Chdir("project")
}

func list(t *testing.T, dir string, include ...string) *Archive {
	t.Helper()
	rules, err := NewRules(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range include {
		choose := rules.Include
		if strings.HasPrefix(name, "!") {
			choose = rules.Exclude
		}
		if err := choose(strings.TrimPrefix(name, "!")); err != nil {
			t.Fatal(err)
		}
	}
	listing, err := rules.List()
	if err != nil {
		t.Fatal(err)
	}
	return &Archive{Rules: rules, Listing: listing}
}

func TestList_SendsOnlyWhatBelongsToTheProject(t *testing.T) {
	for name, tc := range map[string]struct{ script, include, want, oversized string }{
		"keys without Git": {
			script: `new p/credentials.json p/id_rsa p/Client.PEM p/.env-prod .env .aws/config ann.login .env.example credentials/a.py
				echo '{"k": "-----BEGIN PRIVATE KEY-----\nMIIEvQIBADANBgkqhkiG9w0BAQEFAASC"}' >gcp.json; echo spark.authenticate.secret=x >spark.conf`,
			want: ".env.example credentials/a.py",
		},
		"other secrets": {
			script: "new spark.secret secret.yml secrets/db terraform.tfvars .bash_history p/secrets/__init__.py",
			want:   "p/secrets/__init__.py",
		},
		"environments": {script: "new any/pyvenv.cfg any/x conda/conda-meta/x __pycache__/a env/prod.yml", want: "env/prod.yml"},
		"exceptions to a pattern": {
			script: `printf 'data/**\n!data/**/\n!data/raw/a.csv\n' >.gitignore; new data/raw/a.csv data/raw/b.csv data/c`,
			want:   "data/raw/a.csv",
		},
		"nested patterns":         {script: "new a/x a/y b/x b/y; echo y >.gitignore; printf 'x\\n!y' >a/.gitignore", want: "a/y b/x"},
		"tracked anyway":          {script: "git init -q; new d/a d/b; git add d/a; echo d >.gitignore", want: "d/a"},
		"inside a repository":     {script: "git init -q ..; echo project/a >../.gitignore; echo b >../.git/info/exclude; new a b c", want: "c"},
		"ignored as a whole":      {script: "git init -q ..; echo '*' >../.gitignore; new a", want: "a"},
		"in an ignored directory": {script: "git init -q ..; printf 'project\\na' >../.gitignore; new a b", want: "b"},
		"any case":                {script: "git init -q; git config core.ignoreCase true; printf '*.csv\\nB' >.gitignore; new A.CSV b c", want: "c"},
		"a nested repository":     {script: "git init -q d; echo a >d/.git/info/exclude; new d/a d/b", want: "d/b"},
		"the user's excludes":     {script: "new a b ../.config/git/ignore; echo a >../.config/git/ignore", want: "b"},
		"the user's excludes in any case": {
			script: "git init -q; git config core.ignoreCase true; new A b ../.config/git/ignore; echo A >../.config/git/ignore",
			want:   "b",
		},
		"a key in any encoding": {
			script: `k='-----BEGIN PRIVATE KEY-----'; for e in UTF-16 UTF-16BE UTF-32; do echo "$k" | iconv -t $e >$e.json; done
				printf "\\374 $k" >latin1; printf '\357\273\277spark.authenticate.secret=x' >marked; printf '\377\376\000' >binary
				(echo "$k"; seq 10000) | iconv -t UTF-16 >long`,
			want: "binary",
		},
		"patterns from Notepad": {script: `printf '\357\273\277a\r\n# M\344rz\r\nb\r\n' >.gitignore; new a b c`, want: "c"},
		"Git reads Notepad's patterns": {
			script: `git init -q; printf '\357\273\277a\r\n# M\344rz\r\nb\r\n' >.gitignore; new a b c`,
			want:   "c",
		},
		"a repository in a repository": {
			script: "git init -q; git init -q d; echo a >d/.git/info/exclude; echo c >.gitignore; new d/a d/b d/c",
			want:   "d/b",
		},
		"links in a repository": {script: "git init -q; new d/a d/b; echo /d/b >.gitignore; ln -s d l", want: "d/a l/a"},
		"an unread .gitignore":  {script: "git init -q; echo d >.gitignore; new a d/a; echo a | iconv -t UTF-16 >d/.gitignore", want: "a"},
		"endless patterns":      {script: "ln -s /dev/zero .gitignore; new a", want: "a"},
		"links": {
			script: "new ../out d/a d/b .env; echo /d/b >.gitignore; ln -s ../out o; ln -s .env e; ln -s d l; ln -s .. d/up; ln -s no gone; mkfifo f",
			want:   "d/a l/a",
		},
		"up to the limit":         {script: "big 125 a d/b", want: "a d/b"},
		"the largest paths":       {script: "big 130 d/a d/e/b; big 200 f; big 51 g", want: "d/a d/e/b f g", oversized: "d/ f"},
		"large beside ignored":    {script: "echo x >.gitignore; big 300 d/e/a; new d/x", want: "d/e/a", oversized: "d/e/"},
		"large but included":      {script: "big 300 d/a; big 250 b", include: "d", want: "b d/a"},
		"large but never sent":    {script: "echo d >.gitignore; big 300 d/a .venv/a a.pem; big 251 a.ipynb", want: "a.ipynb"},
		"an excluded file":        {script: "big 11 d/a; new d/b e/d/a", include: "!d/a", want: "d/b e/d/a"},
		"an excluded pattern":     {script: "new a.pq d/b.pq d/c e/c e/f/c", include: "!*.pq !./d*/c", want: "e/c e/f/c"},
		"excluded in included":    {script: "big 11 d/a d/b", include: "d !d/a", want: "d/b"},
		"included in excluded":    {script: "new d/e/a d/b", include: "d/e !d", want: "d/e/a"},
		"a link to excluded data": {script: "new d/a b; ln -s d/a l", include: "!d", want: "b"},
		"an included file":        {script: "echo d >.gitignore; new d/e/a d/e/b d/c", include: "d/e/a", want: "d/e/a"},
		"an included key":         {script: "new .aws/a .aws/b ca.pem", include: ".aws/a ca.pem", want: ".aws/a ca.pem"},
		"an included directory":   {script: "echo d >.gitignore; big 60 d/a; new d/id_rsa ../x; ln -s ../../x d", include: "d", want: "d/a"},
		"an included link":        {script: "new ../d/a ../d/.env; ln -s ../d .", include: "d", want: "d/a"},
		"downloads":               {script: "new driver-20270104130000-0003/a app-20270104130000-0001-2/a driver-notes/a", want: "driver-notes/a"},
		"the worker's names":      {script: "new stdout .hearth/roots .hearth-secret a/stdout", want: "a/stdout"},
	} {
		t.Run(name, func(t *testing.T) {
			newProject(t, tc.script)
			archive := list(t, ".", strings.Fields(tc.include)...)
			listing := archive.Listing
			files := slices.DeleteFunc(listing.sentNames(), func(name string) bool {
				return strings.HasSuffix(name, "/") || strings.HasSuffix(name, ".gitignore")
			})
			if got := strings.Join(Listing(archive.Rules.Oversized(listing)).sentNames(), " "); got != tc.oversized {
				t.Errorf("got the oversized paths %q, want %q", got, tc.oversized)
			}
			if got := strings.Join(files, " "); got != tc.want {
				t.Errorf("got %q, want %q: %v", got, tc.want, listing)
			}
		})
	}
}

// A program may write to logs/, although Git ignores everything that is there now.
func TestList_AgreesWithGitAboutDirectories(t *testing.T) {
	newProject(t, `git init -q; printf '*.log\nout/\n:x/' >.gitignore; new logs/a.log out/a; mkdir -p empty/out :x :y`)
	got := strings.Join(list(t, ".").Listing.sentNames(), " ")
	if want := ".gitignore :y/ empty/ logs/"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestList_AppliesTheRepositorysPatternsWithoutGit(t *testing.T) {
	newProject(t, "git init -q ..; echo project/a >../.gitignore; echo b >../.git/info/exclude; new a b c")
	t.Setenv("PATH", "")
	if got := list(t, ".").Listing.sentNames(); !slices.Equal(got, []string{"c"}) {
		t.Errorf("got %q", got)
	}
}

func TestList_RefusesPatternsThatGitWouldMisread(t *testing.T) {
	for script, want := range map[string]string{
		`echo a | iconv -t UTF-16 >.gitignore`:                                     "project/.gitignore: line 1 is in UTF-16",
		`git init -q; new d/a; (echo b; echo a | iconv -t UTF-16LE) >d/.gitignore`: "d/.gitignore: line 2 is in UTF-16",
		`git init -q ..; printf 'b\nM\344rz' >../.gitignore`:                       ".gitignore: line 2 is not valid UTF-8",
		`git init -q; printf 'a\rb\r' >.git/info/exclude`:                          "exclude: its lines end in CR",
		`git init -q; echo a >list; ln -s list .gitignore`:                         ".gitignore is a symbolic link",
	} {
		newProject(t, script+"; new a")
		rules, err := NewRules(t.Context(), ".")
		if err == nil {
			_, err = rules.List()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", script, err, want)
		}
	}
}

func TestNotebook_IsReadInAnyUnicodeEncoding(t *testing.T) {
	newProject(t, `n='{"cells": [{"cell_type": "code", "source": "ü()", "outputs": [{"text": "salaries"}]}]}'
		printf '\357\273\277%s\r\n' "$n" >marked; echo "$n" | iconv -f UTF-8 -t UTF-16 >wide`)
	for _, name := range []string{"marked", "wide"} {
		if code, err := CheckNotebook(name); code != "ü()\n" || err != nil {
			t.Errorf("%s: got %q, %v", name, code, err)
		}
		data, _ := os.ReadFile(name)
		got, _ := WithoutOutputs(data)
		if want := `{"cells":[{"cell_type":"code","execution_count":null,"outputs":[],"source":"ü()"}]}`; string(got) != want {
			t.Errorf("%s: got %q, want %s", name, got, want)
		}
	}
}

func TestLeftOutNames_ListsDirectoriesUntilTheLimit(t *testing.T) {
	newProject(t, `printf 'data\nlarge' >.gitignore; new data/history/a data/.hidden secrets/db sent/id_rsa .venv/a
		mkdir data/empty large; cd large; seq 5001 | xargs touch`)
	got := strings.Join(list(t, ".").leftOutNames(), " ")
	if want := "secrets/** sent/id_rsa data/ large/** data/empty/ data/history/ data/history/a"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestList_AppliesAllParentsPatternsInAnIgnoredDirectory(t *testing.T) {
	newProject(t, `git init -q; new team/scratch/a team/scratch/b; printf 'scratch/\na' >team/.gitignore`)
	if got := list(t, "team/scratch").Listing.sentNames(); !slices.Equal(got, []string{"b"}) {
		t.Errorf("got %q", got)
	}
}

// Git fetches the missing tree of a sparse index with the command that the repository names.
func TestList_RunsNoCommandOfTheRepository(t *testing.T) {
	newProject(t, `git init -q; new d/f; git add d; git -c user.name=a -c user.email=a@example.org commit -qm a
		git sparse-checkout set --cone --sparse-index nothing
		rm -f .git/objects/$(git rev-parse HEAD:d | sed 's|..|&/|')
		git config core.repositoryformatversion 1; git config extensions.partialClone origin
		git config remote.origin.url "$HOME"; git config remote.origin.uploadpack "touch $HOME/ran; false"
		git config core.fsmonitor "touch $HOME/ran; false"`)
	list(t, ".")
	if exists("../ran") {
		t.Error("the repository's command has run")
	}
}

func TestList_LeavesTheHiddenFilesOfAHome(t *testing.T) {
	newProject(t, "new ../.config/tool/token ../.bash_history a.py")
	if got := list(t, "..").Listing.sentNames(); !slices.Equal(got, []string{"project/", "project/a.py"}) {
		t.Errorf("got %q", got)
	}
}

func TestArchive_DependsOnlyOnTheContents(t *testing.T) {
	newProject(t, "new src/a.py conf/b; mkdir out")
	pack := func() []byte {
		if err := list(t, ".").Write("../p.zip"); err != nil {
			t.Fatal(err)
		}
		data, _ := os.ReadFile("../p.zip")
		return data
	}
	first := pack()
	shell(t, "touch -t 202001010000 src/a.py; new src/__pycache__/a.pyc")
	if !bytes.Equal(first, pack()) {
		t.Error("the archive has changed without an edit")
	}
	shell(t, "echo 1 >conf/b")
	if bytes.Equal(first, pack()) {
		t.Error("the archive lacks an edit")
	}
	archive, _ := zip.NewReader(bytes.NewReader(first), int64(len(first)))
	if _, err := fs.Stat(archive, "out"); err != nil {
		t.Errorf("the empty directory is missing: %v", err)
	}
}

func TestArchive_OmitsTheOutputsOfNotebooks(t *testing.T) {
	newProject(t, `echo '{"cells": [{"cell_type": "code", "source": "show()", "outputs": [{"text": "salaries"}]}]}' >a.ipynb`)
	if err := list(t, ".").Write("../p.zip"); err != nil {
		t.Fatal(err)
	}
	archive, err := zip.OpenReader("../p.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	got, _ := fs.ReadFile(archive, "a.ipynb")
	if !bytes.Contains(got, []byte("show()")) || bytes.Contains(got, []byte("salaries")) {
		t.Errorf("got %s, want only the code", got)
	}
}

func TestCheckBuilt_KeepsIgnoredFilesOutOfAWheel(t *testing.T) {
	want := map[string]Reason{"__init__.py": "", "_version.py": "", "local.py": Ignored, "local.yml": Ignored, "id_rsa": Credentials, "conf/pw": OutsideLink}
	var data bytes.Buffer
	w := zip.NewWriter(&data)
	for name := range want {
		file, _ := w.Create("p/" + name)
		_, _ = file.Write([]byte(name))
	}
	_ = w.Close()
	wheel, _ := zip.NewReader(bytes.NewReader(data.Bytes()), int64(data.Len()))

	for source, root := range map[string]string{"p": ".", "src/p": "src", "python/lib/p": "python/lib", "renamed": ""} {
		newProject(t, `printf '_version.py\nlocal.*' >.gitignore; mkdir -p `+source+`; cd `+source+`
			for f in __init__.py _version.py local.py local.yml id_rsa; do printf $f >$f; done; touch -t 202001010000 local.py
			new ~/outside/pw; ln -s ~/outside conf`)
		dir, _ := filepath.Abs(".")
		rules, built := list(t, ".").Rules, Package{Dir: dir, Built: time.Now().Add(-time.Hour)}
		for _, file := range wheel.File {
			if got := rules.CheckBuilt(built, file); got != want[file.Name[len("p/"):]] {
				t.Errorf("%s from %s: got %q, want %q", file.Name, source, got, want[file.Name[len("p/"):]])
			}
		}
		if got := rules.importRoots(built, wheel.File)["p"]; got != root {
			t.Errorf("%s is imported from %q, want %q", source, got, root)
		}
	}
}
