//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestRun_GNUParallelSyntax(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 4})
	dir := t.TempDir()
	inputs := filepath.Join(dir, "inputs")
	if err := os.WriteFile(inputs, []byte("one\ntwo\nthree\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	carried := filepath.Join(dir, "carried.txt")
	if err := os.WriteFile(carried, []byte("carried\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name  string
		args  []string
		stdin string
		out   string
		code  int
	}{
		{"command-line inputs", []string{"-k", "echo {}", ":::", "a", "b", "c"}, "", "a\nb\nc\n", 0},
		{"a command without braces gets the input appended", []string{"-k", "echo", ":::", "x y", "z'q"}, "", "x y\nz'q\n", 0},
		{"two sources are combined", []string{"-k", "echo {1}{2}", ":::", "a", "b", ":::", "1", "2"}, "", "a1\na2\nb1\nb2\n", 0},
		{"an argument file", []string{"-k", "echo {#}:{}", "::::", inputs}, "", "1:one\n2:two\n3:three\n", 0},
		{"standard input", []string{"-k", "echo {}"}, "p\nq\n", "p\nq\n", 0},
		{"parts of paths", []string{"-k", "echo {.} {/} {//}", ":::", "/d/e.txt"}, "", "/d/e e.txt /d\n", 0},
		{"the code is the number of failed tasks", []string{"-k", "exit {}", ":::", "0", "1", "2", "3"}, "", "", 3},
		{"halt returns the task's exit code", []string{"--halt", "now,fail=1", "exit {}", ":::", "7"}, "", "", 7},
		{"a retried task may succeed", []string{
			"--retries", "2",
			"n=$(ls " + dir + " | grep -c try); touch " + dir + "/try$n; [ $n -ge 2 ] && echo {}", ":::", "won",
		}, "", "won\n", 0},
		{"a task that takes too long fails", []string{"--task-timeout", "500ms", "sleep 60; : {}", ":::", "a"}, "", "", 1},
		{"file transfer", []string{"--file", "{}", "cat {/}", ":::", dir + "/./carried.txt"}, "", "carried\n", 0},
		{"only requested variables are passed", []string{
			"--env", "GIVEN=yes", "--env", "PASSED",
			`echo "$GIVEN$PASSED$KEPT"; : {}`, ":::", "x",
		}, "", "yes-passed\n", 0},
		{"empty input", []string{"echo {}"}, "", "", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := e2e.StartHearth(t, c.Env(c.MasterList, "PASSED=-passed", "KEPT=-kept"), tc.stdin,
				append([]string{"run"}, tc.args...)...).Wait(t).WantCode(t, tc.code)
			if r.Stdout != tc.out {
				t.Errorf("stdout is %q, want %q; stderr %q", r.Stdout, tc.out, r.Stderr)
			}
			t.Logf("%s %s", r.Took.Round(time.Millisecond), strings.TrimSpace(r.Stderr))
		})
	}
	t.Run("results are saved", func(t *testing.T) {
		results := filepath.Join(dir, "results")
		c.Run(t, "run", "--results", results, "echo out-{}; echo err-{} >&2; exit {}", ":::", "0", "4").WantCode(t, 1)
		for name, want := range map[string]string{
			"1/0/stdout": "out-0\n", "1/0/stderr": "err-0\n", "1/0/exit": "0",
			"1/4/stdout": "out-4\n", "1/4/exit": "4",
		} {
			got, err := os.ReadFile(filepath.Join(results, name))
			if err != nil || strings.TrimSpace(string(got)) != strings.TrimSpace(want) {
				t.Errorf("%s holds %q, error %v, want %q", name, got, err, want)
			}
		}
	})
}

// Output that exceeds the inline result limit is fetched separately.
func TestRun_LargeOutput(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	const size = 5 << 20
	r := c.Run(t, "run", "-k", "yes {} | head -c "+strconv.Itoa(size), ":::", "abcdefg", "hijklmn").WantCode(t, 0)
	want := strings.Repeat("abcdefg\n", size/8) + strings.Repeat("hijklmn\n", size/8)
	if r.Stdout != want {
		t.Errorf("output differs: got %d bytes, want %d", len(r.Stdout), len(want))
	}
	t.Logf("%d bytes in %s", len(r.Stdout), r.Took.Round(time.Millisecond))
}

func TestRun_InterruptTerminatesApp(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	cmd := c.Start(t, "run", "--name", "interrupted", "sleep 600", ":::", "1", "2", "3", "4", "5", "6")
	var app model.JobID
	e2e.Eventually(t, e2e.SettleWithin, "four tasks run", func() string {
		n := 0
		for _, p := range e2e.ScanProcs(c.Markers) {
			if strings.HasPrefix(p.Cmdline, "sleep") {
				n++
				app = model.JobID(p.App)
			}
		}
		if n < 4 {
			return fmt.Sprintf("%d run", n)
		}
		return ""
	})
	if err := cmd.Cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	interrupted := time.Now()
	r := cmd.Wait(t)
	t.Logf("it ended %s after the interrupt with code %d: %s", time.Since(interrupted).Round(time.Millisecond), r.Code, r.Stderr)
	if r.Code != 130 {
		t.Errorf("exit code %d, want 130", r.Code)
	}
	if v := c.Describe(t, app); !v.Terminal {
		t.Errorf("the application is %s", v.State)
	}
	c.AwaitIdle(t)
}

func TestRun_ExactlyOneResultPerTaskUnderFaults(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 4})
	const tasks = 500
	results := filepath.Join(t.TempDir(), "results")
	cmd := e2e.StartHearth(t, c.Env(c.MasterList), e2e.Numbers(tasks), "run", "--results", results, "sleep 0.1; echo {}")
	done := func() int {
		dirs, _ := filepath.Glob(filepath.Join(results, "1", "*", "exit")) // the pattern is valid
		return len(dirs)
	}
	await := func(n int) {
		e2e.Eventually(t, e2e.CommandTimeout, fmt.Sprintf("%d results", n), func() string {
			if have := done(); have < n {
				return fmt.Sprintf("%d", have)
			}
			return ""
		})
	}
	await(tasks / 5)
	c.Workers[0].Proc.Kill9(t)
	await(tasks * 2 / 5)
	c.Leader(t).Proc.Kill9(t)
	r := cmd.Wait(t).WantCode(t, 0)
	lines := strings.Fields(r.Stdout)
	slices.SortFunc(lines, func(a, b string) int { return len(a)*tasks - len(b)*tasks + strings.Compare(a, b) })
	if got, want := strings.Join(lines, "\n")+"\n", e2e.Numbers(tasks); got != want {
		t.Errorf("%d results, want each of %d once", len(lines), tasks)
	}
	t.Logf("%d tasks in %s: %s", tasks, r.Took.Round(time.Millisecond), r.Stderr)
}
