package diagnose

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

var (
	color = regexp.MustCompile(`\x1b\[[\d;]*m`)
	// boxBottom matches the end of the box in which the library rich draws the frames of a traceback.
	boxBottom = regexp.MustCompile(`^(╰─+╯|\+-+\+)$`)
	// boxedFrame matches the location of a frame in that box, whose title may precede the log's tail.
	boxedFrame = regexp.MustCompile(`^[│|] (❱|.*\.py:\d+ in )`)
	// detailLine matches how libraries such as pydantic and SQLAlchemy continue the message of an exception.
	detailLine = regexp.MustCompile(`^(\s|[(\[][A-Za-z]|$)`)
	// groupMargin matches what Python puts before each line of an ExceptionGroup.
	groupMargin = regexp.MustCompile(`^ +(\| |\+-.*)`)
)

// plainFrame stands for the frames of a traceback.
const plainFrame = "  File \"\"\n    ..."

// plain returns l with plainTracebacks in both streams.
func (l Logs) plain() Logs {
	l.Stdout, l.Stderr = plainTracebacks(l.Stdout), plainTracebacks(l.Stderr)
	return l
}

// plainTracebacks makes the tracebacks of rich, Typer, IPython, loguru and exception groups end like an ordinary one:
// with a frame, and then the exception's name and message on one line, without colors.
func plainTracebacks(log string) string {
	var out []string
	inFrames, inGroup, boxWidth := false, false, 0
	for rest := strings.Split(color.ReplaceAllString(log, ""), "\n"); len(rest) > 0; {
		line := rest[0]
		rest = rest[1:]
		if inGroup {
			inGroup = groupMargin.MatchString(line)
			line, inFrames = groupMargin.ReplaceAllString(line, ""), inGroup
		}
		inTable := strings.HasPrefix(line, "|")
		isTitle := strings.Contains(line, "Traceback (most recent call last)") && !inTable
		switch {
		case isTitle || boxedFrame.MatchString(line):
			inFrames, boxWidth = true, 0
			inGroup = inGroup || strings.Contains(line, "Exception Group")
		case !inFrames:
		case boxBottom.MatchString(line):
			boxWidth = utf8.RuneCountInString(line)
		case pythonError.MatchString(line):
			line, rest = unwrap(line, rest, boxWidth)
			out, inFrames = append(out, plainFrame), false
		case logHeader.MatchString(line):
			inFrames = false
		}
		out = append(out, line)
	}
	return strings.Join(out, "\n")
}

// unwrap joins an exception's line with those that continue it, and returns the remaining lines. width is the column
// at which rich has wrapped the message, or 0.
func unwrap(first string, rest []string, width int) (string, []string) {
	text, last := first, first
	for len(rest) > 0 && rest[0] != "" && !routine(rest[0]) && len(text) < maxLineBytes {
		full := utf8.RuneCountInString(last) == width
		brokenAtSpace := width > 0 && strings.HasSuffix(last, " ")
		onlyName := strings.HasSuffix(text, ": ") && strings.Count(text, " ") == 1
		switch {
		case brokenAtSpace, onlyName:
		case full && !strings.Contains(last, " "): // a word that is longer than a line, such as a path
		case full:
			text += " "
		default:
			return text, rest
		}
		last, rest = rest[0], rest[1:]
		text += last
	}
	return text, rest
}

// lastMessage returns the last line of a program's plain log. If that line belongs to an exception, it returns the
// whole exception on one line instead.
func lastMessage(log string) (text string, isException bool) {
	last := lastProgramLine(log)
	at := strings.LastIndex(log, plainFrame+"\n")
	start, end := at+len(plainFrame)+1, strings.LastIndex(log, last)+len(last)
	if at < 0 || last == "" || end <= start {
		return last, false
	}
	for _, line := range strings.Split(log[start:end], "\n")[1:] {
		if !detailLine.MatchString(line) || logHeader.MatchString(line) {
			return last, false // the program went on
		}
	}
	return strings.Join(strings.Fields(log[start:end]), " "), true
}
