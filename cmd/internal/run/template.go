package run

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Template is text with GNU parallel's placeholders:
//
//	{}    the input            {/}   its last path component
//	{.}   without extension    {//}  its directory
//	{#}   the task's number    {/.}  {/} without extension
//	{%}   the task's slot
//
// With several inputs, a placeholder expands to all of them, separated by spaces. A leading number,
// as in {2} or {2/.}, selects one. A negative number counts from the last input.
type Template struct {
	parts []part
	quote bool // inputs are quoted for the shell
}

// part is literal text or a placeholder.
type part struct {
	text     string // as written
	kind     string
	position int // 0 selects all inputs
}

// Placeholder kinds, as written between the braces.
const (
	kindNoExt   = "."
	kindBase    = "/"
	kindDir     = "//"
	kindBaseExt = "/."
	kindSeq     = "#"
	kindSlot    = "%"
	kindLiteral = "literal"
)

// placeholders matches everything that GNU parallel replaces by default, including Perl
// expressions. Other braces are literal text.
var placeholders = regexp.MustCompile(`(?s)\{(?:(-?\d+)\s*)?(|\.|/|//|/\.|#|%|=.*?=)\}`)

// ParseTemplate parses a shell command, appending " {}" if it has no placeholder. Errors wrap
// model.ErrInvalid.
func ParseTemplate(s string) (Template, error) {
	if strings.TrimSpace(s) == "" {
		return Template{}, fmt.Errorf("command: %w: must not be empty", model.ErrInvalid)
	}
	if strings.ContainsRune(s, 0) {
		return Template{}, fmt.Errorf("command: %w: must not contain a NUL byte", model.ErrInvalid)
	}
	if !placeholders.MatchString(s) {
		s += " {}"
	}
	t, err := parsePlaceholders(s)
	if err != nil {
		return t, fmt.Errorf("command: %w", err)
	}
	// As in GNU parallel, a placeholder in the first word makes the inputs shell code.
	t.quote = strings.ContainsAny(t.parts[0].text, " \t\n=")
	return t, nil
}

// parsePlaceholders splits s into parts, of which the first is literal.
func parsePlaceholders(s string) (Template, error) {
	var t Template
	end := 0
	for _, m := range placeholders.FindAllStringSubmatchIndex(s, -1) {
		p := part{text: s[m[0]:m[1]], kind: s[m[4]:m[5]]}
		if strings.HasPrefix(p.kind, "=") {
			return t, fmt.Errorf("%w: %s: Perl expressions are not supported; "+
				"use the shell, as in x={}; echo ${x%%.*}", model.ErrInvalid, p.text)
		}
		if m[2] >= 0 {
			var err error
			p.position, err = strconv.Atoi(s[m[2]:m[3]])
			if err != nil || p.position == 0 || p.kind == kindSeq || p.kind == kindSlot {
				return t, fmt.Errorf("%w: %s is not supported: positions start at 1 and do not apply to {#} or {%%}",
					model.ErrInvalid, p.text)
			}
		}
		t.parts = append(t.parts, part{kind: kindLiteral, text: s[end:m[0]]}, p)
		end = m[1]
	}
	t.parts = append(t.parts, part{kind: kindLiteral, text: s[end:]})
	return t, nil
}

// checkPositions rejects a placeholder that needs more than n inputs or columns. GNU parallel drops such a column,
// which shifts the command's other arguments.
func (t Template) checkPositions(n int, columns bool) error {
	for _, p := range t.parts {
		switch needed := max(p.position, -p.position); {
		case needed <= n:
		case columns:
			return fmt.Errorf("%w: %s needs %d columns, but the input has %d; check that --colsep is its separator",
				model.ErrInvalid, p.text, needed, n)
		default:
			return fmt.Errorf("%w: %s refers to input source %d, but only %d given; "+
				"add a list after ::: or split inputs with --colsep",
				model.ErrInvalid, p.text, p.position, n)
		}
	}
	return nil
}

func (t Template) usesSlot() bool {
	for _, p := range t.parts {
		if p.kind == kindSlot {
			return true
		}
	}
	return false
}

// Expand replaces the placeholders.
func (t Template) Expand(inputs []string, seq int, slot string) string {
	var b strings.Builder
	for _, p := range t.parts {
		switch p.kind {
		case kindLiteral:
			b.WriteString(p.text)
		case kindSeq:
			b.WriteString(strconv.Itoa(seq))
		case kindSlot:
			b.WriteString(slot)
		default:
			for i, in := range p.selected(inputs) {
				if i > 0 {
					b.WriteByte(' ')
				}
				in = transform(p.kind, in)
				if t.quote {
					in = Quote(in)
				}
				b.WriteString(in)
			}
		}
	}
	return b.String()
}

// selected returns the inputs that a placeholder stands for.
func (p part) selected(inputs []string) []string {
	i := p.position - 1
	if p.position < 0 {
		i = len(inputs) + p.position
	}
	switch {
	case p.position == 0:
		return inputs
	case i < 0 || i >= len(inputs):
		return nil
	}
	return inputs[i : i+1]
}

// transform applies a path placeholder as GNU parallel does.
func transform(kind, s string) string {
	switch kind {
	case kindNoExt:
		return withoutExt(s)
	case kindBase:
		return s[strings.LastIndexByte(s, '/')+1:]
	case kindBaseExt:
		return withoutExt(s[strings.LastIndexByte(s, '/')+1:])
	case kindDir:
		return dirname(s)
	}
	return s
}

// dirname is dirname(1). Unlike path.Dir, it does not clean the result.
func dirname(s string) string {
	dir := strings.TrimRight(s, "/")
	dir = strings.TrimRight(dir[:strings.LastIndexByte(dir, '/')+1], "/")
	switch {
	case dir != "":
		return dir
	case strings.HasPrefix(s, "/"):
		return "/"
	}
	return "."
}

func withoutExt(s string) string {
	dot := strings.LastIndexByte(s, '.')
	if dot < 0 || dot < strings.LastIndexByte(s, '/') {
		return s
	}
	return s[:dot]
}

// Quote quotes s as a single POSIX shell word. It spells the word as GNU parallel does, so that
// either program can resume the other's job log.
func Quote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_+./-"
	special := func(r rune) bool { return !strings.ContainsRune(plain, r) }
	switch {
	case s == "":
		return "''"
	case !strings.ContainsFunc(s, special):
		return s
	}
	quoted := "'" + strings.ReplaceAll(s, "'", `'"'"'`) + "'"
	return strings.TrimSuffix(strings.TrimPrefix(quoted, "''"), "''")
}

// QuoteAll returns argv as a command line for a shell.
func QuoteAll(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		words[i] = Quote(arg)
	}
	return strings.Join(words, " ")
}
