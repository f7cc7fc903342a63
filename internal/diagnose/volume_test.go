package diagnose

import (
	"strings"
	"testing"
)

const (
	finishedTask = "26/01/02 03:04:05 INFO TaskSetManager: Finished task 1.0 in stage 7.0 (TID 209) in 30 ms on a (executor 0) (2/4)\n"
	sparkStops   = "26/01/02 03:04:09 INFO SparkContext: Invoking stop() from shutdown hook\n" +
		"26/01/02 03:04:09 INFO SparkContext: SparkContext is stopping with exitCode 0.\n" +
		"26/01/02 03:04:09 INFO StandaloneSchedulerBackend: Shutting down all executors\n" +
		"26/01/02 03:04:09 INFO SparkContext: Successfully stopped SparkContext\n" +
		"26/01/02 03:04:09 INFO ShutdownHookManager: Deleting directory /tmp/spark-1\n"
)

// muchOutput is more routine logging than any rule reads.
var muchOutput = strings.Repeat(finishedTask, recentBytes/len(finishedTask)+2)

// ofJVM returns diagnose(l), and checks that routine logging before the error, and Spark's shutdown after it, do not
// change the result.
func ofJVM(t *testing.T, diagnose func(Logs) Finding, l Logs) Finding {
	t.Helper()
	stopped := l
	if stopped.Stderr != "" && !strings.HasSuffix(stopped.Stderr, "\n") {
		stopped.Stderr += "\n"
	}
	stopped.Stderr += sparkStops
	return afterMuchOutput(t, diagnose, l, stopped)
}

// ofProgram is like ofJVM for Program.
func ofProgram(t *testing.T, l Logs) Finding {
	t.Helper()
	return afterMuchOutput(t, Program, l, l)
}

func afterMuchOutput(t *testing.T, diagnose func(Logs) Finding, quiet, loud Logs) Finding {
	t.Helper()
	want := diagnose(quiet)
	loud.Stdout, loud.Stderr = muchOutput+loud.Stdout, muchOutput+loud.Stderr
	if got := diagnose(loud); got != want {
		t.Errorf("after much output: got %q, want %q", got, want)
	}
	return want
}

func TestDriver_QuotesNoPartOfARoutineLine(t *testing.T) {
	const want = "check failed: 1 bad row"
	for shift := 0; shift < len(finishedTask); shift += 7 {
		stderr := muchOutput + sparkStops + strings.Repeat("\n", shift)
		if got := DriverWithoutException(Logs{Stdout: "no orders\n", Stderr: stderr}).String(); got != "no orders" {
			t.Errorf("shifted by %d: got %q, want the program's line", shift, got)
		}
	}
	const retried = "26/01/02 03:04:05 WARN TaskSetManager: Lost task 0.0 in stage 0.0 (TID 0) (a executor 1): Traceback\nOSError: flaky\n"
	l := Logs{Stdout: want + "\nclosing\n", Stderr: retried, ExitMessage: want}
	if got := ofJVM(t, DriverWithoutException, l).String(); got != want {
		t.Errorf("after a task that was retried: got %q, want %q", got, want)
	}
}
