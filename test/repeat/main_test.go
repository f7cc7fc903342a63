package main

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// inModule changes to an empty module.
func inModule(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	write(t, "go.mod", "module m\n")
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if strings.HasSuffix(path, ".go") {
		text = "package m\nimport \"testing\"\n" + text
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func git(t *testing.T, args ...string) {
	t.Helper()
	if _, err := output(t.Context(), append([]string{"git", "-c", "user.name=t", "-c", "user.email=t@t"}, args...)...); err != nil {
		t.Fatal(err)
	}
}

func TestRepeat_CountsFailures(t *testing.T) {
	inModule(t)
	write(t, "a_test.go", `import "os"
func TestGood(t *testing.T) {}
func TestLong(t *testing.T) { t.Skip() }
func TestCrash(t *testing.T) { os.Exit(3) }
func TestFlaky(t *testing.T) {
	runs, _ := os.ReadFile("runs")
	os.WriteFile("runs", append(runs, 0), 0600)
	if len(runs)%3 == 2 { t.Error("third run") }
}`)
	var out strings.Builder
	o := options{packages: []string{"."}, count: 6, jobs: 2, dir: "out"}
	if err := repeat(t.Context(), o, &out); !errors.Is(err, errFailed) {
		t.Fatalf("got %v, want %v", err, errFailed)
	}
	want := "3 tests ran 6 times, 0 ran out of time, 1 skipped; all counts: out/runs.txt\n" +
		"FAIL ..TestCrash: 6 of 6 runs\nFAIL ..TestFlaky: 2 of 6 runs\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%swant at the end:\n%s", &out, want)
	}
	if text, err := os.ReadFile("out/..TestFlaky.2.log"); !strings.Contains(string(text), "third run") {
		t.Errorf("kept output: got %q, %v", text, err)
	}

	out.Reset()
	o.budget, o.only = time.Nanosecond, "Flaky"
	if err := repeat(t.Context(), o, &out); err != nil || !strings.Contains(out.String(), "fewer than 6 runs in .: TestFlaky (0)") {
		t.Errorf("out of time: got %v and:\n%s", err, &out)
	}
}

func TestKeepRecent_PrefersNewChangedFunctions(t *testing.T) {
	inModule(t)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	functions := func(names ...string) (text string) {
		for _, name := range names {
			text += "func Test" + name + "(t *testing.T) {}\n"
		}
		return text
	}
	commit := func() {
		git(t, "add", ".")
		git(t, "commit", "-m", "change")
	}
	git(t, "init")
	write(t, "a_test.go", functions("Old"))
	write(t, "b_test.go", functions("Neighbor"))
	write(t, "c_test.go", functions("Renamed"))
	commit()
	write(t, "b_test.go", functions("Neighbor", "Second"))
	commit()
	write(t, "b_test.go", functions("Neighbor", "Second", "Head"))
	commit()
	write(t, "c_test.go", functions("Modified"))
	write(t, "d_test.go", functions("Untracked"))

	tests, err := findTests(t.Context(), []string{"."}, regexp.MustCompile(""))
	if err == nil {
		tests, err = keepRecent(t.Context(), tests, 2)
	}
	if err != nil {
		t.Fatal(err)
	}
	r := &runner{options: options{count: 1}, tests: tests}
	var got []string
	for test, _ := r.next(); test != nil; test, _ = r.next() {
		got = append(got, test.name)
	}
	if diff := cmp.Diff([]string{"TestModified", "TestUntracked", "TestHead", "TestSecond", "TestNeighbor"}, got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}

func TestNext_FitsBatchIntoBudget(t *testing.T) {
	slow := &test{name: "slow", weight: 1, runs: 1, spent: 2 * time.Hour}
	cheap := &test{name: "cheap", weight: 1, runs: 2, spent: 2 * time.Second}
	r := &runner{options: options{count: 29}, tests: []*test{slow, cheap}, deadline: time.Now().Add(time.Hour)}
	if got, n := r.next(); got != cheap || n != 5 {
		t.Errorf("got %d runs of %v, want 5 of the cheap test", n, got)
	}
	if got, _ := r.next(); got != nil {
		t.Errorf("got %v, which cannot finish in time", got)
	}
	r.budget, slow.fresh = time.Hour, true
	if got, _ := r.next(); got != slow {
		t.Errorf("got %v, want the slow test now that it has just changed", got)
	}
}
