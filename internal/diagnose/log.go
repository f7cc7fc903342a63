package diagnose

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

const (
	maxLineBytes = 1 << 10
	maxChain     = 8
	// maxMessageLines is how many lines of text may follow an error. More mean that the program went on.
	maxMessageLines = 10
	// recentBytes is how far back a line is taken for the cause without being marked as fatal.
	recentBytes = 32 << 10
)

var (
	// errorPrefix matches what the JVM and Py4J print before the name of an exception.
	errorPrefix = regexp.MustCompile(`^(Caused by: |: |Exception in thread ".*?" )`)
	errorName   = regexp.MustCompile(`^[\w.$]*(Error|Exception)(:|$)`)
	// pythonError also matches other names, and so applies only to the line after a traceback.
	pythonError = regexp.MustCompile(`^[\w.]+(: |:?$)`)
	logHeader   = regexp.MustCompile(`^\S.{0,40}\b(TRACE|DEBUG|INFO|WARN|ERROR)[ "\]]`)
	textLine    = regexp.MustCompile(`^[\w\[{#]`)
	// pluginFrame matches the stack frames in which Spark loads what its settings name: plugins, listeners, shuffle
	// managers, session extensions and catalogs.
	pluginFrame = regexp.MustCompile(`^\tat org\.apache\.spark\.(internal\.plugin\.|` +
		`sql\.connector\.catalog\.Catalogs\$\.load|` +
		`\S*(loadExtensions|applyExtensions|ShuffleManager\$\.create|initializeShuffleManager))`)
	// oneLineError matches errors of Python whose message does not continue on the next line.
	oneLineError = regexp.MustCompile(
		`^(ModuleNotFound|Memory|OS|FileNotFound|Permission|Key|Index|Name|ZeroDivision)Error\b`)
)

// fatalError returns the chain of errors that ended a JVM or its Python program. It has at least one element.
func fatalError(l Logs) []string {
	stdout, stderr := l.Stdout, l.Stderr
	line := cmp.Or(exitOnOutOfMemory.FindString(stdout), crashSummary(stdout))
	if line != "" {
		return []string{line}
	}
	chain := reportedError(l)
	// A driver whose scheduler dies, usually of a full heap, reports only that its context is gone.
	if i := strings.Index(stderr, stoppingContext); i >= 0 && slices.ContainsFunc(chain, contextStopped.MatchString) {
		return recordError(stderr[i:])
	}
	return chain
}

// exitOnOutOfMemory matches what a JVM prints with -XX:+ExitOnOutOfMemoryError or -XX:+CrashOnOutOfMemoryError.
var exitOnOutOfMemory = regexp.MustCompile(`(Terminating|Aborting) due to java\.lang\.OutOfMemoryError.*`)

// stoppingContext ends the message of Spark's Utils.tryOrStopSparkContext.
const stoppingContext = ", stopping SparkContext\n"

var contextStopped = regexp.MustCompile(`SparkContext (was|has been) shut ?down|stopped SparkContext`)

// reportedError is fatalError for a process that has reported the error itself.
func reportedError(l Logs) []string {
	stdout, stderr := l.Stdout, l.Stderr
	if chain := jvmError(stderr); chain != nil {
		return chain
	}
	if chain := lastTraceback(stdout); chain != nil {
		caught := oneLineError.MatchString(chain[0]) && textAfter(stdout, chain[0]) != ""
		if !caught {
			return chain
		}
	}
	if l.ExitMessage != "" {
		return []string{l.ExitMessage}
	}
	if chain := sqlError(stderr); chain != nil {
		return chain
	}
	return []string{l.lastLine(LastLine(stdout), LastLine(stderr))}
}

// jvmError returns the chain of errors that the JVM reports as uncaught, or nil.
func jvmError(stderr string) []string {
	// The errors that follow these are effects of the shutdown.
	markers := []string{`Exception in thread "main"`, "SparkUncaughtExceptionHandler: ", "Executor self-exiting due to"}
	for _, marker := range markers {
		if i := strings.Index(stderr, marker); i >= 0 && !strings.HasPrefix(stderr[i+len(marker):], programExited) {
			return recordError(stderr[i:])
		}
	}
	return nil
}

// lastTraceback returns the chain of a Python error near the end of stdout, or nil. Spark's PythonRunner sends both
// streams of the program there.
func lastTraceback(stdout string) []string {
	if i := strings.Index(stdout, `  File "`); i >= 0 {
		return lastError(strings.Split(stdout[i:], "\n"))
	}
	return nil
}

// programExited only repeats the exit code of a Python or R program.
const programExited = " org.apache.spark.SparkUserAppException"

// textAfter returns the last line that a Python program printed after the given error, or "". Routine logging does not
// count, because Py4J and exit handlers also log after a fatal error.
func textAfter(stdout, errorLine string) string {
	for _, line := range slices.Backward(strings.Split(stdout[strings.LastIndex(stdout, errorLine):], "\n")[1:]) {
		if textLine.MatchString(line) && !routine(line) && !exitNoise.MatchString(line) {
			return line
		}
	}
	return ""
}

var exitNoise = regexp.MustCompile(`\b(DEBUG|INFO|WARNING|\w+Warning)\b|Closing down clientserver|^JVM stacktrace:`)

// recordError returns the chain of errors in the log record that text starts with, or else its first line.
func recordError(text string) []string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		if len(lines) > 0 {
			startsTrace := strings.HasPrefix(line, driverTrace) && !errorPrefix.MatchString(lines[0])
			if startsTrace || logHeader.MatchString(line) {
				break
			}
		}
		lines = append(lines, line)
	}
	if chain := lastError(lines); chain != nil {
		return chain
	}
	return lines[:1]
}

// driverTrace ends the error of a task within that of its job.
const driverTrace = "Driver stacktrace:"

// lastError returns the exception at the end of lines, followed by those that it caused and by any pluginFrame
// among their stack frames. It returns nil if there is no exception.
func lastError(lines []string) (chain []string) {
	var frame []string
	skipped := 0
	for i, line := range slices.Backward(lines) {
		switch {
		case skipped > maxMessageLines || len(chain) == maxChain:
			return chain
		case strings.HasPrefix(line, "Caused by: "):
			chain = append(chain, line)
		case errorName.MatchString(line[len(errorPrefix.FindString(line)):]),
			i > 0 && strings.HasPrefix(lines[i-1], "    ") && pythonError.MatchString(line):
			return slices.Concat(chain, []string{line}, frame)
		case pluginFrame.MatchString(line):
			frame = []string{line}
		case textLine.MatchString(line):
			skipped++
		}
	}
	return chain
}
