package config

import (
	"fmt"
	"strconv"
	"strings"
)

// sourceDefault is the source of a value that was not set explicitly.
const sourceDefault = "default"

// Problem is a single configuration error.
type Problem struct {
	// Source is where the value came from: "file:line", the name of an
	// environment variable, "--flag" or "default". It is empty if Rule is the whole message.
	Source string
	// Field is the key with its section, such as "network.grpc_port"; empty when
	// the problem is not about one key (bad syntax).
	Field string
	// Value is the value as it was written; empty when there is none.
	Value string
	// Rule describes the constraint that was violated.
	Rule string
}

// String returns the problem on one line.
func (p Problem) String() string {
	var b strings.Builder
	if p.Source != "" {
		b.WriteString(p.Source)
		b.WriteString(": ")
	}
	if p.Field != "" {
		b.WriteString(p.Field)
		if p.Value != "" {
			b.WriteString(" ")
			b.WriteString(strconv.Quote(p.Value))
		}
		b.WriteString(": ")
	}
	b.WriteString(p.Rule)
	return b.String()
}

// Error is returned by the Load and Validate functions. It lists the problems in the file,
// environment, flags and cross-field rules, in that order.
type Error struct {
	Problems []Problem
}

// Error lists the problems, one per line.
func (e *Error) Error() string {
	if len(e.Problems) == 1 {
		return "configuration: " + e.Problems[0].String()
	}
	lines := make([]string, 0, len(e.Problems)+1)
	lines = append(lines, fmt.Sprintf("configuration: %d problems", len(e.Problems)))
	for _, p := range e.Problems {
		lines = append(lines, "  "+p.String())
	}
	return strings.Join(lines, "\n")
}

// asError returns an *Error, or an untyped nil if there are no problems.
func asError(problems []Problem) error {
	if len(problems) == 0 {
		return nil
	}
	return &Error{Problems: problems}
}
