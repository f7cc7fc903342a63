//go:build linux

package jobfile

import (
	"strings"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// maxLineRunes limits a line of output that becomes part of a message.
const maxLineRunes = 200

// SanitizeLine removes secrets and control characters from a line of output and truncates it.
func SanitizeLine(line string) string {
	line = strings.Map(func(r rune) rune {
		if safetext.Unsafe(r) {
			return ' '
		}
		return r
	}, line)
	runes := []rune(model.RedactText(strings.Join(strings.Fields(line), " ")))
	if len(runes) > maxLineRunes {
		runes = append(runes[:maxLineRunes-3], []rune("...")...)
	}
	return string(runes)
}
