package limit

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

// chunk is small, because each waiting connection holds one that Port.Bytes does not count.
type chunk [4 << 10]byte

var chunks = sync.Pool{New: func() any { return new(chunk) }} //nolint:gochecknoglobals // all ports share the heap

// ReadAll reads r to its end, and returns no data with an error. Use it for large messages on anonymous
// connections, so that the next connection reuses the memory of an evicted one. io.ReadAll would copy the
// partial message instead, and a flood would allocate faster than the garbage collector frees.
func ReadAll(r io.Reader) ([]byte, error) {
	var parts [][]byte
	defer func() {
		for _, p := range parts {
			chunks.Put((*chunk)(p[:cap(p)]))
		}
	}()
	for {
		c, _ := chunks.Get().(*chunk)
		n, err := c.fill(r)
		parts = append(parts, c[:n])
		if errors.Is(err, io.EOF) {
			return bytes.Join(parts, nil), nil
		} else if err != nil {
			return nil, err
		}
	}
}

// fill returns r's own error. With io.ReadFull, a short last chunk would look like a truncated HTTP body.
func (c *chunk) fill(r io.Reader) (n int, err error) {
	for n < len(c) && err == nil {
		var read int
		read, err = r.Read(c[n:])
		n += read
	}
	return n, err
}
