package logsearch

import (
	"bytes"
	"regexp"
	"regexp/syntax"
	"slices"
	"unicode"
	"unicode/utf8"
)

// maxLiterals is the number of texts beyond which looking for each is slower than the regular expression.
const maxLiterals = 16

// Regexp returns a pattern with the matches of re. It runs re only on the lines that contain one of the texts without
// which re cannot match, because package regexp does that only for a common prefix. The pattern is not safe for
// concurrent use.
func Regexp(re *regexp.Regexp) Pattern {
	tree, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil {
		return re
	}
	literals := requiredLiterals(tree)
	if len(literals) == 0 || len(literals) > maxLiterals {
		return re
	}
	return &filteredPattern{re: re, literals: literals}
}

// literal is a text in an expression. If it ignores case, it is in lower case, and is ASCII.
type literal struct {
	text        []byte
	ignoresCase bool
}

type filteredPattern struct {
	re       *regexp.Regexp
	literals []literal
	folded   []byte // reused for each line
}

func (p *filteredPattern) FindAllIndex(line []byte, n int) [][]int {
	p.folded = p.folded[:0]
	for _, l := range p.literals {
		text := line
		if l.ignoresCase {
			if len(p.folded) == 0 {
				p.folded = foldCase(append(p.folded, line...))
			}
			text = p.folded
		}
		if bytes.Contains(text, l.text) {
			return p.re.FindAllIndex(line, n)
		}
	}
	return nil
}

// requiredLiterals returns texts of which every match of re contains at least one, or nil if it finds none.
func requiredLiterals(re *syntax.Regexp) (literals []literal) {
	switch re.Op { //nolint:exhaustive // the other operators require no text
	case syntax.OpLiteral:
		return literalOf(re)
	case syntax.OpCapture, syntax.OpPlus:
		return requiredLiterals(re.Sub[0])
	case syntax.OpConcat:
		for _, part := range re.Sub {
			if own := requiredLiterals(part); shortest(own) > shortest(literals) {
				literals = own
			}
		}
	case syntax.OpAlternate:
		for _, alternative := range re.Sub {
			own := requiredLiterals(alternative)
			if own == nil {
				return nil
			}
			literals = append(literals, own...)
		}
	}
	return literals
}

// literalOf returns the longest part of a literal that a search for bytes finds wherever the expression does.
func literalOf(re *syntax.Regexp) []literal {
	ignoresCase := re.Flags&syntax.FoldCase != 0
	unsearchable := func(r rune) bool {
		// k and s also match the Kelvin sign and the long s, and RuneError matches every invalid byte.
		hasOtherForms := r >= utf8.RuneSelf || unicode.ToLower(r) == 'k' || unicode.ToLower(r) == 's'
		foldsBeyondASCII := ignoresCase && hasOtherForms
		return foldsBeyondASCII || r == utf8.RuneError
	}
	parts := bytes.FieldsFunc([]byte(string(re.Rune)), unsearchable)
	if len(parts) == 0 {
		return nil
	}
	text := slices.MaxFunc(parts, func(a, b []byte) int { return len(a) - len(b) })
	if ignoresCase {
		text = foldCase(text)
	}
	return []literal{{text, ignoresCase}}
}

func shortest(literals []literal) (n int) {
	for i, l := range literals {
		if i == 0 || len(l.text) < n {
			n = len(l.text)
		}
	}
	return n
}
