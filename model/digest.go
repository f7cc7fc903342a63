package model

import (
	"encoding/hex"
	"fmt"
	"path"
	"strings"
	"unicode"
)

// MaxArtifactBytes bounds one artifact.
const MaxArtifactBytes = 8 << 30

// DigestBytes is the length of a hex-encoded SHA-256 digest.
const DigestBytes = 64

// ValidDigest checks a SHA-256 digest in lower-case hexadecimal; wraps
// ErrInvalid.
func ValidDigest(digest string) error {
	_, err := hex.DecodeString(digest)
	if err != nil || len(digest) != DigestBytes || strings.ToLower(digest) != digest {
		return fmt.Errorf("%w: digest %q: must be SHA-256 as %d lower-case hexadecimal digits",
			ErrInvalid, digest, DigestBytes)
	}
	return nil
}

// ProgramName returns the base name of word, for use as a default application name. It returns
// otherwise if word is not a plain path: names are public, and an assignment or shell command may
// contain secrets.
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
