package cmdutil

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Streams are a command's standard streams and environment.
type Streams struct {
	In  io.Reader
	Out io.Writer
	Err io.Writer
	Env []string

	Args []string // the command line without the program, for messages that suggest another

	Dialer rpc.DialFunc     // dials masters; nil means TCP
	Wall   func() time.Time // the wall clock of hearth master; nil means time.Now

	// Merged is set if Out and Err are the same terminal, pipe or file.
	Merged bool
}

// ForCommand prepares the streams for one command line. It sets Merged, and makes Err add the user's choice of
// cluster to the commands that messages suggest; see Verbatim.
func (s Streams) ForCommand() Streams {
	s.Merged = os.SameFile(fileInfo(s.Out), fileInfo(s.Err))
	s.Err = hintWriter{s.Err, &hints{}}
	return s
}

// fileInfo returns nil unless w is an open file.
func fileInfo(w io.Writer) (info os.FileInfo) {
	if f, ok := w.(*os.File); ok {
		info, _ = f.Stat()
	}
	return info
}

// Wrap returns streams whose output passes through wrap, also that to Verbatim(s.Err).
func (s Streams) Wrap(wrap func(io.Writer) io.Writer) Streams {
	s.Out, s.Err = wrap(s.Out), withHintsOf(s.Err, wrap(Verbatim(s.Err)))
	return s
}

// Interactive reports whether stdin is a terminal.
func (s Streams) Interactive() bool {
	f, ok := s.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Confirm prompts for confirmation unless yes is set. It returns an error if the user declines or
// stdin is not a terminal.
func Confirm(s Streams, yes bool, command, question string) error {
	if yes {
		return nil
	}
	if !s.Interactive() {
		return Usagef("%s: cannot prompt for confirmation without a terminal; pass --yes", command)
	}
	_, _ = fmt.Fprintf(s.Err, "%s [y/N] ", question)
	line, _ := bufio.NewReader(s.In).ReadString('\n') // EOF means no
	if input := strings.ToLower(strings.TrimSpace(line)); input != "y" && input != "yes" {
		return fmt.Errorf("%w: nothing was changed", model.ErrRejected)
	}
	return nil
}
