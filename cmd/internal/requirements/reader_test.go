package requirements

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The tests that need uv are in test/e2e/workers.

var noSettings = []string{"UV_NO_CONFIG=1", "PIP_CONFIG_FILE=" + os.DevNull}

func readRequirements(t *testing.T, path string) (string, error) {
	t.Helper()
	r := Reader{Warn: t.Logf, Env: noSettings}
	defer r.Close()
	env, err := r.Read(t.Context(), path)
	return env.Requirements, err
}

func wheelWith(metadata string, files ...string) string {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for files = append(files, "a-1.dist-info/METADATA", metadata); len(files) > 0; files = files[2:] {
		w, _ := z.Create(files[0])
		_, _ = fmt.Fprint(w, files[1])
	}
	_ = z.Close()
	return b.String()
}

func TestReader_LocalPackagesProjectsAndScripts(t *testing.T) {
	const (
		pure, mac = "my_lib-1-py3-none-any.whl", "my_lib-1-cp312-cp312-macosx_11_0_arm64.whl"
		project   = "[project]\nname = 'app'\nrequires-python = '>=3.10, <4'\ndependencies = ['a>1']\n"
		script    = "#!/usr/bin/env python\r\n# /// script\r\n# requires-python = '>=3.12'\r\n#\r\n# dependencies = [\r\n#  'a',\r\n# ]\r\n# ///\r\n"
		poetry    = "[[package]]\nname = 'a'\nversion = '2'\ngroups = ['main']\n[[package]]\nname = 'pytest'\nversion = '8'\ngroups = ['dev']\n" +
			"[[package]]\nname = 'b'\nversion = '1'\nmarkers = 'old'\n[[package]]\nname = 'b'\nversion = '2'\nmarkers = {main = 'new'}\n"
	)
	lib := wheelWith("Requires-Dist: a\nRequires-Dist: b; extra == 'b_b'\nRequires-Dist: My.Lib[B-b]; extra == 'all'\n\nRequires-Dist: prose")
	type files = map[string]string
	for name, tc := range map[string]struct {
		files      files
		read, want string // want is "version|wheels|other lines", or a part of the error
	}{
		"wheel":                  {files{"r": pure, pure: lib}, "r", "|my_lib|a"},
		"extra of an extra":      {files{"r": "./" + pure + "[all]", pure: lib}, "r", "|my_lib|a\nb; python_version >= '3'"},
		"named again":            {files{"r": "my-lib>=1\nmy-lib @ file:" + pure, pure: lib}, "r", "|my_lib|a"},
		"marker":                 {files{"r": pure + " ; os_name == 'nt'", pure: lib}, "r", "|my_lib os_name == 'nt'|a ; os_name == 'nt'"},
		"wrong hash":             {files{"r": pure + " --hash=sha256:" + strings.Repeat("0", 64), pure: lib}, "r", "do not list"},
		"only on workers":        {files{"r": "/proc/none/a.whl\n-e /proc/none"}, "r", "||/proc/none/a.whl\n-e /proc/none"},
		"for a Mac":              {files{"r": mac, mac: lib}, "r", "Linux workers cannot run"},
		"compiled in place":      {files{"r": pure, pure: wheelWith("", "a.so", "Mach-O")}, "r", "cannot run (a.so)"},
		"a library for each":     {files{"r": pure, pure: wheelWith("", "a.dylib", "", "a.so", "\x7fELF")}, "r", "|my_lib|# no packages"},
		"our own wheel":          {files{"r": "a\nhearth_spark==0.1\nhearth-spark @ file:///Users/ann/h.whl"}, "r", "||a"},
		"no package":             {files{projectFile: project}, ".", ">=3.10,<4||a>1"},
		"its extra":              {files{projectFile: project + "optional-dependencies = {x=['b'], y=['c']}"}, ".[x]", ">=3.10,<4||a>1\nb ; python_version >= '3'"},
		"pinned Python":          {files{projectFile: project, ".python-version": "3.12.4\n"}, ".", "3.12||a>1"},
		"Python of .venv":        {files{projectFile: project, ".venv/pyvenv.cfg": "uv = 0.13\nversion_info = 3.13.1"}, ".", "3.13||a>1"},
		"editable by name":       {files{"sub/" + projectFile: project, "r": "-e sub"}, "r", ">=3.10,<4||a>1"},
		"only settings of tools": {files{projectFile: "[tool.ruff]", "requirements.txt": "c"}, ".", "||c"},
		"dependencies beside it": {files{projectFile: "[project]", "requirements.txt": "c"}, ".", "||c"},
		"index without a lock":   {files{projectFile: project, "uv.toml": "[[index]]"}, ".", "run `uv lock`"},
		"path without a lock":    {files{projectFile: project + "[tool.poetry.dependencies]\na = {path = 'a'}"}, ".", "run `poetry lock`"},
		"sources in poetry.lock": {
			files{projectFile: project, pure: lib, poetryLock: `package = [
				{name = 'my-lib', source = {type = 'file', url = '` + pure + `'}},
				{name = 'g', source = {type = 'git', url = 'https://h/g', resolved_reference = 'c0'}},
				{name = 'a', version = '2'},
				{name = 'i', version = '1', groups = ['main'], files = [{file = 'i.whl', hash = 'sha256:0'}], source = {type = 'legacy', url = 'https://h'}}]`},
			".", ">=3.10,<4|my_lib|a>1\na\n--override-with g @ git+https://h/g@c0\n--constrain-to a==2\n" +
				"i --index-url https://h\n--constrain-to i==1 --hash=sha256:0",
		},
		"stale poetry.lock": {files{projectFile: project, poetryLock: ""}, ".", "lacks the dependency a"},
		"index of Poetry 1": {files{projectFile: project, poetryLock: "package = [{name = 'a', source = {type = 'legacy'}}]"}, ".", "Poetry 2"},
		"library with sources": {
			files{projectFile: "[project]\ndependencies = ['lib @ file:lib']", "lib/" + projectFile: "[tool.uv.sources]\na = {index = 'corp'}"},
			".", "run `uv lock`",
		},
		"no project":          {files{"r": "-e ."}, "r", "has no Python project"},
		"a project as a file": {files{projectFile: project}, projectFile, "use --project ."},
		"broken project":      {files{projectFile: "[project"}, ".", "pyproject.toml: toml: line 1"},
		"script":              {files{"a.py": script}, "a.py", ">=3.12||a"},
		"broken script":       {files{"a.py": "# /// script\n# dependencies = 'a'\n# ///"}, "a.py", "`# /// script` of a.py"},
		"poetry.lock": {
			files{projectFile: project, poetryLock: poetry},
			".",
			">=3.10,<4||a>1\n--constrain-to a==2\n--constrain-to b==1 ; old\n--constrain-to b==2 ; new",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("PATH", "")
			for path, text := range tc.files {
				_ = os.Mkdir(filepath.Dir(path), 0o700)
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			r := Reader{Warn: t.Logf, Env: noSettings}
			read := r.Read
			if HasInlineMetadata(tc.read) {
				read = r.ReadScript
			} else if strings.HasPrefix(tc.read, ".") {
				read = r.ReadProject
			}
			env, err := read(t.Context(), tc.read)
			if err != nil {
				if !strings.Contains(err.Error(), tc.want) {
					t.Errorf("got %v, want %q", err, tc.want)
				}
				return
			}
			wheels, rest := env.CutWheels()
			names := ""
			for _, w := range wheels {
				names += strings.TrimSpace(w.Package() + " " + w.Marker)
			}
			if got := env.Version + "|" + names + "|" + rest; got != tc.want || env.Validate() != nil {
				t.Errorf("got %q (%v), want %q", got, env.Validate(), tc.want)
			}
		})
	}
}
