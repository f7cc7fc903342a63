package model

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

const redacted = "*********(redacted)"

// Redact returns a command line for showing: what looks by its name like a
// secret is replaced, in NAME=value and in the word after --name.
func Redact(argv []string) []string {
	out := slices.Clone(argv)
	for i := range out {
		name, _, ok := strings.Cut(argv[i], "=")
		switch {
		case ok && secretName(name):
			out[i] = name + "=" + redacted
		case i > 0 && !strings.Contains(argv[i-1], "=") && strings.HasPrefix(argv[i-1], "-") && secretName(argv[i-1]):
			out[i] = redacted
		}
	}
	return out
}

func secretName(name string) bool {
	if strings.ContainsAny(name, " \t\n") {
		return false // a shell command, not a name
	}
	name = strings.NewReplacer("-", "", "_", "", ".", "").Replace(strings.ToLower(name))
	for _, word := range []string{"secret", "password", "passwd", "token", "accesskey", "apikey", "credential"} {
		if strings.Contains(name, word) {
			return true
		}
	}
	return false
}

// RedactURL returns a URL for showing: without its query, which is the token of
// a presigned one, and without a password.
func RedactURL(raw string) string {
	raw, _, _ = strings.Cut(raw, "?")
	u, err := url.Parse(raw)
	if err != nil {
		return "(not a URL)"
	}
	return u.Redacted()
}

// RedactURLError returns an error of net/url or net/http for showing: its cause
// without the URL. A cause may quote one too, such as that of a bad redirect,
// and ends where the query of that begins.
func RedactURLError(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	if text, _, cut := strings.Cut(err.Error(), "?"); cut {
		return errors.New(text + "?" + redacted)
	}
	return err
}
