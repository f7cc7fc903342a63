package diagnose

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// This file finds the line to quote if a process has reported no exception. Libraries and launchers print to the same
// streams as the program, so it uses three signs: when a stream was written, the level that a line gives itself, and
// whether Spark had started by then.

var (
	errorWord = regexp.MustCompile(`(?i)error\b|exception\b|\b(fail(ed|ure|s)?|fatal|abort(ed|ing)?|cannot|can't|` +
		`could not|unable to|invalid|denied|refused|not found|no such)\b|already in use`)
	// declaresError matches a line that calls itself an error, unlike "checked 10 files, 0 failed".
	declaresError = regexp.MustCompile(`\b(ERROR|FATAL)\b|(?i:error|exception|fatal): `)
	// harmless matches a line that calls itself a warning or less, in the usual log formats.
	harmless = regexp.MustCompile(`^.{0,59}[ \[|](TRACE|DEBUG|INFO|WARN|WARNING)[ \]|]|` +
		`"level":"(?i:trace|debug|info|warn|warning)"|^\W?(?i:debug|info|note|notice|warn|warning)[:\]]|` +
		`^(DEBUG|INFO|WARN|WARNING) |:\d+: \w*Warning: |\bVM warning: |^\[[\d.]+s\]\[(info|warning) *\]`)
	// boilerplate matches what the Java launcher, Spark, its loggers, Ivy, uv and pip print without a level.
	boilerplate = regexp.MustCompile(`^(Error: Could not create the Java Virtual Machine|` +
		`Error: A fatal exception has occurred|Picked up |` + driverTrace + `|Using Spark's default log4j|` +
		`Setting (default|Spark) log level|To adjust logging level|SLF4J|log4j:WARN|:: |` +
		`(Resolved|Prepared|Installed|Audited|Checked) \d+ packages? in )`)
	// startedUp matches the last line of Ivy's output, and the first lines of a SparkContext and an executor.
	startedUp = regexp.MustCompile(`(?s)^.*(:: retrieving ::|Running Spark version|Started daemon with process name)` +
		`[^\n]*`)
	// shuttingDown matches the first line that Spark logs when its process exits.
	shuttingDown = regexp.MustCompile(
		`Invoking stop\(\) from shutdown hook|SparkContext is stopping|Shutdown hook called`)
)

// ownLine starts the lines that Hearth adds to a log.
const ownLine = "WARNING: Hearth: "

// lastLine chooses between the last lines of stdout and stderr, which may be empty. It prefers stderr, because
// buffered output reaches stdout only at the exit, after the error.
func (l Logs) lastLine(stdout, stderr string) string {
	if line := bindError(l.Stderr); line != "" && !l.OldStderr {
		return line
	}
	stdoutIsError := declaresError.MatchString(stdout)
	switch {
	case l.OldStderr && errorWord.MatchString(stdout):
		return stdout
	case errorWord.MatchString(stderr):
		return stderr
	case stdoutIsError || l.OldStderr:
		return stdout
	}
	return cmp.Or(stderr, stdout)
}

// bindError returns the line near the end of stderr that says that a port is in use, or "". Java's agents and many
// servers print a few more lines before they exit. Routine logging or another exception after the error shows that the
// process went on.
func bindError(stderr string) string {
	const maxLines = 5
	seen := 0
	for _, line := range slices.Backward(beforeShutdown(recentLines(stderr))) {
		switch {
		case indented(line):
		case seen == maxLines || routine(line) || strings.HasPrefix(line, "Traceback ("):
			return ""
		case addressInUse.MatchString(line):
			return line
		default:
			seen++
		}
	}
	return ""
}

// beforeShutdown drops the routine lines at the end if they are those of Spark's shutdown.
func beforeShutdown(lines []string) []string {
	n := len(lines)
	for n > 0 && routine(lines[n-1]) {
		n--
	}
	if n < len(lines) && shuttingDown.MatchString(lines[n]) {
		return lines[:n]
	}
	return lines
}

// LastLine returns the line in the tail of a JVM's output that best explains its failure, or "". That is the last line
// since the start-up that is not a stack frame or routine, and is usually the innermost "Caused by". Any number of
// routine lines may follow it, because Spark logs its shutdown.
func LastLine(tail string) string {
	tail = recent(tail)
	for _, line := range slices.Backward(recentLines(tail[len(startedUp.FindString(tail)):])) {
		if !indented(line) && !routine(line) {
			return line
		}
	}
	return ""
}

// lastProgramLine is LastLine for any other program. If routine lines follow a line, the program went on, so that line
// counts only if it reads like an error.
func lastProgramLine(tail string) (last string) {
	inRoutine := false
	for _, line := range recentLines(tail) {
		if !indented(line) { // an indented line continues the one before it
			inRoutine = routine(line)
		}
		if !inRoutine {
			last = line
		} else if !strings.HasPrefix(line, ownLine) && !errorWord.MatchString(last) {
			last = ""
		}
	}
	return strings.TrimSpace(last)
}

// recentLines returns the lines near the end of tail that are not blank. A progress bar ends its lines with "\r".
func recentLines(tail string) []string {
	lines := strings.FieldsFunc(recent(tail), func(r rune) bool {
		return r == '\n' || r == '\r'
	})
	return slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
}

// recent returns the whole lines in the last recentBytes of tail.
func recent(tail string) string {
	if len(tail) <= recentBytes {
		return tail
	}
	return WholeLines(tail[len(tail)-recentBytes-1:])
}

// WholeLines drops the first line of a tail that was cut from a longer log. That line may have lost its start, and
// with it the level that marks it as routine. It is kept if it is the only one.
func WholeLines(tail string) string {
	_, rest, _ := strings.Cut(tail, "\n")
	if strings.TrimSpace(rest) == "" {
		return tail
	}
	return rest
}

func indented(line string) bool { return line[0] == ' ' || line[0] == '\t' }

func routine(line string) bool {
	line = line[:min(len(line), maxLineBytes)]
	return harmless.MatchString(line) || boilerplate.MatchString(line)
}
