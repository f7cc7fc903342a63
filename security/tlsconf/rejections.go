package tlsconf

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Rejected peers keep retrying, and anyone can connect, so warnings are limited per interval.
const (
	rejectionInterval    = 10 * time.Minute
	maxRejectionWarnings = 64
)

// RejectionLog logs why a server rejected connections. A TLS alert carries no reason, so the peer
// cannot tell. It is safe for concurrent use.
type RejectionLog struct {
	log hclog.Logger

	mu     sync.Mutex
	since  time.Time
	warned map[string]bool // by host and reason
}

// NewRejectionLog returns a RejectionLog that writes to log.
func NewRejectionLog(log hclog.Logger) *RejectionLog {
	return &RejectionLog{log: log, warned: make(map[string]bool)}
}

// Add logs the error of a failed handshake. It warns once per host and reason in ten minutes.
// Repetitions and network errors, which every port probe causes, go to the debug level.
func (l *RejectionLog) Add(peer net.Addr, err error) {
	var network net.Error
	level := hclog.Debug
	disconnected := errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if !disconnected && l.first(peer, err) {
		level = hclog.Warn
	}
	l.log.Log(level, "connection rejected", "peer", peer.String(), "err", err)
}

func (l *RejectionLog) first(peer net.Addr, err error) bool {
	host, _, _ := net.SplitHostPort(peer.String())
	key := host + " " + err.Error()
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) >= rejectionInterval {
		l.since = time.Now()
		clear(l.warned)
	}
	if l.warned[key] || len(l.warned) >= maxRejectionWarnings {
		return false
	}
	l.warned[key] = true
	return true
}

// ConnState is an http.Server hook that adds failed handshakes.
func (l *RejectionLog) ConnState(conn net.Conn, state http.ConnState) {
	secured, ok := conn.(interface{ Handshake() error }) // a *tls.Conn, which may be wrapped
	if !ok || state != http.StateClosed {
		return
	}
	if err := secured.Handshake(); err != nil { // returns the result of the server's handshake
		l.Add(conn.RemoteAddr(), err)
	}
}
