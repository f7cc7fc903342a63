package diagnose

import "testing"

func TestCrash_ReasonFollowsTheReport(t *testing.T) {
	const (
		crashed   = "the JVM crashed; to find out whether Hearth is at fault, set spark.executorEnv.HEARTH_STOCK_SPARK=true"
		header    = "#\n" + crashHeader + "\n#\n"
		inLibrary = header + "#  SIGBUS (0x7) at pc=0x1, pid=2, tid=3\n#\n# Problematic frame:\n# C  [libfoo.so+0x1a]  bar+0x4\n#\n"
		quote     = ": fatal error: SIGBUS in C [libfoo.so+0x1a] bar+0x4"
		internal  = header + "#  Internal Error (debug.cpp:362), pid=2, tid=3\n#  fatal error: x\n"
		traceback = "Traceback (most recent call last):\n  File \"job.py\", line 1\n    run()\nValueError: x\n"
		lost      = "Exception in thread \"main\" org.apache.spark.SparkException: Lost task 0.3 in stage 0.0 (TID 3) (b executor 4): " +
			"ExecutorLostFailure (executor 4 exited) Reason: Command exited with code 134: terminated by signal 6 (SIGABRT): "
	)
	for name, tc := range map[string]struct {
		logs Logs
		code int
		want string
	}{
		"in a library":         {Logs{Stdout: inLibrary}, 134, crashed + quote},
		"without core dumps":   {Logs{Stdout: inLibrary}, 1, crashed + quote},
		"after a caught error": {Logs{Stdout: traceback + inLibrary}, 134, crashed + quote},
		"a failed check":       {Logs{Stdout: internal}, 134, crashed + ": fatal error: Internal Error (debug.cpp:362)"},
		"no report":            {Logs{Stdout: traceback}, 139, crashed},
		"a child's crash":      {Logs{Stdout: inLibrary + traceback}, 1, "the last error that the program caught: ValueError: x"},
		"an executor's crash":  {Logs{Stderr: lost + crashed + quote}, 1, "a task failed in executor 4 on b: " + crashed + quote},
		"CrashOnOutOfMemoryError": {
			Logs{Stdout: "Aborting due to java.lang.OutOfMemoryError: Java heap space\n" + internal},
			134,
			"out of heap memory; raise spark.driver.memory, or collect less: OutOfMemoryError: Java heap space",
		},
	} {
		if got := ofJVM(t, DriverWithoutException, tc.logs).WithExitCode(tc.code, true).String(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
