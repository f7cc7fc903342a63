package web

import (
	"bytes"
	"errors"
	"regexp"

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

// dropUnfinishedColor leaves a color code that the end of p divides to the next read.
func (p *logPart) dropUnfinishedColor() {
	if at := unfinishedColor.FindIndex(p.Text); at != nil {
		p.endAt(p.From + int64(at[0]))
	}
}

// endAt drops the text from an offset on.
func (p *logPart) endAt(offset int64) {
	if offset < p.To {
		p.To = max(offset, p.From)
		p.Text = p.Text[:p.To-p.From]
	}
}

// startAtLine drops the first line, which may lack its beginning, unless the byte at the offset keep is in that line.
func (p *logPart) startAtLine(keep int64) {
	n := int64(bytes.IndexByte(p.Text, '\n') + 1)
	if p.From > 0 && !p.Truncated && p.From+n <= keep {
		p.From, p.Text = p.From+n, p.Text[n:]
	}
}

// endAtLine drops a last line that lacks its end, unless the byte at the offset keep is in that line.
func (p *logPart) endAtLine(keep int64) {
	end := p.From + int64(bytes.LastIndexByte(p.Text, '\n')+1)
	if end > max(keep, p.From) {
		p.endAt(end)
	}
}
