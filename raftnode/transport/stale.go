package transport

import (
	"errors"
	"io"
	"net"
	"syscall"
)

// dialError marks a failure to establish a connection.
type dialError struct{ error }

func (u dialError) Unwrap() error { return u.error }

// retryStale retries an RPC that failed on a pooled connection to a peer that has since restarted.
// Raft does not retry a vote request within an election. The RPC may be delivered twice.
func retryStale(send func() error) error {
	var err error
	for range PoolSize + 1 {
		if err = send(); !isStale(err) {
			return err
		}
	}
	return err
}

// isStale reports whether the peer closed or reset an established connection.
func isStale(err error) bool {
	var dial dialError
	var op *net.OpError
	switch {
	case err == nil, errors.As(err, &dial):
		return false
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return true
	}
	closedByPeer := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	return errors.As(err, &op) && closedByPeer
}
