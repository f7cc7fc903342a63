package web

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

const (
	// maxHeldLine is the length from which an unfinished line is searched in pieces. Each piece counts as a line.
	maxHeldLine = 64 << 10
	// hitContext is the number of bytes that a hit shows on each side of its match.
	hitContext = 200
)

// logHit is a line that contains the text that was searched for.
type logHit struct {
	Offset               int64 // of Match in the log
	Before, Match, After string
}

// logMatcher finds the lines of one log that contain a text, ignoring case. A line ends at a newline or a carriage
// return. The matcher holds at most one chunk and one unfinished line.
type logMatcher struct {
	needle  []byte // folded
	maxHits int

	hits  []logHit // the first maxHits
	lines int      // counts all lines that match

	held   []byte // not searched yet
	heldAt int64  // the offset of held in the log
}

// newLogMatcher returns a matcher for a text that is not empty.
func newLogMatcher(text string, maxHits int) *logMatcher {
	return &logMatcher{needle: foldCase([]byte(text)), maxHits: maxHits}
}

// add searches the next chunk of the log.
func (m *logMatcher) add(offset int64, data []byte) {
	if offset != m.heldAt+int64(len(m.held)) { // the first chunk, or one after a gap
		m.flush()
		m.heldAt = offset
	}
	m.held = append(m.held, data...)
	if i := bytes.LastIndexAny(data, "\r\n"); i >= 0 {
		wholeLines := len(m.held) - len(data) + i + 1
		m.search(m.held[:wholeLines])
		m.drop(wholeLines)
	}
	if len(m.held) > maxHeldLine {
		m.search(m.held)
		m.drop(len(m.held) - len(m.needle) + 1) // the rest may begin a match, but is too short for a whole one
	}
}

// flush searches the unfinished line. Call it after the last chunk.
func (m *logMatcher) flush() {
	m.search(m.held)
	m.drop(len(m.held))
}

func (m *logMatcher) drop(n int) {
	m.held, m.heldAt = append(m.held[:0], m.held[n:]...), m.heldAt+int64(n)
}

// search finds the matching lines in a prefix of m.held.
func (m *logMatcher) search(text []byte) {
	folded := foldCase(text)
	for from := 0; ; {
		i := bytes.Index(folded[from:], m.needle)
		if i < 0 {
			return
		}
		start := from + i
		end := start + len(m.needle)
		lineEnd := len(text)
		if j := bytes.IndexAny(text[end:], "\r\n"); j >= 0 {
			lineEnd = end + j
		}
		m.lines++
		if len(m.hits) < m.maxHits {
			lineStart := bytes.LastIndexAny(text[:start], "\r\n") + 1
			m.hits = append(m.hits, logHit{
				Offset: m.heldAt + int64(start), Match: string(text[start:end]),
				Before: contextBefore(text[lineStart:start]), After: contextAfter(text[end:lineEnd]),
			})
		}
		from = lineEnd
	}
}

func contextBefore(text []byte) string {
	if len(text) <= hitContext {
		return string(text)
	}
	return "…" + string(bytes.ToValidUTF8(text[len(text)-hitContext:], nil))
}

func contextAfter(text []byte) string {
	if len(text) <= hitContext {
		return string(text)
	}
	return string(bytes.ToValidUTF8(text[:hitContext], nil)) + "…"
}

// foldCase returns text in lower case. Unlike bytes.ToLower it keeps every offset, because it leaves alone invalid
// UTF-8 and the few letters whose lower case has another length. A regular expression would be ten times slower.
func foldCase(text []byte) []byte {
	out := bytes.Clone(text)
	for i := 0; i < len(out); {
		if c := out[i]; c < utf8.RuneSelf {
			if 'A' <= c && c <= 'Z' {
				out[i] = c + 'a' - 'A'
			}
			i++
			continue
		}
		r, size := utf8.DecodeRune(out[i:])
		if lower := unicode.ToLower(r); utf8.RuneLen(lower) == size {
			utf8.EncodeRune(out[i:], lower)
		}
		i += size
	}
	return out
}
