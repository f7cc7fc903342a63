package executor

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// capture stores one output stream of a task. The first wire.MaxTaskOutput bytes stay in memory;
// longer output is also spilled to a file in full. Writes never fail, so a full disk cannot block
// or kill the task. One goroutine writes, and reads start after it has finished.
type capture struct {
	path  string // spill file, created on demand
	head  []byte
	total int64
	file  *os.File
	err   error // why the spill file is incomplete
}

// Write implements io.Writer. It records errors in c.err instead of returning them.
func (c *capture) Write(p []byte) (int, error) {
	n := len(p)
	if c.file == nil && c.err == nil && len(c.head)+n > wire.MaxTaskOutput {
		c.spill()
	}
	if room := wire.MaxTaskOutput - len(c.head); room > 0 {
		c.head = append(c.head, p[:min(room, n)]...)
	}
	if c.file != nil && c.err == nil {
		switch {
		case c.total+int64(n) > MaxSpillBytes:
			c.err = fmt.Errorf("%w: only the first %d bytes were kept", model.ErrTooLarge, c.total)
		default:
			if _, err := c.file.Write(p); err != nil {
				c.err = fmt.Errorf("spill output: %w", err)
			}
		}
	}
	c.total += int64(n)
	return n, nil
}

func (c *capture) spill() {
	f, err := os.OpenFile(c.path, os.O_CREATE|os.O_RDWR|os.O_TRUNC, 0o600)
	if err != nil {
		c.err = fmt.Errorf("spill output: %w", err)
		return
	}
	c.file = f
	if _, err := f.Write(c.head); err != nil {
		c.err = fmt.Errorf("spill output: %w", err)
	}
}

// readAt returns up to limit bytes at offset, or no bytes at EOF.
func (c *capture) readAt(offset int64, limit int) ([]byte, error) {
	if offset < 0 {
		return nil, fmt.Errorf("%w: offset %d", model.ErrInvalid, offset)
	}
	if limit <= 0 || limit > MaxChunkBytes {
		limit = MaxChunkBytes
	}
	if offset < int64(len(c.head)) {
		return c.head[offset:min(offset+int64(limit), int64(len(c.head)))], nil
	}
	if offset >= c.total {
		return nil, nil
	}
	if c.file == nil {
		return nil, c.err
	}
	buf := make([]byte, limit)
	n, err := c.file.ReadAt(buf, offset)
	switch {
	case n > 0, errors.Is(err, io.EOF) && c.err == nil:
		return buf[:n], nil
	case c.err != nil: // the rest was never written
		return nil, c.err
	}
	return nil, fmt.Errorf("read spilled output: %w", err)
}

// discard removes the spill file. It is idempotent.
func (c *capture) discard() error {
	if c.file == nil {
		return nil
	}
	err := errors.Join(c.file.Close(), os.Remove(c.path))
	c.file = nil
	if err != nil {
		return fmt.Errorf("remove spilled output: %w", err)
	}
	return nil
}
