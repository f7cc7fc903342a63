package model

import (
	"errors"
	"time"
)

// Sentinel errors. Package rpc maps them to status codes and back, so errors.Is works across RPCs.
var (
	ErrNotLeader       = errors.New("not the leader")
	ErrNoLeader        = errors.New("no leader")
	ErrOutcomeUnknown  = errors.New("outcome unknown")
	ErrRequestExpired  = errors.New("request expired")
	ErrNotFound        = errors.New("not found")
	ErrInvalid         = errors.New("invalid")
	ErrRejected        = errors.New("rejected")
	ErrConflict        = errors.New("conflict")
	ErrTooLarge        = errors.New("too large")
	ErrUnavailable     = errors.New("unavailable")
	ErrForeignCluster  = errors.New("cluster ID mismatch")
	ErrStaleEpoch      = errors.New("recovery epoch mismatch")
	ErrDeclaredDead    = errors.New("declared dead")
	ErrUnauthenticated = errors.New("unauthenticated")
	ErrEnded           = errors.New("already terminated")
	ErrOverloaded      = errors.New("overloaded")
)

// OverloadedError reports that a server is working, but has refused a request to protect itself or other users.
// The request had no effect. The error matches ErrOverloaded and ErrUnavailable.
type OverloadedError struct {
	Reason string
	// RetryAfter is how long the client should wait before it sends the request again.
	RetryAfter time.Duration
}

// Error renders the reason.
func (e *OverloadedError) Error() string { return ErrOverloaded.Error() + ": " + e.Reason }

// Unwrap returns ErrOverloaded and ErrUnavailable.
func (e *OverloadedError) Unwrap() []error { return []error{ErrOverloaded, ErrUnavailable} }

// RetryAfter returns the delay that the OverloadedError in err asks for, or 0 if err has none.
func RetryAfter(err error) time.Duration {
	if overloaded, ok := errors.AsType[*OverloadedError](err); ok {
		return overloaded.RetryAfter
	}
	return 0
}

// Rejection is the reason the FSM rejected a command or a placement. A rejected command has no
// effect.
type Rejection string

// Rejections.
const (
	RejectNone            Rejection = ""
	RejectInvalid         Rejection = "INVALID"
	RejectRequestExpired  Rejection = "REQUEST_EXPIRED"
	RejectUnknownJob      Rejection = "UNKNOWN_JOB"
	RejectJobEnded        Rejection = "JOB_ENDED"
	RejectBadToken        Rejection = "BAD_TOKEN"
	RejectUnknownWorker   Rejection = "UNKNOWN_WORKER"
	RejectWorkerNotAlive  Rejection = "WORKER_NOT_ALIVE"
	RejectIncarnation     Rejection = "STALE_INCARNATION"
	RejectEvidence        Rejection = "STALE_EVIDENCE"
	RejectUnknownExecutor Rejection = "UNKNOWN_EXECUTOR"
	RejectDoesNotFit      Rejection = "DOES_NOT_FIT"
	RejectOverTarget      Rejection = "OVER_TARGET"
	RejectOverCores       Rejection = "OVER_CORES_MAX"
	RejectBlocked         Rejection = "BLOCKED"
	RejectTransition      Rejection = "ILLEGAL_TRANSITION"
	RejectUnknownSetting  Rejection = "UNKNOWN_SETTING"
	RejectInitialised     Rejection = "ALREADY_INITIALISED"
	RejectUnknownMaster   Rejection = "UNKNOWN_MASTER"
	RejectMasterRemoved   Rejection = "MASTER_REMOVED"
	RejectNotOwner        Rejection = "NOT_OWNER"
	RejectCertificate     Rejection = "OTHER_CERTIFICATE"
	RejectUnknownToken    Rejection = "UNKNOWN_TOKEN"
	RejectTokenExists     Rejection = "TOKEN_EXISTS"
	RejectNameTaken       Rejection = "NAME_TAKEN"
	RejectNoInput         Rejection = "NO_INPUT"
	RejectUnknownSecret   Rejection = "UNKNOWN_SECRET"
	RejectTooMany         Rejection = "TOO_MANY"
	RejectAttempt         Rejection = "STALE_ATTEMPT"
	RejectGang            Rejection = "GANG"
	RejectQuota           Rejection = "QUOTA"
	RejectQueueAccess     Rejection = "QUEUE_ACCESS"
	RejectQueueInUse      Rejection = "QUEUE_IN_USE"
	RejectFeatureLevel    Rejection = "FEATURE_LEVEL"
	RejectUnknownSchedule Rejection = "UNKNOWN_SCHEDULE"
	RejectJobActive       Rejection = "JOB_ACTIVE"
)

// Err returns a *RejectedError with the given text, or nil for RejectNone.
func (r Rejection) Err(text string) error {
	if r == RejectNone {
		return nil
	}
	return &RejectedError{Reason: r, Text: text}
}

// RejectedError reports that the FSM rejected a command.
type RejectedError struct {
	Reason Rejection
	Text   string
}

// Error renders the reason and the text.
func (e *RejectedError) Error() string {
	if e.Text == "" {
		return string(e.Reason)
	}
	return e.Text + " (" + string(e.Reason) + ")"
}

// Unwrap returns the sentinel error that corresponds to Reason.
func (e *RejectedError) Unwrap() error {
	switch e.Reason {
	case RejectInvalid, RejectUnknownSetting:
		return ErrInvalid
	case RejectRequestExpired:
		return ErrRequestExpired
	case RejectUnknownJob, RejectUnknownWorker, RejectUnknownExecutor, RejectUnknownMaster,
		RejectUnknownToken, RejectUnknownSecret, RejectUnknownSchedule:
		return ErrNotFound
	case RejectJobEnded:
		return ErrEnded
	case RejectBadToken:
		return ErrUnauthenticated
	case RejectWorkerNotAlive, RejectIncarnation, RejectEvidence, RejectDoesNotFit,
		RejectOverTarget, RejectOverCores, RejectBlocked, RejectTransition, RejectInitialised, RejectTokenExists,
		RejectAttempt, RejectGang, RejectQueueInUse, RejectJobActive, RejectNameTaken:
		return ErrConflict
	case RejectTooMany, RejectQuota:
		return ErrTooLarge
	case RejectNone, RejectMasterRemoved, RejectNotOwner, RejectCertificate, RejectQueueAccess, RejectFeatureLevel,
		RejectNoInput:
	}
	return ErrRejected
}
