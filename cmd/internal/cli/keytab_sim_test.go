//go:build linux

package cli

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestSimKeytab_BecomesASecretOfItsOwn(t *testing.T) {
	t.Chdir(t.TempDir())
	const header = "\x05\x02\x00\x00"
	for name, text := range map[string]string{"a.kt": header + "a", "copy": header + "a", "b.kt": header + "b", "job.py": "print(1)"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const submit = "spark submit --detach --principal etl "
	runTeam(t, 1, func(t *testing.T, x team) {
		x.startSecretsWorker()
		ann := x.invite("add ann")
		secretOf := func(flags string, texts ...string) string {
			t.Helper()
			id := regexp.MustCompile(`driver-[\d-]+`).FindString(ann.match(submit+flags+" job.py", 0, texts...))
			j, _ := x.c.View().Job(model.JobID(id))
			if j.Spec.SparkProperties[sparkconf.Keytab] != "" || j.Spec.Require[sparkconf.KeytabCapability] == "" {
				t.Errorf("%s: got %+v, want no path, and a worker that knows keytabs", flags, j.Spec)
			}
			return j.Spec.Secrets[sparkconf.Keytab]
		}
		a, b := secretOf("--keytab a.kt"), secretOf("-c spark.yarn.keytab=b.kt")
		if again := secretOf("--keytab copy --project .", "not sending a.kt, b.kt, copy"); a == "" || b == "" || a == b || again != a {
			t.Errorf("got the secrets %q, %q and %q, want one for each content", a, b, again)
		}
		ann.match("spark connect start --principal etl --keytab b.kt", 0)
		ann.match("secret list", 0, a, b)
		for flags, want := range map[string]string{
			"--keytab local:/k --secret spark.kerberos.keytab=k": "remove one of them",
			"--keytab job.py":            "is not a keytab",
			"--keytab missing":           "not on this machine",
			"--keytab a.kt --principal=": "needs --principal",
		} {
			ann.match(submit+flags+" job.py", cmdutil.ExitUsage, want)
		}
	})
	runJobs(t, func(_ *testing.T, s *simCLI) {
		s.match("spark connect start --principal etl --keytab a.kt", cmdutil.ExitUsage, "needs a cluster with TLS")
	})
}

func TestSimKeytab_IsEncryptedHoweverItIsSent(t *testing.T) {
	t.Chdir(t.TempDir())
	const keytab = "\x05\x02\x00\x00planted"
	for name, text := range map[string]string{
		"a.kt": keytab, "job.py": "print(1)", "filler": strings.Repeat("x", model.MaxSpecBytes/2), "../huge.kt": keytab + strings.Repeat("x", 70<<10),
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	runTeam(t, 1, func(t *testing.T, x team) {
		x.startSecretsWorker()
		ann := x.invite("add ann")
		for _, line := range []string{
			"submit --detach --file a.kt -- true",
			"submit --detach --file filler --file a.kt -- true",
			"submit --detach --project . --include a.kt -- true",
			"spark submit --detach --files a.kt job.py",
			"spark submit --detach --principal etl --keytab a.kt --files a.kt job.py",
			"spark submit --detach --project . --include a.kt --files a.kt job.py",
		} {
			out := ann.match(line, 0)
			j, _ := x.c.View().Job(model.JobID(regexp.MustCompile(`(driver|app)-[\d-]+`).FindString(out)))
			i := slices.IndexFunc(j.Spec.Files, func(f model.File) bool { return f.Name == "a.kt" })
			if i < 0 || !j.Spec.Files[i].IsEncrypted() || j.Spec.Files[i].Mode != 0o600 || strings.Contains(out, "unencrypted") {
				t.Errorf("%s: want a private, encrypted a.kt (at %d) and no warning:\n%s", line, i, out)
			}
		}
		archives := 0
		filepath.WalkDir(x.master.DataDir(), func(path string, _ fs.DirEntry, _ error) error {
			if archive, err := zip.OpenReader(path); err == nil {
				defer archive.Close()
				archives++
				if _, err := fs.Stat(archive, "a.kt"); err == nil {
					t.Errorf("the uploaded project %s has the keytab", path)
				}
			}
			return nil
		})
		if archives == 0 {
			t.Error("found no uploaded project")
		}
		ann.match("submit --detach --file ../huge.kt -- true", 0, "huge.kt is stored unencrypted")
	})
}
