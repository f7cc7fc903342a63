package safetext

import "strings"

// IsShellWord reports whether bash, zsh and fish all take s literally without quotes, and a command would not take
// it for a flag.
func IsShellWord(s string) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_+./-"
	return s != "" && s[0] != '-' && strings.Trim(s, plain) == ""
}

// ShellWord returns s as one argument of a command that the reader may paste into bash, zsh or fish. It returns the
// placeholder, such as NAME, if single quotes are not enough: fish has escapes within them, a backquote would seem to
// end the command in a message, and a leading "-" starts a flag.
func ShellWord(s, placeholder string) string {
	switch {
	case IsShellWord(s):
		return s
	case strings.ContainsAny(s, "'\\`"), strings.HasPrefix(s, "-"), Line(s) != s:
		return placeholder
	}
	return "'" + s + "'"
}
