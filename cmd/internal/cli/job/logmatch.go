package job

import (
	"bytes"
	"io"
	"regexp"
)

const (
	// pieceOverlap is how much two pieces of a long line share, and so the longest match that is always found in one.
	pieceOverlap = 4 << 10
	// excerptContext is how much of a long line is printed on each side of its first match.
	excerptContext = 256
)

// lineMatcher is a writer that passes on the lines of one stream that match a pattern, each with a prefix. A
// carriage return also ends a line, as it does in safetext.NewWriter, so no text reaches a terminal without the
// prefix. A line longer than maxLineBytes is searched in overlapping pieces, and printed as an excerpt.
//
// The output does not depend on how the stream is divided into writes.
type lineMatcher struct {
	pattern *regexp.Regexp
	prefix  string
	out     io.Writer // gets only whole lines

	held      []byte // the unfinished line, or its last piece
	afterCR   bool   // a newline that follows belongs to the previous line
	continued bool   // held is not the start of its line
	printed   bool   // an earlier piece of that line has matched
	matches   bytes.Buffer
}

func (m *lineMatcher) Write(p []byte) (int, error) {
	m.held = append(m.held, p...)
	rest := m.held
	for len(rest) > 0 {
		if m.afterCR {
			rest = bytes.TrimPrefix(rest, []byte("\n"))
			m.afterCR = false
		}
		if end := bytes.IndexAny(rest[:min(len(rest), maxLineBytes+1)], "\r\n"); end >= 0 {
			m.endLine(rest[:end])
			m.afterCR = rest[end] == '\r'
			rest = rest[end+1:]
			continue
		}
		if len(rest) <= maxLineBytes {
			break
		}
		m.searchPiece(rest[:maxLineBytes], false)
		m.continued = true
		rest = rest[maxLineBytes-pieceOverlap:]
	}
	m.held = append(m.held[:0], rest...)
	return len(p), m.writeMatches()
}

// flush searches the unfinished line. Call it at the end of the stream and at a gap.
func (m *lineMatcher) flush() error {
	if len(m.held) > 0 {
		m.endLine(m.held)
	}
	m.held, m.afterCR = nil, false
	return m.writeMatches()
}

// endLine searches a whole line, or the last piece of a long one.
func (m *lineMatcher) endLine(line []byte) {
	if m.continued {
		m.searchPiece(line, true)
	} else if m.pattern.Match(line) {
		m.addMatch("", line, "")
	}
	m.continued, m.printed = false, false
}

// searchPiece prints the first match of a long line. A short match at a cut may be due to ^, $ or \b, so it is
// left to the neighboring piece, which also has the text beyond the cut.
func (m *lineMatcher) searchPiece(piece []byte, last bool) {
	if m.printed {
		return
	}
	for _, match := range m.pattern.FindAllIndex(piece, 2) {
		start, end := match[0], match[1]
		startsAtCut := start == 0 && m.continued
		endsAtCut := end == len(piece) && !last
		atCut := startsAtCut || endsAtCut
		if atCut && end-start < pieceOverlap {
			continue
		}
		from := max(0, start-excerptContext)
		to := min(len(piece), min(end, start+pieceOverlap)+excerptContext)
		before, after := "[...]", "[...]"
		if from == 0 && !m.continued {
			before = ""
		}
		if to == len(piece) && last {
			after = ""
		}
		m.addMatch(before, piece[from:to], after)
		m.printed = true
		return
	}
}

func (m *lineMatcher) addMatch(before string, text []byte, after string) {
	m.matches.WriteString(m.prefix)
	m.matches.WriteString(before)
	m.matches.Write(text)
	m.matches.WriteString(after)
	m.matches.WriteByte('\n')
}

func (m *lineMatcher) writeMatches() error {
	_, err := m.matches.WriteTo(m.out)
	return err
}
