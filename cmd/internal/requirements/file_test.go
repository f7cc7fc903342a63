package requirements

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadRequirements_IncludesAndTrims(t *testing.T) {
	wheel := func(platform string) string {
		return `    { url = "https://host/a-1-cp312-cp312-` + platform + `.whl", size = 1, hashes = { sha256 = "00" } },` + "\n"
	}
	dir, pylock := t.TempDir(), "lock-version = \"1.0\"\nwheels = [\n"+wheel("manylinux_2_28_x86_64")
	for _, tc := range []struct{ name, text, want, err string }{
		{name: "base.txt", text: "\ufeffa # why\r\n\r\nb \\\r\n==1", want: "a\nb ==1"},
		{name: "all.txt", text: "-r base.txt\n-c base.txt", want: "a\nb ==1\n--constrain-to a\n--constrain-to b ==1"},
		{name: "powershell.txt", text: "\xff\xfea\x00\r\x00\n\x00b\x00", want: "a\nb"},
		{name: "big-endian.txt", text: "\xfe\xff\x00a", want: "a"},
		{name: "latin.txt", text: "# coding: latin-1\na # caf\xe9\rb", want: "a\nb"},
		{name: "latin-path.txt", text: "# caf\xe9\n./caf\xe9", err: "latin-path.txt: line 2 is not valid UTF-8"},
		{name: "missing.txt", text: "./lib[x]", err: `missing.txt: "./lib[x]"`},
		{name: "pylock.toml", text: pylock + wheel("win_amd64") + wheel("macosx_11_0_arm64") + "]", want: pylock + "]"},
		{name: "loop.txt", text: "--requirement=loop.txt", err: "includes itself"},
		{name: "ruff.toml", text: "[lint]", err: "use --project"},
	} {
		path := filepath.Join(dir, tc.name)
		if err := os.WriteFile(path, []byte(tc.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readRequirements(t, path); tc.err == "" && got != tc.want || !strings.Contains(fmt.Sprint(err), cmp.Or(tc.err, "<nil>")) {
			t.Errorf("%s: got %q, error %v; want %q, error %q", tc.name, got, err, tc.want, tc.err)
		}
	}
}

func TestProjectFiles_AreReadAsEditorsSaveThem(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		".python-version": "\xff\xfe3\x00.\x001\x002\x00\r\x00\n\x00",
		"pyproject.toml":  "\xff\xfe[\x00t\x00o\x00o\x00l\x00]\x00",
		"job.py":          "\ufeff# /// script \r\n# dependencies = []\r\n# /// \r\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := versionInUse(dir); got != "3.12" {
		t.Errorf("got Python %q, want 3.12", got)
	}
	if isProject(dir) {
		t.Error("a pyproject.toml that only configures tools counts as a project")
	}
	if got := inlineMetadata(filepath.Join(dir, "job.py")); got != "dependencies = []\n" {
		t.Errorf("got the metadata %q", got)
	}
}

func TestReadRequirements_IncludeTakesAnyPassword(t *testing.T) {
	const password = "ann@a/b#c?d%41:e f+ü"
	t.Setenv("TOKEN", password)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, got, _ := r.BasicAuth(); got == password {
			_, _ = fmt.Fprint(w, "served")
		}
	}))
	defer server.Close()
	path, line := filepath.Join(t.TempDir(), "r.txt"), "-r http://ann:${TOKEN}@"+server.Listener.Addr().String()+"/r.txt"
	if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readRequirements(t, path); got != "served" {
		t.Errorf("got %q and %v, want the served file", got, err)
	}
}

func TestReadRequirements_DownloadedFileCannotReadThisHost(t *testing.T) {
	dir := t.TempDir()
	private := filepath.Join(dir, "private.txt")
	t.Setenv("PRIVATE", "base.txt")
	var remote string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/lib/all.txt" {
			_, _ = fmt.Fprint(w, remote)
		} else {
			_, _ = fmt.Fprint(w, "served")
		}
	}))
	defer server.Close()
	own := filepath.Join(dir, "a$b.txt")
	for path, text := range map[string]string{private: "secret", own: "-r " + server.URL + "/lib/all.txt", dir + "/top.txt": "-r a$b.txt"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]string{
		"-r " + private: "served", "-r file://" + private: "must not read", "-r ${PRIVATE}": "must not read",
		"-e " + dir: "-e " + dir + "<nil>",
	} {
		remote = line
		if got, err := readRequirements(t, dir+"/top.txt"); !strings.Contains(got+fmt.Sprint(err), want) {
			t.Errorf("%s: got %q, %v; want %q", line, got, err, want)
		}
	}
}
