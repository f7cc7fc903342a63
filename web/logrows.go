package web

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/safetext"
)

// logRow is one row of the log viewer. A carriage return also ends a row, but only a newline ends a line, so that
// the numbers are those of `grep -n`.
type logRow struct {
	At     int64 // offset in the log
	Number int64 // of its line, or 0 if that is not known
	// Text has no color codes, and ends with a newline unless the row is unfinished.
	Text string
	// Colored is Text with its color codes, for log.js. It is empty if there are none.
	Colored string
	// Kind is a level, kindSparkInfo, kindFrame or empty. It is a class in hearth.css.
	Kind string
	// Open is set if the row's line continues in the next row.
	Open bool
}

// Values of logRow.Kind.
const (
	kindError     = "error"
	kindWarning   = "warning"
	kindSparkInfo = "spark-info"
	kindFrame     = "frame" // of a Java stack trace
)

// levelWindow is how far into a line its level can be. A timestamp and the name of a thread or logger may come first.
const levelWindow = 96

var (
	levelWord = regexp.MustCompile(`\b(FATAL|CRITICAL|SEVERE|ERROR|WARN|WARNING|INFO|DEBUG|TRACE)\b`)
	// errorStart matches how Python, Java, Go and compilers begin to report an error without a level.
	errorStart = regexp.MustCompile(`^(Traceback \(most recent call last\)|Exception in thread |` +
		`(Caused by: |: )?[\w.$]*(Error|Exception)(:|$)|(error|fatal|panic): )`)
	// sparkInfo matches Spark's default layouts, as text and as JSON. A program's own INFO lines look different.
	sparkInfo  = regexp.MustCompile(`^(\d\d/\d\d/\d\d \d\d:\d\d:\d\d INFO |\{"ts":"[^"]*","level":"INFO")`)
	stackFrame = regexp.MustCompile(`^\s+(at \S+\(|\.\.\. \d+ (more|common frames omitted))`)
)

// kindOf classifies a line that has neither color codes nor a line break.
func kindOf(line []byte) string {
	const longestStart = 512
	line = line[:min(len(line), longestStart)]
	switch {
	case sparkInfo.Match(line):
		return kindSparkInfo
	case stackFrame.Match(line):
		return kindFrame
	case errorStart.Match(line):
		return kindError
	}
	switch string(levelWord.Find(line[:min(len(line), levelWindow)])) {
	case "FATAL", "CRITICAL", "SEVERE", "ERROR":
		return kindError
	case "WARN", "WARNING":
		return kindWarning
	}
	return ""
}

// errorLines is a logsearch.Pattern for the lines of kindError.
type errorLines struct{}

func (errorLines) FindAllIndex(line []byte, _ int) [][]int {
	// The regular expressions would take 30 times as long for all the lines that have none of these.
	hints := []string{"ERROR", "rror", "Exception", "Traceback", "FATAL", "CRITICAL", "SEVERE", "fatal: ", "panic: "}
	hinted := slices.ContainsFunc(hints, func(hint string) bool { return bytes.Contains(line, []byte(hint)) })
	if !hinted || kindOf(line) != kindError {
		return nil
	}
	return [][]int{{0, len(line)}}
}

// rowStarts returns the index in text of each row's first byte.
func rowStarts(text []byte) (starts []int) {
	for i := range text {
		afterCR := i > 0 && text[i-1] == '\r' && text[i] != '\n'
		if i == 0 || text[i-1] == '\n' || afterCR {
			starts = append(starts, i)
		}
	}
	return starts
}

// limitRows drops the rows beyond maxLogRows from the start or the end of p, and reports whether there were any.
func (p *logPart) limitRows(keepEnd bool) bool {
	starts := rowStarts(p.Text)
	switch {
	case len(starts) <= maxLogRows:
		return false
	case keepEnd:
		p.skip(starts[len(starts)-maxLogRows])
	default:
		p.endAt(p.From + int64(starts[maxLogRows]))
	}
	return true
}

// rows divides p into rows. number is that of its first line, or 0 if that is not known.
func (p *logPart) rows(number int64) []logRow {
	starts := append(rowStarts(p.Text), len(p.Text))
	rows := make([]logRow, len(starts)-1)
	for i := range rows {
		raw := string(p.Text[starts[i]:starts[i+1]])
		line := strings.TrimRight(raw, "\r\n")
		plain, ending := withoutColors(line), ""
		if line != raw {
			ending = "\n"
		}
		rows[i] = logRow{
			At: p.From + int64(starts[i]), Number: number, Text: safetext.Lines(plain) + ending,
			Kind: kindOf([]byte(plain)), Open: !strings.HasSuffix(raw, "\n"),
		}
		if plain != line {
			rows[i].Colored = escapedWithColors(line) + ending
		}
		if number > 0 && !rows[i].Open {
			number++
		}
	}
	return rows
}

// escapedWithColors escapes the control characters of a line, except for the codes that set a color.
func escapedWithColors(line string) string {
	var out strings.Builder
	end := 0
	for _, at := range colorCode.FindAllStringIndex(line, -1) {
		out.WriteString(safetext.Lines(line[end:at[0]]))
		if code := line[at[0]:at[1]]; strings.HasSuffix(code, "m") {
			// anser knows only semicolons. With colons, a color of 24 bits has an empty field for its color space.
			out.WriteString(strings.NewReplacer("::", ";", ":", ";").Replace(code))
		}
		end = at[1]
	}
	return out.String() + safetext.Lines(line[end:])
}
