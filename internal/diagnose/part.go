package diagnose

import "strings"

// This file words the failure of a part of a driver that still runs, such as a streaming query or a thread. The worker
// puts the failure before the driver's line of progress, so every reader of that line shows it.

const (
	partPrefix    = "UNHEALTHY: "
	partSeparator = " | "
)

// FailedPart summarizes a driver's note, whose first line says what has failed and whose other lines are the error.
func FailedPart(note string) string {
	what, trace, _ := strings.Cut(note, "\n")
	chain := lastError(strings.Split(trace, "\n"))
	if chain == nil {
		chain = []string{LastLine(trace)}
	}
	if _, quote := classify(chain); quote != "" {
		return what + ": " + quote
	}
	return what
}

// JoinFailedPart returns the line of progress of a driver of which a part has failed. progress may be empty.
func JoinFailedPart(failure, progress string) string {
	line := partPrefix + strings.ReplaceAll(failure, partSeparator, " ")
	if progress == "" {
		return line
	}
	return line + partSeparator + progress
}

// CutFailedPart returns the failure in a result of JoinFailedPart, or "" for any other line of progress.
func CutFailedPart(line string) string {
	rest, found := strings.CutPrefix(line, partPrefix)
	if !found {
		return ""
	}
	failure, _, _ := strings.Cut(rest, partSeparator)
	return failure
}
