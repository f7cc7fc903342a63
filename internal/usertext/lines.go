package usertext

import (
	"bufio"
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/text/transform"
)

// NewScanner returns the lines of r as they arrive, without their ends. Unlike Decode, it passes invalid bytes on,
// because a line may be the name of a file.
func NewScanner(r io.Reader) *bufio.Scanner {
	sc := bufio.NewScanner(&stream{raw: bufio.NewReader(r)})
	afterCR := false // waiting for the LF would delay the line
	sc.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		start := 0
		if afterCR && bytes.HasPrefix(data, []byte("\n")) {
			start = 1
		}
		line := data[start:]
		if end := bytes.IndexAny(line, "\r\n"); end >= 0 {
			afterCR = line[end] == '\r'
			return start + end + 1, bytes.TrimPrefix(line[:end], []byte(mark)), nil
		}
		if atEOF && len(line) > 0 {
			return len(data), bytes.TrimPrefix(line, []byte(mark)), nil
		}
		return 0, nil, nil
	})
	return sc
}

// stream applies followMark. That waits for three bytes, which would hold back a first line such as "1\n".
type stream struct {
	raw     *bufio.Reader
	decoded io.Reader
}

func (s *stream) Read(p []byte) (int, error) {
	if s.decoded == nil {
		first, err := s.raw.Peek(1)
		if err != nil {
			return 0, err
		}
		s.decoded = s.raw
		if first[0] >= utf8.RuneSelf {
			s.decoded = transform.NewReader(s.raw, followMark())
		}
	}
	return s.decoded.Read(p)
}
