package usertext

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// mark is the byte order mark. `cat a.pem b.pem` leaves that of the second file at the start of a line.
const mark = "\ufeff"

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
func ReadFile(path string, limit int64, comments ...*regexp.Regexp) (string, error) {
	data, err := ReadFileBytes(path, limit)
	if err != nil {
		return "", err
	}
	text, err := Decode(data, comments...)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// ReadFileBytes is ReadFile without Decode, for a caller that decodes the bytes later.
func ReadFileBytes(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := readBytes(f, limit)
	if _, namesPath := errors.AsType[*fs.PathError](err); err != nil && !namesPath {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, err
}

// MaxSettingsBytes limits the settings of other programs, such as .gitignore and pip.conf.
const MaxSettingsBytes = 1 << 20

// ReadSettings returns the bytes of another program's settings. As for that program, a file that is missing or
// unreadable is empty, so the only error is a TooLargeError.
func ReadSettings(path string) ([]byte, error) {
	data, err := ReadFileBytes(path, MaxSettingsBytes)
	if _, tooLarge := errors.AsType[TooLargeError](err); tooLarge {
		return nil, err
	}
	return data, nil
}

// Read is Decode for all of r. It returns a TooLargeError as soon as it has read more than limit bytes, which are
// counted before decoding.
func Read(r io.Reader, limit int64, comments ...*regexp.Regexp) (string, error) {
	data, err := readBytes(r, limit)
	if err != nil {
		return "", err
	}
	return Decode(data, comments...)
}

func readBytes(r io.Reader, limit int64) ([]byte, error) {
	if IsLarger(r, limit) {
		return nil, TooLargeError{limit}
	}
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, TooLargeError{limit}
	}
	return data, nil
}

// IsLarger reports whether r is a regular file of more than limit bytes, which can be refused without reading it.
func IsLarger(r io.Reader, limit int64) bool {
	f, ok := r.(fs.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular() && info.Size() > limit
}

// HashComment matches a comment from "#" to the end of its line, as in a shell script or a requirements file.
var HashComment = regexp.MustCompile(`(?m)(^|[ \t])#.*`)

// Decode returns data as text. Its error names the first line that is not text, but never quotes the line, which may
// hold a password. The caller adds the name of the file.
//
// comments match the parts of a line that the caller ignores. Invalid bytes are harmless there, and become U+FFFD.
func Decode(data []byte, comments ...*regexp.Regexp) (string, error) {
	text := follow(data)
	checked := text
	if !utf8.ValidString(text) {
		for _, comment := range comments {
			checked = comment.ReplaceAllString(checked, "")
		}
	}
	number := 0
	for line := range strings.Lines(checked) {
		number++
		// UTF-16 without a mark, and UTF-32, can pass as valid text with a NUL beside each letter.
		if strings.Contains(line, "\x00") {
			return "", fmt.Errorf("line %d has a NUL byte, so it is not text in UTF-8; save the file as UTF-8", number)
		} else if !utf8.ValidString(line) {
			return "", fmt.Errorf("line %d is not valid UTF-8; save the file as UTF-8", number)
		}
	}
	return strings.ToValidUTF8(text, "\ufffd"), nil
}

// Lenient is Decode for a search that must not fail, or for a format in which invalid bytes can be harmless. It
// replaces them with U+FFFD, and keeps NUL bytes.
func Lenient(data []byte) string { return strings.ToValidUTF8(follow(data), "\ufffd") }

// followMark removes a byte order mark and converts UTF-16 to UTF-8. It passes all other bytes on unchecked.
func followMark() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

func follow(data []byte) string {
	decoded, _, _ := transform.Bytes(followMark(), data) // it replaces what it cannot convert
	text := strings.ReplaceAll(strings.ReplaceAll(string(decoded), "\r\n", "\n"), "\r", "\n")
	return strings.ReplaceAll(text, "\n"+mark, "\n")
}
