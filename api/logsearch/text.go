package logsearch

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

// Text returns a pattern that finds a text, ignoring case. A regular expression would be ten times slower. The text
// must not be empty, and the pattern is not safe for concurrent use.
func Text(text string) Pattern {
	return &textPattern{needle: foldCase([]byte(text))}
}

type textPattern struct {
	needle []byte // folded
	line   []byte // reused for each folded line
}

func (p *textPattern) FindAllIndex(line []byte, n int) (matches [][]int) {
	p.line = foldCase(append(p.line[:0], line...))
	for end := 0; len(matches) < n; {
		i := bytes.Index(p.line[end:], p.needle)
		if i < 0 {
			break
		}
		start := end + i
		end = start + len(p.needle)
		matches = append(matches, []int{start, end})
	}
	return matches
}

// foldCase converts text to lower case in place. Unlike bytes.ToLower it keeps every offset, because it leaves alone
// invalid UTF-8 and the few letters whose lower case has another length.
func foldCase(text []byte) []byte {
	for i := 0; i < len(text); {
		if c := text[i]; c < utf8.RuneSelf {
			if 'A' <= c && c <= 'Z' {
				text[i] = c + 'a' - 'A'
			}
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		if lower := unicode.ToLower(r); utf8.RuneLen(lower) == size {
			utf8.EncodeRune(text[i:], lower)
		}
		i += size
	}
	return text
}
