package jobwatch

import (
	"io"
	"os"
	"slices"
	"sync"

	"github.com/mattn/go-runewidth"
	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// eraseLive erases from the start of the cursor's row to the end of the screen. The cursor rests at the start of the
// live line, so this also works after a narrower window has wrapped that line.
const eraseLive = "\r\x1b[J"

// Console shares stdout and stderr between a job's output, Hearth's notices and, on a terminal, a live line below
// both. It is safe for concurrent use.
type Console struct {
	cmdutil.Streams // all output must go through these

	stderr io.Writer
	// columns returns the width of the terminal, or 0 while the live line must not be drawn. It is nil if the console
	// has no live line.
	columns func() int

	mu      sync.Mutex
	live    string
	drawn   bool // live is on the screen
	midLine bool // the job's last line is unfinished, as a progress bar is, so the live line would overwrite it
}

// NewConsole wraps s. The console has a live line only if stderr is a terminal and stdout is not a pipe.
func NewConsole(s cmdutil.Streams) *Console {
	c := &Console{stderr: cmdutil.Verbatim(s.Err)}
	f, isFile := c.stderr.(*os.File)
	// The reader of a pipe, such as tee or less, writes to the terminal at times that this process cannot know.
	if isFile && IsTerminal(f) && !isPipe(s.Out) && !slices.Contains(s.Env, "TERM=dumb") {
		c.columns = func() int { return foregroundColumns(int(f.Fd())) }
	}
	c.Streams = s.Wrap(func(w io.Writer) io.Writer { return consoleWriter{c: c, w: w, shared: true} })
	bothOnScreen := IsTerminal(s.Out) && IsTerminal(c.stderr)
	c.Out = consoleWriter{c: c, w: s.Out, shared: s.Merged || bothOnScreen}
	return c
}

// IsTerminal reports whether w is a terminal, or a stream of a Console that leads to one.
func IsTerminal(w io.Writer) bool {
	if wrapped, ok := w.(consoleWriter); ok {
		w = wrapped.w
	}
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func isPipe(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0
}

// foregroundColumns returns the width of a terminal, or 0 if this process runs in its background.
func foregroundColumns(fd int) int {
	if group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && group != unix.Getpgrp() {
		return 0
	}
	if columns, _, err := term.GetSize(fd); err == nil && columns > 0 {
		return columns
	}
	return 80
}

// HasLiveLine reports whether the console can show a live line.
func (c *Console) HasLiveLine() bool { return c.columns != nil }

// setLive replaces the live line, or removes it if text is empty. text must have no control characters.
func (c *Console) setLive(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live = text
	c.draw(text)
}

// draw puts text in the place of the live line, in one write so that it does not flicker. The caller holds mu.
func (c *Console) draw(text string) {
	if !c.HasLiveLine() || c.midLine {
		return
	}
	columns := c.columns()
	switch {
	case columns == 0: // the screen belongs to the shell
	case text != "":
		// Some terminals wrap as soon as the last column is filled.
		_, _ = io.WriteString(c.stderr, eraseLive+runewidth.Truncate(text, columns-1, "...")+"\r")
	case c.drawn:
		_, _ = io.WriteString(c.stderr, eraseLive)
	}
	c.drawn = columns > 0 && text != ""
}

func (c *Console) isMidLine() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.midLine
}

// EndLine ends the job's last line if that is unfinished, so that a notice can follow.
func (c *Console) EndLine() {
	if c.isMidLine() {
		_, _ = io.WriteString(c.Err, "\n")
	}
}

type consoleWriter struct {
	c      *Console
	w      io.Writer
	shared bool // w has the same destination as stderr
}

func (w consoleWriter) Write(p []byte) (int, error) {
	c := w.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !w.shared || len(p) == 0 {
		return w.w.Write(p)
	}
	c.draw("")
	n, err := w.w.Write(p)
	c.midLine = p[len(p)-1] != '\n'
	c.draw(c.live)
	return n, err
}

// Serialized returns streams that are safe for concurrent use.
func Serialized(s cmdutil.Streams) cmdutil.Streams { return NewConsole(s).Streams }
