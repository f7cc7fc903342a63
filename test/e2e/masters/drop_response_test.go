//go:build e2e

package masters

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/hearthd/hearth/security/tlsconf"
)

// HTTP/2 framing, RFC 9113 sections 4.1 and 6.
const (
	frameHeaderBytes = 9
	frameData        = 0x0
	frameHeaders     = 0x1
	flagEndStream    = 0x1
)

// cutter dials connections that drop the first registration response. The server commits the
// request, but the client never sees the result.
type cutter struct {
	done atomic.Bool   // a response was dropped
	cuts *atomic.Int64 // shared by all cutters
	tls  *tls.Config   // nil for plaintext
}

func (c *cutter) dial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if c.tls != nil { // TLS is added here so that the frames can be inspected
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		own := tlsconf.ForHost(c.tls, host)
		own.NextProtos = []string{"h2"}
		conn = tls.Client(conn, own)
	}
	return &cutConn{Conn: conn, cutter: c, held: map[uint32][]byte{}}, nil
}

var errCut = errors.New("response dropped")

// cutConn forwards complete HTTP/2 frames. It delays a response's headers until the first DATA
// frame shows whether to drop the response.
type cutConn struct {
	net.Conn
	cutter *cutter

	mu    sync.Mutex // for the race detector; reads are never concurrent
	ready bytes.Buffer
	held  map[uint32][]byte
}

// Read implements net.Conn.
func (c *cutConn) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.ready.Len() == 0 {
		if err := c.frame(); err != nil {
			return 0, err
		}
	}
	return c.ready.Read(p)
}

// frame reads one frame into ready, holds it back, or cuts the connection.
func (c *cutConn) frame() error {
	var head [frameHeaderBytes]byte
	if _, err := io.ReadFull(c.Conn, head[:]); err != nil {
		return err
	}
	length := int(head[0])<<16 | int(head[1])<<8 | int(head[2])
	kind, flags := head[3], head[4]
	stream := binary.BigEndian.Uint32(head[5:]) &^ (1 << 31)
	frame := make([]byte, frameHeaderBytes+length)
	copy(frame, head[:])
	if _, err := io.ReadFull(c.Conn, frame[frameHeaderBytes:]); err != nil {
		return err
	}
	held, waits := c.held[stream]
	switch {
	case kind == frameHeaders && flags&flagEndStream == 0 && !c.cutter.done.Load():
		c.held[stream] = frame
		return nil
	case kind == frameData && waits && bytes.Contains(frame[frameHeaderBytes:], []byte("app-")) && c.cutter.done.CompareAndSwap(false, true):
		c.cutter.cuts.Add(1)
		return errors.Join(errCut, c.Conn.Close())
	}
	if waits {
		delete(c.held, stream)
		c.ready.Write(held)
	}
	c.ready.Write(frame)
	return nil
}
