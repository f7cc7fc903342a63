package sparkconf

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

// The functions in this file rewrite what the properties library reads differently from java.util.Properties.

var (
	lineEnd = regexp.MustCompile(`\r\n?|\n`)
	// surrogatePair also matches an escaped backslash, so that its second half starts no escape.
	surrogatePair = regexp.MustCompile(`\\\\|\\u((?i)d[89ab][0-9a-f]{2})\\u((?i)d[c-f][0-9a-f]{2})`)
)

// logicalLines joins continued lines, which the library does only within a value. It drops comments, and
// properties with an empty key, which Spark ignores and the library refuses.
func logicalLines(text string) string {
	var out, logical []byte
	for _, line := range lineEnd.Split(text+"\n\n", -1) {
		line = strings.TrimLeft(line, " \t\f")
		if len(logical) == 0 && strings.IndexAny(line, "#!") == 0 {
			continue
		}
		logical = append(logical, line...)
		backslashes := len(line) - len(strings.TrimRight(line, `\`))
		if backslashes%2 == 1 {
			logical = logical[:len(logical)-1]
			continue
		}
		if len(logical) > 0 && logical[0] != '=' && logical[0] != ':' {
			out = append(append(out, logical...), '\n')
		}
		logical = logical[:0]
	}
	return string(out)
}

// joinSurrogates replaces each escaped UTF-16 surrogate pair with its character.
func joinSurrogates(text string) string {
	return surrogatePair.ReplaceAllStringFunc(text, func(match string) string {
		if match == `\\` {
			return match
		}
		halves := surrogatePair.FindStringSubmatch(match)
		high, _ := strconv.ParseUint(halves[1], 16, 16) // the pattern allows only four digits
		low, _ := strconv.ParseUint(halves[2], 16, 16)
		return string(utf16.DecodeRune(rune(high), rune(low)))
	})
}
