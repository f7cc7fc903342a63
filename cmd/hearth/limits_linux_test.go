package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
)

// writeInputsPastLimits fills the current directory.
func writeInputsPastLimits(t *testing.T) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, text string) {
		must(os.MkdirAll(filepath.Dir(name), 0o700))
		must(os.WriteFile(name, []byte(text), 0o600))
	}
	write("job.py", "print(1)\n")
	for _, name := range []string{"huge", "huge.py", "huge.ipynb", "big/pyproject.toml", "ignore/.gitignore"} {
		write(name, "")
		must(os.Truncate(name, 9<<30)) // sparse
	}
	dots := strings.Repeat("a.", 20_000) + "a = 1\n"
	write("dots/pyproject.toml", "[project]\n"+dots)
	write("script.py", "# /// script\n# "+dots+"# ///\n")
	write("tables/pyproject.toml", "[project]\na = "+strings.Repeat("{a=", 10_000)+"1"+strings.Repeat("}", 10_000))
	write("book/a.ipynb", "")
	must(os.Truncate("book/a.ipynb", 257<<20))
	write("loops.hcl", "data_dir = "+strings.Repeat("[for a in [0,1,2,3,4,5,6,7,8,9] : ", 9)+"a"+strings.Repeat("]", 9))
	write("digits.hcl", "data_dir = 1e99999999")
	write("signs.hcl", "data_dir = "+strings.Repeat("-", 60_000))
	for i := range 22 {
		write(fmt.Sprintf("includes/%d.txt", i), strings.Repeat(fmt.Sprintf("-r %d.txt\n", i+1), 10))
		write(fmt.Sprintf("links/%d/a.py", i), "")
		must(os.Symlink(fmt.Sprint("../", i+1), fmt.Sprintf("links/%d/x", i)))
		must(os.Symlink(fmt.Sprint("../", i+1), fmt.Sprintf("links/%d/y", i)))
	}
	write("includes/22.txt", "numpy\n")
}

func TestCLI_RefusesInputPastALimitQuickly(t *testing.T) {
	testtier.Real(t)
	t.Chdir(t.TempDir())
	writeInputsPastLimits(t)
	const submit, tooDeep = "spark submit ", "at most 32 levels"
	for command, want := range map[string]string{
		submit + "--properties-file huge job.py":                "huge: must be at most 1 MiB",
		submit + "--properties-file /dev/zero job.py":           "at most 1 MiB",
		"spark connect start --properties-file huge":            "at most 1 MiB",
		"settings set --properties-file /dev/zero":              "at most 1 MiB",
		submit + "--requirements huge job.py":                   "huge: must be at most 1 MiB",
		submit + "--requirements /dev/zero job.py":              "at most 1 MiB",
		submit + "--requirements includes/0.txt job.py":         "at most 256 files",
		submit + "--project dots job.py":                        tooDeep,
		submit + "--project tables job.py":                      tooDeep,
		submit + "script.py":                                    tooDeep,
		submit + "--project big --include big job.py":           "at most 256 KiB",
		submit + "--project links job.py":                       "more than 200 paths",
		submit + "--project ignore job.py":                      ".gitignore: must be at most 1 MiB",
		submit + "--project book --include book/a.ipynb job.py": "a.ipynb: must be at most 256 MiB",
		submit + "huge.py":                                      "at most 16 MiB",
		submit + "huge.ipynb":                                   "at most 256 MiB",
		"master --config loops.hcl":                             "loops",
		"master --config digits.hcl":                            "below 2^64",
		"master --config signs.hcl":                             "deeper than 32",
		"master --config huge":                                  "65536",
		"login huge":                                            "at most 4 MiB",
		"operator snapshot inspect /dev/zero":                   "magic",
		"operator simulate /dev/zero":                           "at most 64 MiB",
		"operator simulate --workers 1x1 huge":                  "the limit is",
		"operator simulate --workers 1x1 /dev/zero":             "NUL byte",
		"run --joblog huge --resume echo ::: a":                 "more than 16 MiB",
		"run --dry-run echo :::: /dev/zero":                     "131072",
		"submit -- true" + strings.Repeat(" a.csv", 16_000):     "the limit is 16000",
	} {
		// The caps end a run that has no limit of its own. They are loose, because Go reserves more memory than it uses.
		script := `ulimit -d 4194304; ulimit -t 20; exec hearth "$@"`
		cmd := exec.Command("sh", append([]string{"-c", script, "sh"}, strings.Fields(command)...)...)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "HEARTH_MASTERS=" + testport.Unused(t).String()}
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("hearth %.80s: got %v and %.400q, want %q", command, err, out, want)
			continue
		}
		cpu, mib := cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10
		t.Logf("%v, %d MiB: hearth %.80s", cpu, mib, command)
		if cpu > time.Second || mib > 300 {
			testtier.Timed(t).Errorf("hearth %.80s took %v of CPU time and %d MiB, want at most 1s and 300 MiB", command, cpu, mib)
		}
	}
}
