package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A step fails if there is a file named .cache/broken-STEP, which is not part of the tree.
const stepsMakefile = `
one two:
	@echo $@ >>.cache/ran; [ ! -e .cache/broken-$@ ]
stop:
	@kill $$(cut -d' ' -f4 /proc/$$PPID/stat)
edit:
	@echo >>source
revert:
	@echo >>source; git checkout -q source
`

const stepsPrelude = `
run() { tools/run-steps.sh "$@"; }
status() { tools/stamps.sh report a/one b/two; }
mkdir -p .cache; : >.cache/ran
`

// stepsRun is a script, the steps that it must run, and a pattern for its output.
type stepsRun struct {
	script, ran, output string
	fails               bool
}

// checkRuns runs scripts one after another in a new repository that has the real scripts.
func checkRuns(t *testing.T, runs []stepsRun) {
	t.Helper()
	dir := t.TempDir()
	tools, _ := filepath.Abs(filepath.Join(root, "tools")) // cp fails without it
	shell := func(script string) (string, error) {
		cmd := exec.Command("bash", "-ec", script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "GO=true", "TOOLS=" + tools, "TEXT=" + stepsMakefile}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := shell(`mkdir tools; cp "$TOOLS"/{run-steps,stamps}.sh tools; echo "$TEXT" >Makefile; echo /.cache >.gitignore
		touch -d 2020-01-01 source; git init -q; git add .; git -c user.name=a -c user.email=a@example.org commit -qm a`); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, run := range runs {
		out, err := shell(stepsPrelude + run.script)
		if (err != nil) != run.fails || !regexp.MustCompile(run.output).MatchString(out) {
			t.Fatalf("%+v: got %v and\n%s", run, err, out)
		}
		ran, _ := os.ReadFile(filepath.Join(dir, ".cache/ran"))
		if strings.Join(strings.Fields(string(ran)), " ") != run.ran {
			t.Fatalf("%+v: ran %q", run, ran)
		}
	}
}

func TestRunSteps_ContinuesAndRerunsWhatHasNotPassed(t *testing.T) {
	checkRuns(t, []stepsRun{
		{"run ci one stop two", "one", ``, true},
		{"touch .cache/broken-two; run --failed ci one two", "two", `one \(passed earlier\)\nFAIL .* two\n(?s).*make ci STEPS='two'`, true},
		{"rm .cache/broken-two; run --failed ci one two; status", "two", `two +passed .*earlier failures: 1.*\n.*passed 2 of 2`, false},
		{"touch .cache/broken-one; run ci one two", "one two", `FAIL .* one\nok .* two\n`, true},
		{"status", "", `one +FAILED.*\n.*two +passed`, true},
	})
}

func TestStamps_BelongToOneTree(t *testing.T) {
	const notRun = `with changed or untracked files\na +one +not run`
	checkRuns(t, []stepsRun{
		{`run ci one two; status | grep "tree $(git rev-parse HEAD^{tree}), which is that of commit"`, "one two", ``, false},
		{"echo >>source; run --failed ci one", "one", ``, false},
		{"git update-index --assume-unchanged source; echo >>source; status", "", notRun, true},
		{"git update-index --no-assume-unchanged source; git checkout -q source; status", "", `passed 2 of 2`, false},
		{"echo new >.git/info/exclude; touch new; status", "", notRun, true},
		{"rm new source; status", "", notRun, true},
		{"git checkout -q source; chmod +x source; status", "", notRun, true},
		// What has passed before a commit has passed as that commit.
		{"run ci one two; git -c user.name=a -c user.email=a@example.org commit -qam b; status", "one two", `that of commit`, false},
	})
}

func TestStamps_AreWithheldUnlessTheWholeStepRanOnOneTree(t *testing.T) {
	const none = "; [ ! -e .cache/stamps ]"
	checkRuns(t, []stepsRun{
		{"run --parameters=RUN ci one" + none, "one", `no step got a stamp.*: RUN`, false},
		{"run ci revert" + none, "", `revert \(no stamp, because files changed meanwhile, such as source\)`, false},
		{"run ci edit" + none, "", `edit \(no stamp`, false},
		{"run --one-tree check-all one edit two", "one two", `no single tree has passed`, true},
		{"status", "", `one +not run\n.*two +passed`, true},
		{"rm -rf .git .cache/stamps; run --failed ci two" + none, "two", `Git cannot hash`, false},
	})
}

func TestStamps_MergeByCopying(t *testing.T) {
	const clone = "git clone -q . .cache/clone; (cd .cache/clone; mkdir .cache; STAMP_DIR=../other run ci two); "
	checkRuns(t, []stepsRun{
		{"run ci one; " + clone + "cp -r .cache/other/. .cache/stamps; status", "one", `passed 2 of 2`, false},
		{"touch .cache/broken-two; run ci two || cp -r .cache/other/. .cache/stamps; status", "two", `two +FAILED`, true},
	})
}
