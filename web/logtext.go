package web

import (
	"bytes"
	"errors"
	"regexp"
	"unicode/utf8"

	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/model"
)

// missingLogText stands in for a log that nobody has. The archive keeps no empty logs, so once the worker has removed
// its copy, Hearth cannot tell these cases apart.
const missingLogText = "No output. The process wrote nothing, or its log has expired or was lost with its worker."

// isMissingLog reports whether neither the worker nor the archive has the log of a process that has existed.
func isMissingLog(err error) bool {
	return errors.Is(err, ErrNotArchived) && errors.Is(err, model.ErrNotFound)
}

var (
	// colorCode matches a terminal's codes for colors, and the one that erases a line, which grep and gcc add to them.
	colorCode       = regexp.MustCompile(`\x1b\[[0-9;:]{0,64}[mK]`)
	unfinishedColor = regexp.MustCompile(`\x1b(\[[0-9;:]{0,64})?$`)
)

// withoutColors removes color codes. Other control characters stay, and are shown escaped.
func withoutColors(text string) string { return colorCode.ReplaceAllLiteralString(text, "") }

// acrossColors makes a pattern match a line as the page shows it, which is without color codes.
type acrossColors struct{ logsearch.Pattern }

// FindAllIndex returns indexes in line, so a match may include codes.
func (p acrossColors) FindAllIndex(line []byte, n int) [][]int {
	if bytes.IndexByte(line, '\x1b') < 0 {
		return p.Pattern.FindAllIndex(line, n)
	}
	codes := colorCode.FindAllIndex(line, -1)
	plain, end := make([]byte, 0, len(line)), 0
	for _, code := range codes {
		plain, end = append(plain, line[end:code[0]]...), code[1]
	}
	inLine := func(i int) int {
		for _, code := range codes {
			if code[0] > i {
				break
			}
			i += code[1] - code[0]
		}
		return i
	}
	matches := p.Pattern.FindAllIndex(append(plain, line[end:]...), n)
	for _, match := range matches {
		match[0], match[1] = inLine(match[0]), inLine(match[1]-1)+1
	}
	return matches
}

// dropUnfinished leaves a color code or a character that the end of p divides to the next read.
func (p *logPart) dropUnfinished() {
	end := max(0, len(p.Text)-utf8.UTFMax)
	for utf8.FullRune(p.Text[end:]) {
		end++
	}
	if at := unfinishedColor.FindIndex(p.Text); at != nil {
		end = at[0]
	}
	p.endAt(p.From + int64(end))
}

// skip drops the first n bytes.
func (p *logPart) skip(n int) { p.From, p.Text, p.Truncated = p.From+int64(n), p.Text[n:], false }

// endAt drops the text from an offset on.
func (p *logPart) endAt(offset int64) {
	if offset < p.To {
		p.To = max(offset, p.From)
		p.Text = p.Text[:p.To-p.From]
	}
}

// startAtLine drops the first line, which may lack its beginning. If the byte at the offset keep is in that line, it
// drops only the rest of a divided character.
func (p *logPart) startAtLine(keep int64) {
	if p.From == 0 || p.Truncated {
		return
	}
	n := bytes.IndexByte(p.Text, '\n') + 1
	if n == 0 || p.From+int64(n) > keep {
		n = 0
		for n < min(len(p.Text)-1, utf8.UTFMax-1) && !utf8.RuneStart(p.Text[n]) {
			n++
		}
	}
	p.skip(n)
}

// endAtLine drops a last line that lacks its end, unless the byte at the offset keep is in that line.
func (p *logPart) endAtLine(keep int64) {
	end := p.From + int64(bytes.LastIndexByte(p.Text, '\n')+1)
	if end > max(keep, p.From) {
		p.endAt(end)
	}
}
