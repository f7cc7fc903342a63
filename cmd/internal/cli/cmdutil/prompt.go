package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/hearthd/hearth/model"
)

// PromptHidden reads a line without echo if standard input is a terminal. The line is empty on EOF or Ctrl-C.
func PromptHidden(s Streams, prompt string) (line string, isTerminal bool, err error) {
	in, ok := s.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", false, nil
	}
	// In raw mode Ctrl-C ends the read, so the terminal is always restored.
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", true, err
	}
	defer func() { _ = term.Restore(int(in.Fd()), before) }()
	line, _ = term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{byteReader{in}, s.Err}, "").ReadPassword(prompt)
	if discardPasted(in) || utf8.RuneCountInString(line) >= maxPromptRunes {
		return "", true, Usagef("the prompt takes one line of under %d characters; "+
			"add <FILE to the command instead", maxPromptRunes)
	}
	return line, true, nil
}

const (
	maxPromptRunes = 4096                   // term.Terminal drops the rest of a line
	pasteGap       = 100 * time.Millisecond // a pause that ends pasted text
)

// byteReader keeps term.Terminal from reading beyond the first line.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }

// discardPasted consumes pending input, which the shell would run, and reports whether it had any text.
func discardPasted(terminal *os.File) (found bool) {
	fd := int(terminal.Fd())
	for buf := make([]byte, maxPromptRunes); ; {
		// On macOS, poll(2) does not support devices.
		var readable unix.FdSet
		readable.Set(fd)
		timeout := unix.NsecToTimeval(pasteGap.Nanoseconds())
		ready, err := unix.Select(fd+1, &readable, nil, nil, &timeout)
		if errors.Is(err, unix.EINTR) {
			continue
		} else if ready <= 0 {
			return found
		}
		n, err := terminal.Read(buf)
		if err != nil {
			return found
		}
		found = found || strings.TrimSpace(string(buf[:n])) != ""
	}
}

// MaxHiddenBytes is enough to tell a value that is too long.
const MaxHiddenBytes = model.MaxSecretBytes + len("\r\n.")

// AskHidden reads from a prompt that does not echo, or else from standard input.
func AskHidden(ctx context.Context, s Streams, prompt string) (string, error) {
	value, prompted, err := PromptHidden(s, prompt)
	if !prompted {
		var data []byte
		data, err = io.ReadAll(io.LimitReader(s.In, int64(MaxHiddenBytes)))
		value = string(data)
	}
	if err != nil {
		return "", fmt.Errorf("read the value: %w", err)
	}
	return value, ctx.Err() // Ctrl-C may have cut a pipe short
}
