package requirements

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestReader_PassesOnTheIndexesOfThisMachine(t *testing.T) {
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	for name, save := range map[string]func(string) string{
		"clean":   func(text string) string { return text },
		"Notepad": func(text string) string { return "\ufeff" + crlf(text) },
		"PowerShell": func(text string) string {
			encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf(text))
			return encoded
		},
	} {
		t.Run(name, func(t *testing.T) { testIndexesOfThisMachine(t, save) })
	}
}

func testIndexesOfThisMachine(t *testing.T, save func(string) string) {
	const (
		pipConf, uvConf = ".config/pip/pip.conf", ".config/uv/uv.toml"
		mirror          = "[global]\nindex-url = https://m"
		password        = "PIP_EXTRA_INDEX_URL=https://ann:swordfish@p/simple"
	)
	for name, tc := range map[string]struct{ file, text, env, requirements, want, says string }{
		"pip.conf":        {file: pipConf, text: mirror, want: "--index-url https://m", says: "PIP_CONFIG_FILE=/dev/null"},
		"no-break spaces": {file: pipConf, text: "[global]\nindex-url\u00a0=\u00a0https://m", want: "--index-url https://m", says: "PIP_CONFIG_FILE=/dev/null"},
		"comment in netrc": {
			file: ".netrc", text: "# machine p password swordfish\nmachine q login p", env: "PIP_INDEX_URL=https://p",
			want: "--index-url https://p", says: "unset PIP_INDEX_URL",
		},
		"ignored pip.conf": {file: pipConf, text: mirror, env: "PIP_CONFIG_FILE=/dev/null"},
		"own index":        {file: pipConf, text: mirror, requirements: "--index-url https://o\na"},
		"no packages":      {file: pipConf, text: mirror, requirements: "# no packages"},
		"variable first":   {file: pipConf, text: mirror, env: "PIP_INDEX_URL=https://v", want: "--index-url https://v"},
		"tools agree":      {file: pipConf, text: mirror, env: "UV_INDEX_URL=https://m/", want: "--index-url https://m/"},
		"tools disagree":   {file: pipConf, text: mirror, env: "UV_INDEX_URL=https://v", says: "different package indexes"},
		"list in pip.conf": {
			file: pipConf, text: "[install]\nextra_index_url:\n  https://a\n# https://c\n  https://b\n[search]\nindex-url = https://c",
			want: "--extra-index-url https://a\n--extra-index-url https://b",
		},
		"uv.toml":         {file: uvConf, text: "[[index]]\nname = 'n'\nurl = 'https://p'", want: "--extra-index-url n=https://p"},
		"ignored uv.toml": {file: uvConf, text: "index-url = 'https://m'", env: "UV_NO_CONFIG=1"},
		"uv pip":          {file: "uv.toml", text: "[pip]\nindex-url = 'https://m'", want: "--index-url https://m"},
		"explicit index": {
			file: projectFile, text: "[tool.uv]\nindex = [{name = 'n', url = 'https://p', explicit = true}]\nsources.A.index = 'n'",
			want: "a --index-url n=https://p",
		},
		"password":             {env: password, says: "pass NAME as a secret"},
		"password as a secret": {env: password, requirements: "--extra-index-url https://ann:${T}@p/simple/\na"},
		"local wheels":         {file: "w/a-1.whl", env: "PIP_FIND_LINKS=w", says: "not from w"},
		"only local wheels":    {env: "PIP_FIND_LINKS=/w PIP_NO_INDEX=1", want: "--find-links /w\n--no-index"},
		"pip names only PyPI":  {env: "UV_INDEX_URL=https://m PIP_INDEX_URL=https://pypi.org/simple", want: "--index-url https://m"},
		"pip would outrank uv": {env: "UV_INDEX_URL=https://p PIP_EXTRA_INDEX_URL=https://m", says: "different package indexes"},
		"trusted host":         {file: pipConf, text: mirror + "\ntrusted-host = m other", want: "--index-url https://m\n--trusted-host m"},
		"password in netrc":    {file: ".netrc", text: "machine p password swordfish", env: "PIP_EXTRA_INDEX_URL=https://p", says: "which workers lack"},
		"index that may hide":  {requirements: "--extra-index-url https://ann:${T}@p\na", says: "`NAME --index-url URL`"},
		"list of sources": {
			file: projectFile,
			text: "[tool.uv]\nindex = [{name = 'n', url = 'https://p', explicit = true}]\nsources.a = [{index = 'n', marker = 'os_name == \"posix\"'}]",
			want: `a ; os_name == "posix" --index-url n=https://p`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			home, requirements := t.TempDir(), cmp.Or(tc.requirements, "a")
			t.Chdir(home)
			const hideSystem = "[global]\nindex-url =\nextra-index-url =\nfind-links ="
			for path, text := range map[string]string{"r": requirements, cmp.Or(tc.file, "unused"): tc.text, ".pip/pip.conf": hideSystem} {
				_ = os.MkdirAll(filepath.Dir(path), 0o700)
				if err := os.WriteFile(path, []byte(save(text)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			said := ""
			r := Reader{Env: append(strings.Fields(tc.env), "HOME="+home), Warn: func(f string, args ...any) { said += fmt.Sprintf(f, args...) }}
			env, err := r.Read(t.Context(), "r")
			want := strings.TrimSpace(requirements + "\n" + tc.want)
			if err != nil && tc.says != "" {
				said, want = err.Error(), tc.want
			}
			if env.Requirements != want || !strings.Contains(said, tc.says) || strings.Contains(said, "swordfish") {
				t.Errorf("got %q and the message %q (%v), want %q and %q", env.Requirements, said, err, want, tc.says)
			}
		})
	}
}

func TestReader_FindsTheSettingsThatUVWould(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{
		"work/pyproject.toml":        "[tool.uv]\nworkspace.members = ['*']\nindex-url = 'https://p'",
		"work/member/pyproject.toml": "[tool.uv]\npackage = false",
		"work/member/r":              "a",
		"outside/r":                  "a",
	} {
		_ = os.MkdirAll(filepath.Join(root, filepath.Dir(path)), 0o700)
		if err := os.WriteFile(filepath.Join(root, path), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(root + "/work/member")
	for _, file := range []string{"r", root + "/outside/r"} {
		r := Reader{Env: []string{"HOME=" + root, "PIP_CONFIG_FILE=" + os.DevNull}, Warn: t.Logf}
		if env, err := r.Read(t.Context(), file); env.Requirements != "a\n--index-url https://p" {
			t.Errorf("%s: got %q, %v; want the workspace's index", file, env.Requirements, err)
		}
	}
}
