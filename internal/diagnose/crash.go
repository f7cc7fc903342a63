package diagnose

import (
	"regexp"
	"strings"
)

const (
	// crashHeader starts the summary of hs_err_pid*.log that HotSpot prints to stdout before it aborts.
	crashHeader = "# A fatal error has been detected by the Java Runtime Environment:"
	// crashPrefix starts the result of crashSummary.
	crashPrefix = "fatal error: "
	// maxCrashBytes bounds what may follow crashHeader. More means that another process has crashed.
	maxCrashBytes = 8 << 10
)

var (
	// crashKind captures the signal, or the check that has failed within the JVM.
	crashKind = regexp.MustCompile(`(?m)^#  (SIG[A-Z]+|Internal Error \(.*?\))`)
	// crashFrame captures the innermost frame. It starts with V for the JVM, C for a library, and J or j for Java code.
	crashFrame = regexp.MustCompile(`(?m)^# Problematic frame:\n# (.+)`)
)

// crashSummary returns what HotSpot has said about the crash that ended it, such as
// "fatal error: SIGSEGV in C [libfoo.so+0x1a] bar+0x4", or "" if it has reported none.
func crashSummary(stdout string) string {
	i := strings.LastIndex(stdout, crashHeader)
	if i < 0 {
		return ""
	}
	report := stdout[i:]
	kind := crashKind.FindStringSubmatch(report)
	wentOn := len(report) > maxCrashBytes || lastTraceback(report) != nil
	if kind == nil || wentOn {
		return ""
	}
	frame := crashFrame.FindStringSubmatch(report)
	if frame == nil {
		return crashPrefix + kind[1]
	}
	return crashPrefix + kind[1] + " in " + strings.Join(strings.Fields(frame[1]), " ")
}
