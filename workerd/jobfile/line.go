//go:build linux

package jobfile

import (
	"regexp"
	"strings"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// maxLineRunes limits a line of output that becomes part of a message.
const maxLineRunes = 200

// deepPath captures the first element of a path, and the last two.
var deepPath = regexp.MustCompile(`(/[\w.=-]+)(?:/[\w.=-]+){2,}((?:/[\w.=-]+){2})`)

// SanitizeLine removes secrets and control characters from a line of output and truncates it. A long line first loses
// the middle of its paths, so that it keeps the name of the file.
func SanitizeLine(line string) string {
	line = strings.Map(func(r rune) rune {
		if safetext.Unsafe(r) {
			return ' '
		}
		return r
	}, line)
	runes := []rune(model.RedactText(strings.Join(strings.Fields(line), " ")))
	if len(runes) > maxLineRunes {
		runes = []rune(deepPath.ReplaceAllString(string(runes), "$1/...$2"))
	}
	if len(runes) > maxLineRunes {
		runes = append(runes[:maxLineRunes-3], []rune("...")...)
	}
	return string(runes)
}
