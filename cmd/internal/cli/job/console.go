package job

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

// console shares stdout and stderr between a job's output, Hearth's notices and, on a terminal, a live line below
// both. It is safe for concurrent use.
type console struct {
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

func newConsole(s cmdutil.Streams) *console {
	c := &console{stderr: cmdutil.Verbatim(s.Err)}
	f, isFile := c.stderr.(*os.File)
	// The reader of a pipe, such as tee or less, writes to the terminal at times that this process cannot know.
	if isFile && isTerminal(f) && !isPipe(s.Out) && !slices.Contains(s.Env, "TERM=dumb") {
		c.columns = func() int { return foregroundColumns(int(f.Fd())) }
	}
	c.Streams = s.Wrap(func(w io.Writer) io.Writer { return consoleWriter{c: c, w: w, shared: true} })
	bothOnScreen := isTerminal(s.Out) && isTerminal(c.stderr)
	c.Out = consoleWriter{c: c, w: s.Out, shared: s.Merged || bothOnScreen}
	return c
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

func (c *console) hasLiveLine() bool { return c.columns != nil }

// setLive replaces the live line, or removes it if text is empty. text must have no control characters.
func (c *console) setLive(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live = text
	c.draw(text)
}

// draw puts text in the place of the live line, in one write so that it does not flicker. The caller holds mu.
func (c *console) draw(text string) {
	if !c.hasLiveLine() || c.midLine {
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

func (c *console) isMidLine() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.midLine
}

// endLine ends the job's last line if that is unfinished, so that a notice can follow.
func (c *console) endLine() {
	if c.isMidLine() {
		_, _ = io.WriteString(c.Err, "\n")
	}
}

type consoleWriter struct {
	c      *console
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

// serialized returns streams that are safe for concurrent use.
func serialized(s cmdutil.Streams) cmdutil.Streams { return newConsole(s).Streams }
