package diagnose

import "testing"

func TestDriver_QuotesTheErrorOfSparkSQL(t *testing.T) {
	const (
		started  = "Spark master: spark://a:7077, Application Id: app-1\n"
		done     = "Time taken: 0.1 seconds, Fetched 1 row(s)\n"
		plan     = "'Project [*]\n+- 'UnresolvedRelation [t], [], false\n\n"
		stopped  = "26/01/02 03:04:07 WARN Dispatcher: dropped\njava.lang.IllegalStateException: stopped\n\tat a\n"
		frames   = "\tat a\n" + sqlFrame + "SparkSQLCLIDriver.scala:1)\n\tat b\n"
		warning  = "26/01/02 03:04:05 ERROR RetryingHMSHandler: AlreadyExistsException(message:x)\n" + frames
		missing  = "[TABLE_OR_VIEW_NOT_FOUND] The table or view `t` cannot be found."
		syntax   = "[PARSE_SYNTAX_ERROR] Syntax error at or near 'SELEC'.(line 1, pos 0)"
		lost     = "Lost task 0.0 in stage 3.0 (TID 3) (b executor 4): java.lang.RuntimeException: boom\n\tat c\n\n"
		aborted  = "Job aborted due to stage failure: Task 0 in stage 3.0 failed 1 times, most recent failure: " + lost + "Driver stacktrace:\n"
		failedIn = "26/01/02 03:04:05 ERROR SparkSQLDriver: Failed in [\nSELECT 1\nFROM t]\n"
		refused  = "java.lang.RuntimeException: no catalog\n" + frames + "Caused by: java.net.ConnectException: refused\nby b\n\t... 3 more\n"
	)
	for name, tc := range map[string]struct{ stderr, want string }{
		"missing table": {
			started + done + missing + " Verify it.\nTo tolerate the error;\n" + plan + stopped,
			"a table or view does not exist; check its name and catalog: " + missing + " Verify it.",
		},
		"syntax":       {started + warning + "\n" + syntax + "\n\n== SQL ==\nSELEC 2\n^^^\n\n", syntax},
		"in -i":        {"\n" + syntax + "\n\n== SQL ==\nSELEC 2\n^^^\n\n", syntax},
		"no condition": {started + "a note\n" + done + warning + "Cannot write to t.;\n" + plan + stopped, "Cannot write to t.;"},
		"task": {
			started + "26/01/02 03:04:05 WARN TaskSetManager: " + lost + "26/01/02 03:04:05 ERROR TaskSetManager: aborting job\n" +
				aborted + "org.apache.spark.SparkException: " + aborted + frames + stopped,
			"a task failed in executor 4 on b: java.lang.RuntimeException: boom",
		},
		"in the driver": {started + failedIn + refused + "no catalog\n" + refused + stopped, "java.net.ConnectException: refused"},
	} {
		if got := ofJVM(t, Driver, Logs{Stdout: "0 failed\n", Stderr: tc.stderr}).String(); got != tc.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, tc.want)
		}
	}
}
