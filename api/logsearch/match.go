package logsearch

import "bytes"

const (
	// maxLineBytes is the length above which a line is searched in overlapping pieces.
	maxLineBytes = 64 << 10
	// pieceOverlap is how much two pieces of a long line share, and so the longest match that is always found in one.
	pieceOverlap = 4 << 10
	// lineWindow bounds one search for a newline, which a progress bar's lines would each repeat to the end of the log.
	lineWindow = 512
	// excerptContext is the number of bytes that an excerpt keeps on each side of its match.
	excerptContext = 256
)

// Pattern is the result of [Regexp] or [Text].
type Pattern interface {
	FindAllIndex(line []byte, n int) [][]int
}

// Hit is a line, divided at its first match.
type Hit struct {
	Offset               int64 // of Match in the log
	Before, Match, After []byte
	// CutBefore and CutAfter are set if the line has more text on that side.
	CutBefore, CutAfter bool
}

// Excerpt returns h with only the text near the match.
func (h Hit) Excerpt() Hit {
	if len(h.Before) > excerptContext {
		h.Before, h.CutBefore = h.Before[len(h.Before)-excerptContext:], true
	}
	if len(h.After) > excerptContext {
		h.After, h.CutAfter = h.After[:excerptContext], true
	}
	return h
}

// Context returns the text on both sides of the match, with "[...]" where the line is cut.
func (h Hit) Context() (before, after string) {
	before, after = string(h.Before), string(h.After)
	if h.CutBefore {
		before = "[...]" + before
	}
	if h.CutAfter {
		after += "[...]"
	}
	return before, after
}

// String returns the line without its line break.
func (h Hit) String() string {
	before, after := h.Context()
	return before + string(h.Match) + after
}

// Matcher finds the lines of one log that match a pattern. A carriage return also ends a line, as it does on a
// terminal. The hits do not depend on how the log is divided into chunks. Between calls, a Matcher holds at most
// 64 KiB, so the hit in a longer line is an excerpt. It is not safe for concurrent use.
type Matcher struct {
	Pattern Pattern
	// Found gets each matching line. The hit's slices are valid only during the call.
	Found func(Hit)
	// Lines counts the lines that were searched. Many short lines take longer than a few long ones.
	Lines int

	held      []byte // the unfinished line, or its last piece
	end       int64  // the offset in the log that follows held
	afterCR   bool   // a newline that follows belongs to the previous line
	continued bool   // held is not the start of its line
	matched   bool   // an earlier piece of that line has matched
}

// Add searches the chunk at an offset of the log. A gap since the previous chunk ends a line.
func (m *Matcher) Add(offset int64, data []byte) {
	if offset != m.end {
		m.Flush()
	}
	m.held, m.end = append(m.held, data...), offset+int64(len(data))
	rest := m.held
	for len(rest) > 0 {
		if m.afterCR {
			rest = bytes.TrimPrefix(rest, []byte("\n"))
			m.afterCR = false
		}
		restOffset := m.end - int64(len(rest))
		if end := lineEnd(rest[:min(len(rest), maxLineBytes+1)]); end >= 0 {
			m.endLine(restOffset, rest[:end])
			m.afterCR = rest[end] == '\r'
			rest = rest[end+1:]
			continue
		}
		if len(rest) <= maxLineBytes {
			break
		}
		m.searchPiece(restOffset, rest[:maxLineBytes], false)
		m.continued = true
		rest = rest[maxLineBytes-pieceOverlap:]
	}
	m.held = append(m.held[:0], rest...)
}

// lineEnd is bytes.IndexAny for both line breaks, which would look at one byte at a time.
func lineEnd(text []byte) int {
	for start := 0; start < len(text); start += lineWindow {
		window := text[start:min(len(text), start+lineWindow)]
		end := bytes.IndexByte(window, '\n')
		if end >= 0 {
			window = window[:end]
		}
		if cr := bytes.IndexByte(window, '\r'); cr >= 0 {
			return start + cr
		}
		if end >= 0 {
			return start + end
		}
	}
	return -1
}

// Flush searches the unfinished line. Call it after the last chunk.
func (m *Matcher) Flush() {
	if len(m.held) > 0 {
		m.endLine(m.end-int64(len(m.held)), m.held)
	}
	m.held, m.afterCR = nil, false
}

// endLine searches a whole line, or the last piece of a long one.
func (m *Matcher) endLine(offset int64, line []byte) {
	m.Lines++
	if m.continued {
		m.searchPiece(offset, line, true)
	} else if matches := m.Pattern.FindAllIndex(line, 1); matches != nil {
		m.Found(hitIn(offset, line, matches[0][0], matches[0][1]))
	}
	m.continued, m.matched = false, false
}

// searchPiece finds the first match of a long line. A short match at a cut may be due to ^, $ or \b, so it is
// left to the neighboring piece, which also has the text beyond the cut.
func (m *Matcher) searchPiece(offset int64, piece []byte, last bool) {
	if m.matched {
		return
	}
	for _, match := range m.Pattern.FindAllIndex(piece, 2) {
		start, end := match[0], match[1]
		startsAtCut := start == 0 && m.continued
		endsAtCut := end == len(piece) && !last
		atCut := startsAtCut || endsAtCut
		if atCut && end-start < pieceOverlap {
			continue
		}
		hit := hitIn(offset, piece, start, min(end, start+pieceOverlap))
		hit.CutBefore, hit.CutAfter = m.continued, !last
		m.Found(hit.Excerpt())
		m.matched = true
		return
	}
}

func hitIn(offset int64, line []byte, start, end int) Hit {
	return Hit{Offset: offset + int64(start), Before: line[:start], Match: line[start:end], After: line[end:]}
}
