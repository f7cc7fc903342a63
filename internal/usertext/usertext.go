package usertext

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// TooLargeError reports input of more than Limit bytes.
type TooLargeError struct{ Limit int64 }

func (e TooLargeError) Error() string {
	size := fmt.Sprintf("%d bytes", e.Limit)
	if e.Limit%(1<<20) == 0 {
		size = fmt.Sprintf("%d MiB", e.Limit>>20)
	} else if e.Limit%(1<<10) == 0 {
		size = fmt.Sprintf("%d KiB", e.Limit>>10)
	}
	return "must be at most " + size + "; check that it is the right file"
}

// ReadFile is Read for a file or a named pipe. Its errors name the path, and match fs.ErrNotExist if that is missing.
func ReadFile(path string, limit int64) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := Read(f, limit)
	if _, namesPath := errors.AsType[*fs.PathError](err); err != nil && !namesPath {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, err
}

// Read is Decode for all of r. It returns a TooLargeError as soon as it has read more than limit bytes, which are
// counted before decoding.
func Read(r io.Reader, limit int64) (string, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return "", err
	}
	if int64(len(data)) > limit {
		return "", TooLargeError{limit}
	}
	return Decode(data)
}

// Decode returns data as text. Its error names the first line that is not text, but never quotes the line, which may
// hold a password. The caller adds the name of the file.
func Decode(data []byte) (string, error) {
	decoded, _, err := transform.Bytes(transform.Chain(followMark(), encoding.UTF8Validator), data)
	text := unixLines(decoded) // after an error, the part before the invalid byte
	// UTF-16 without a mark, and UTF-32, pass as valid text with a NUL beside each letter.
	text, _, hasNUL := strings.Cut(text, "\x00")
	if err == nil && !hasNUL {
		return text, nil
	}
	cause := "is not valid UTF-8"
	if hasNUL {
		cause = "has a NUL byte, which text in UTF-8 never has"
	}
	return "", fmt.Errorf("line %d %s; save the file as UTF-8", strings.Count(text, "\n")+1, cause)
}

// Lenient is Decode for a search that must not fail, or for a format in which invalid bytes can be harmless. It
// replaces them with U+FFFD, and keeps NUL bytes.
func Lenient(data []byte) string {
	decoded, _, _ := transform.Bytes(transform.Chain(followMark(), unicode.UTF8.NewDecoder()), data) // neither fails
	return unixLines(decoded)
}

// followMark removes a byte order mark and converts UTF-16 to UTF-8. It passes all other bytes on unchecked.
func followMark() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

func unixLines(text []byte) string {
	return strings.ReplaceAll(strings.ReplaceAll(string(text), "\r\n", "\n"), "\r", "\n")
}
