package envfile

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/hearthd/hearth/internal/usertext"
)

// MaxBytes limits a file, and also the length of a value after its references have been replaced.
const MaxBytes = 64 << 10

const (
	// These cannot be part of a file, because usertext refuses NUL.
	hiddenDollar, hiddenBackslash = "\x00d", "\x00b"
	// commentStart is a # that the library takes for a comment even after a tab or a no-break space. It begins with a
	// line separator, which is white space for the library, so that it can be told from a " #" between quotes.
	commentStart = "\u2028 #"
)

var (
	afterOtherSpace = regexp.MustCompile(`([\t\x{a0}])#`)
	openingQuote    = regexp.MustCompile(`^[^=]*=[\s\x{a0}]*(["'])`)
	// reference captures the name and the default in ${NAME} and ${NAME:-default}.
	reference = regexp.MustCompile(`\$\{([^}:]*)(?::-([^}]*))?\}`)
)

// Read returns the variables of a file. A reference such as ${HOME} means a variable on an earlier line, or else the
// result of lookUp. Errors name the path and the line, but never quote a value.
func Read(path string, lookUp func(name string) (string, bool)) (map[string]string, error) {
	text, err := usertext.ReadFile(path, MaxBytes, regexp.MustCompile(`(?m)^\s*#.*`))
	if err != nil {
		return nil, err
	}
	text = afterOtherSpace.ReplaceAllString(strings.ReplaceAll(text, "$", hiddenDollar), "${1}"+commentStart)
	restore := strings.NewReplacer(hiddenDollar, "$", hiddenBackslash, `\`, commentStart, "#")
	variables := map[string]string{}
	// The library returns a map, so it gets one statement at a time, which keeps their order. A statement that it
	// refuses may have a quote that closes on a later line.
	statement, firstLine := "", 1
	for line := range strings.SplitSeq(text, "\n") {
		statement += line + "\n"
		parsed, ok := parseStatement(statement)
		if !ok {
			continue
		}
		for name, value := range parsed {
			variables[name] = expand(restore.Replace(value), variables, lookUp)
			if len(variables[name]) > MaxBytes {
				return nil, fmt.Errorf("%s: line %d: the value must be at most %d KiB", path, firstLine, MaxBytes>>10)
			}
		}
		statement, firstLine = "", firstLine+strings.Count(statement, "\n")
	}
	if statement != "" {
		return nil, fmt.Errorf("%s: line %d: must be NAME=VALUE, with any quotes around the whole value",
			path, firstLine)
	}
	return variables, nil
}

// parseStatement returns no variable for a comment, or for a name without a value.
func parseStatement(statement string) (parsed map[string]string, ok bool) {
	// These are the escapes that the library reads differently from python-dotenv.
	switch m := openingQuote.FindStringSubmatch(statement); {
	case m == nil:
	case m[1] == "'":
		statement = strings.ReplaceAll(statement, `\\`, hiddenBackslash)
	default:
		statement = strings.NewReplacer(`\\`, hiddenBackslash, `\'`, "'", `\0`, hiddenBackslash+"0").Replace(statement)
	}
	hasBareName := false
	parsed, err := dotenv.UnmarshalWithLookup(statement, func(string) (string, bool) {
		hasBareName = true
		return "", false
	})
	_, lacksName := parsed[""]
	hasTextAfterQuote := hasBareName && len(parsed) > 0
	return parsed, err == nil && len(parsed) <= 1 && !lacksName && !hasTextAfterQuote
}

func expand(value string, earlier map[string]string, lookUp func(string) (string, bool)) string {
	return reference.ReplaceAllStringFunc(value, func(text string) string {
		m := reference.FindStringSubmatch(text)
		if found, ok := earlier[m[1]]; ok {
			return found
		}
		if found, ok := lookUp(m[1]); ok {
			return found
		}
		return m[2]
	})
}
