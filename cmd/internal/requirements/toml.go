package requirements

import (
	"fmt"
	"strings"

	"github.com/BurntSushi/toml"
)

const (
	maxTOMLBytes = 256 << 10 // a pyproject.toml, a uv.toml or the block of a script
	maxLockBytes = 16 << 20  // a uv.lock or a poetry.lock
)

// The TOML parser copies the full name of a key, with the names of all tables around it, once for each of its parts.
// Without these limits, a file of 40 KB can take more than 1 GiB.
const (
	maxTOMLDepth    = 32  // parts of a key's full name, and arrays
	maxTOMLKeyBytes = 512 // a key's full name
)

// parseTOML is toml.Decode within the limits.
func parseTOML(text string, v any) (toml.MetaData, error) {
	if at := keyPastLimits(text); at >= 0 {
		return toml.MetaData{}, fmt.Errorf("line %d: a key and the tables around it may have at most %d levels and "+
			"%d bytes; check that it is the right file",
			strings.Count(text[:at], "\n")+1, maxTOMLDepth, maxTOMLKeyBytes)
	}
	return toml.Decode(text, v)
}

// keyPastLimits returns the offset at which a key exceeds a limit, or -1. It need not understand invalid TOML, because
// the parser stops at the first error.
func keyPastLimits(text string) int {
	type size struct{ depth, bytes int }
	type bracket struct {
		key     size
		isArray bool
	}
	var (
		table, key        size // of the latest [header], and of the key that is being read
		open              []bracket
		inHeader, inValue bool
	)
	for i := 0; i < len(text); {
		c, n := text[i], tokenLength(text[i:])
		switch {
		case c == '\n' && len(open) == 0:
			if inHeader {
				table = size{key.depth + 1, key.bytes}
			}
			key, inHeader, inValue = table, false, false
		case c == '#', c <= ' ':
		case c == '[' && !inValue:
			key, inHeader = size{}, true
		case c == '[', c == '{':
			key.depth++
			inValue = c == '['
			open = append(open, bracket{key, inValue})
		case c == ']', c == '}':
			open, inValue = open[:max(0, len(open)-1)], true
		case c == ',' && len(open) > 0:
			key, inValue = open[len(open)-1].key, open[len(open)-1].isArray
		case c == '=':
			inValue = true
		case inValue:
		case c == '.':
			key.depth++
		default:
			key.bytes += n
		}
		if key.depth >= maxTOMLDepth || key.bytes > maxTOMLKeyBytes {
			return i
		}
		i += n
	}
	return -1
}

// tokenLength returns the length of the comment or string at the start of text, or else 1.
func tokenLength(text string) int {
	c := text[0]
	if c == '#' {
		comment, _, _ := strings.Cut(text, "\n")
		return len(comment)
	}
	if c != '"' && c != '\'' {
		return 1
	}
	quote := text[:1]
	if triple := strings.Repeat(quote, 3); strings.HasPrefix(text, triple) {
		quote = triple
	}
	for i := len(quote); i < len(text); i++ {
		if c == '"' && text[i] == '\\' {
			i++
		} else if strings.HasPrefix(text[i:], quote) {
			// The text of a multi-line string may end with quotes.
			return len(text) - len(strings.TrimLeft(text[i:], quote[:1]))
		}
	}
	return len(text)
}
