package project

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestServeScans_ReportsWhatAQueryCouldSee(t *testing.T) {
	// Each file starts with an old time, so that an edit differs even within one tick of the file system's clock.
	const age = "\nfind . -type f -exec touch -t 200001010000 {} +"
	for name, tc := range map[string]struct{ script, include, whilePacking, later, want string }{
		"nothing":                                {script: "new a.py d/b .env stdout/a; echo i >.gitignore; new i/a i/.b; ln -s missing broken"},
		"an edit of the same size while packing": {script: "echo 1 >a.py", whilePacking: "echo 2 >a.py", want: "a.py"},
		"a new file while packing":               {script: "new a.py", whilePacking: "new b.py" + age, want: "b.py"},
		"a directory in place of a file":         {script: "new a", later: "rm a; new a/b", want: "a a/ a/b"},
		"a hidden file that was sent":            {script: "new .settings", later: "echo 1 >.settings", want: ".settings"},
		"an ignored file": {
			script: "echo data >.gitignore; new data/a data/b", later: "echo 1 >data/a; rm data/b; new data/c",
			want: "data/a data/b data/c",
		},
		"the target of a link":  {script: "new d/a; ln -s d link", later: "echo 1 >d/a", want: "d/a link/a"},
		"new state of tools":    {script: "new a.py", later: "new env/pyvenv.cfg __pycache__/a .hidden a.swp a.ipynb"},
		"an included directory": {script: "new spark-warehouse/a", include: "spark-warehouse", later: "new spark-warehouse/b", want: "spark-warehouse/b"},
		"a file included from an environment": {
			script: "new env/pyvenv.cfg env/a.py env/lib/b.py", include: "env/a.py", later: "echo 1 | tee env/a.py env/lib/b.py",
			want: "env/a.py",
		},
		"a pipe and a broken link": {script: "new a.py", later: "mkfifo pipe; ln -s missing broken", want: "broken pipe"},
		"a line break":             {script: "new 'a\nb'", later: "echo 1 >'a\nb'; new 'c\nd'", want: "a\nb c?d"},
		"a directory with one":     {script: "new a.py", later: "new 'c\nd/e'", want: "c?d/ c?d/e"},
	} {
		t.Run(name, func(t *testing.T) {
			newProject(t, tc.script+age)
			archive, zipFile := list(t, ".", strings.Fields(tc.include)...), filepath.Join(t.TempDir(), "project.zip")
			shell(t, tc.whilePacking)
			if err := archive.Write(zipFile); err != nil {
				t.Fatal(err)
			}
			if err := archive.WriteVersion(zipFile, zipFile+".json"); err != nil {
				t.Fatal(err)
			}
			shell(t, tc.later)

			response := scanOnce(t, zipFile+".json", "{}")
			var changed changes
			if err := json.Unmarshal([]byte(response), &changed); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(slices.Sorted(maps.Keys(changed)), " "); got != tc.want {
				t.Errorf("got changes of %q, want %q", got, tc.want)
			}
			if got := scanOnce(t, zipFile+".json", response); got != "{}\n" {
				t.Errorf("got %q after accepting all changes, want none", got)
			}
		})
	}
}

func scanOnce(t *testing.T, versionFile, request string) string {
	t.Helper()
	input, err := os.ReadFile(versionFile)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := ServeScans(t.Context(), strings.NewReader(string(input)+request), &out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}
