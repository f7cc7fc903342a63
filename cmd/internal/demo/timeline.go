package demo

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

// timeline prints events with their elapsed time. It is safe for concurrent use.
type timeline struct {
	start time.Time

	mu sync.Mutex
	w  io.Writer
}

func newTimeline(w io.Writer) *timeline { return &timeline{w: w, start: time.Now()} }

func (t *timeline) logf(format string, args ...any) { t.at(time.Now(), format, args...) }

func (t *timeline) at(when time.Time, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = fmt.Fprintf(t.w, "%8s  %s\n", millis(when.Sub(t.start)), fmt.Sprintf(format, args...))
}

// Write adds the lines of p as events. It receives the stderr of hearth run.
func (t *timeline) Write(p []byte) (int, error) {
	for line := range bytes.Lines(p) {
		t.logf("%s", bytes.TrimSpace(line))
	}
	return len(p), nil
}

// plain prints a line without a timestamp.
func (t *timeline) plain(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = fmt.Fprintf(t.w, format+"\n", args...)
}

func millis(d time.Duration) string { return fmt.Sprintf("%d ms", d.Milliseconds()) }
