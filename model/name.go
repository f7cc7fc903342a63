package model

import (
	"path"
	"strings"
	"unicode"
)

// ProgramName is the default name of what runs a program: the last part of its path.
// Names are shown to everybody, so a word that may be more than a path, such as an
// assignment or a line for a shell, gives otherwise.
func ProgramName(word, otherwise string) string {
	odd := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+~$", r)
	}
	name := path.Base(word)
	if word == "" || strings.ContainsFunc(word, odd) || len(name) > MaxNameBytes {
		return otherwise
	}
	return name
}
