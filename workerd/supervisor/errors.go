//go:build linux

package supervisor

import (
	"errors"

	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// Reason classifies a rejected request.
type Reason string

// Reasons, in three groups: the process failed to start, the request is invalid, or the supervisor
// cannot accept it.
const (
	ReasonCommandNotFound Reason = shim.CommandNotFound
	ReasonNotExecutable   Reason = shim.NotExecutable
	ReasonBadDirectory    Reason = shim.BadDirectory
	ReasonOutputFailed    Reason = "output-failed"
	ReasonSpawnFailed     Reason = shim.SpawnFailed

	ReasonInvalid      Reason = "invalid-request"
	ReasonDuplicateKey Reason = "duplicate-key"
	ReasonUnknownKey   Reason = "unknown-key"
	ReasonStillRunning Reason = "still-running"
	ReasonNotRunning   Reason = "not-running"

	ReasonTooMany      Reason = "too-many"
	ReasonShuttingDown Reason = "shutting-down"
	ReasonVersion      Reason = "version"
	ReasonWrongWorker  Reason = "wrong-worker"
	ReasonLeaseOver    Reason = "lease-over"
)

// Error is a rejection from the supervisor. It is sent over the socket as is.
type Error struct {
	Reason Reason `json:"reason"`
	Detail string `json:"detail"`
}

// Error implements the error interface.
func (e *Error) Error() string { return string(e.Reason) + ": " + e.Detail }

// ReasonOf returns the Reason of the *Error in err's chain, or "".
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ""
}

// ErrDisconnected means that the Client's connection closed. The request may or may not have taken
// effect.
var ErrDisconnected = errors.New("supervisor connection closed")

// ErrNoAgent is returned by Server.Run if the agent never connected, disconnected without a Keep,
// or did not return before the Keep expired.
var ErrNoAgent = errors.New("no agent")
