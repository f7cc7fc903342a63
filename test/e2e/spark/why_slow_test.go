//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// slowNote matches the start of a note of any cause.
var slowNote = regexp.MustCompile(`(?m)^\w+ stage \d+ .*lost about`)

// runToItsEnd runs a cluster-mode job that may take minutes, and returns its view and its output.
func runToItsEnd(t *testing.T, c *e2e.Cluster, args ...string) (job api.JobView, stdout string) {
	t.Helper()
	id := strings.TrimSpace(c.Run(t, slices.Concat([]string{
		"spark", "submit", "--detach", "--driver-java-options", e2e.QuickJVM, "-c", "spark.ui.enabled=false",
	}, args)...).WantCode(t, 0).Stdout)
	e2e.Eventually(t, 10*time.Minute, id+" ends", func() string {
		if job = c.Driver(t, id); job.Terminal {
			return ""
		}
		c.Run(t, "wait", "--timeout", "5s", id) // frequent polls would take CPU time from the job
		return string(job.State)
	})
	stdout = c.Run(t, "logs", id).WantCode(t, 0).Stdout
	if job.State != model.JobFinished {
		t.Fatalf("%s is %s: %s\n%s", id, job.State, job.Reason, e2e.Clip(stdout))
	}
	return job, stdout
}

// numberIn returns the number that the group of pattern matches in text.
func numberIn(t *testing.T, text, pattern string) float64 {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no match for %s in:\n%s", pattern, text)
	}
	n, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestSparkFailures_WhyNamesTheCauseOfASlowRun(t *testing.T) {
	program := e2e.SparkTestdata(t, "slow_jobs.py")
	source, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := strings.Cut(string(source), "# the line of the note")
	line := strings.Count(before, "\n") + 1
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		for _, tc := range []struct{ cause, code, cores, curedMemory string }{
			{"skew", "SKEW", "4", "1g"},
			{"unsplit", "UNSPLITTABLE_INPUT", "4", "1g"},
			{"small_files", "SMALL_FILES", "1", "1g"},
			{"spill", "SPILL", "1", "1g"},
			{"garbage", "GARBAGE_COLLECTION", "1", "3g"},
		} {
			t.Run(tc.cause, func(t *testing.T) {
				c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
				dir := s.TempDir(t)
				// -Xms keeps the heap from borrowing idle memory, which would cure the last cause by itself.
				run := func(variant, memory string) (why string, seconds float64) {
					job, stdout := runToItsEnd(t, c, "--total-executor-cores", tc.cores, "--executor-cores", tc.cores,
						"--executor-memory", memory, "-c", "spark.executor.extraJavaOptions="+e2e.QuickJVM+" -Xms1g",
						"-c", "spark.memory.fraction=0.99", program, dir, tc.cause, variant)
					why = whyText(t, c, string(job.ID))
					t.Logf("%s: %s%s", variant, stdout, why)
					return why, numberIn(t, stdout, `work took (\S+) s`)
				}
				why, slow := run("slow", "1g")
				want := fmt.Sprintf(`(?m)^%s stage \d+ \(slow_jobs.py:%d\) lost about`, tc.code, line)
				otherCause := len(slowNote.FindAllString(why, -1)) != strings.Count(why, tc.code+" ")
				if !regexp.MustCompile(want).MatchString(why) || otherCause || strings.Contains(why, "IDLE_CORES") {
					t.Errorf("want a note that matches %s, no other cause, and no advice about idle cores", want)
				}
				why, cured := run("cured", tc.curedMemory)
				if slowNote.MatchString(why) || cured >= slow {
					t.Errorf("with the remedy, the work took %.1f s instead of %.1f s; want less, and no note", cured, slow)
				}
			})
		}
	})
}

func TestSparkFailures_WhyHasNoNoteForTPCH(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		args := []string{
			"--total-executor-cores", "2", e2e.SparkTestdata(t, "summary_cpu.py"), e2e.SparkTestdata(t, "tpch.py"),
			e2e.RunInstaller(t, "tools/install-tpch.sh", "0.1"),
		}
		for query := range 22 {
			args = append(args, strconv.Itoa(query+1))
		}
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		job, stdout := runToItsEnd(t, c, args...)
		c.AwaitIdle(t)
		why, totalMs := whyText(t, c, string(job.ID)), c.Driver(t, string(job.ID)).Footprint.CPUMs
		t.Logf("%sthe job took %d ms of CPU time\n%s", stdout, totalMs, why)
		if slowNote.MatchString(why) {
			t.Error("a healthy job has a note")
		}
		if ms := numberIn(t, stdout, `summary took (\d+) ms`); ms >= float64(totalMs)/100 {
			t.Errorf("the summary took %.0f of %d ms of CPU time, want under 1 %%", ms, totalMs)
		}
	})
}
