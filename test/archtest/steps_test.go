package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A step fails if there is a file named broken-STEP. The step named stop interrupts the run.
const stepsMakefile = `
one two three:
	@echo $@ >>ran; [ ! -e broken-$@ ]
stop:
	@kill $$(cut -d' ' -f4 /proc/$$PPID/stat)
`

func TestRunSteps_ContinuesAndRerunsWhatHasNotPassed(t *testing.T) {
	dir := t.TempDir()
	shell := func(script string) (string, error) {
		cmd := exec.Command("bash", "-c", script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if err := os.CopyFS(filepath.Join(dir, "tools"), os.DirFS(filepath.Join(root, "tools"))); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "Makefile"), []byte(stepsMakefile), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, run := range []struct {
		before, args string
		ran, summary string
		fails        bool
	}{
		{"touch broken-two", "ci one two three", "one two three", `ok .* one\nFAIL .* two\nok .* three\n`, true},
		{"true", "--failed ci one two three", "two", `make ci FAILED=1`, true},
		{"rm broken-two", "--failed ci one two three", "two", `ok .* one \(passed on .*\nok .* two\n`, false},
		{"true", "--failed nightly one", "one", `ok .* one\n`, false},
		{"true", "ci one stop two three", "one", ``, true},
		{"true", "--failed ci one two three", "two three", `ok .* three\n`, false},
	} {
		out, err := shell(run.before + "; : >ran; bash tools/run-steps.sh " + run.args)
		if (err != nil) != run.fails || !regexp.MustCompile(run.summary).MatchString(out) {
			t.Fatalf("%+v: got %v and\n%s", run, err, out)
		}
		ran, _ := shell("xargs <ran") // an error shows in the output
		if strings.TrimSpace(ran) != run.ran {
			t.Fatalf("%+v: ran %q", run, ran)
		}
	}
}
