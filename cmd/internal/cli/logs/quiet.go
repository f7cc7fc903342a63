package logs

import (
	"bytes"
	"regexp"
)

// routineLine matches a line of a Spark driver's stderr that --follow leaves out: one that LogMarker.java has
// marked, or one that every JVM or Spark prints at startup. A marked line may follow an unfinished line of the program.
var routineLine = regexp.MustCompile(`\d\d/\d\d/\d\d \d\d:\d\d:\d\d (INFO|WARN) spark/|` +
	`^WARNING: (Using incubator modules: |package sun\.security\.action not in )|` +
	`^Using Spark's default log4j profile: `)

// exampleMark is a match of routineLine, which can complete any other mark that a chunk has cut short.
const exampleMark = "26/11/30 06:15:00 INFO spark/"

// quietFilter removes the routine lines from a stream that arrives in chunks. The zero value is ready.
type quietFilter struct {
	held     []byte // the start of a line that may become a mark
	skipping bool   // the current line is routine
}

// filter returns what to show of the next chunk. It does not delay an unfinished line unless that starts like a mark.
func (q *quietFilter) filter(chunk []byte) (shown []byte) {
	for line := range bytes.Lines(append(q.flush(), chunk...)) {
		complete := line[len(line)-1] == '\n'
		match := routineLine.FindIndex(line)
		switch {
		case q.skipping:
			q.skipping = !complete
		case match != nil:
			shown = append(shown, line[:match[0]]...)
			q.skipping = !complete
		case len(line) < len(exampleMark) && routineLine.MatchString(string(line)+exampleMark[len(line):]):
			q.held = line
		default:
			shown = append(shown, line...)
		}
	}
	return shown
}

// flush returns and forgets what filter has held back.
func (q *quietFilter) flush() []byte {
	held := q.held
	q.held = nil
	return held
}
