package api

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// ErrorCode tells a program why a request has failed. Unlike the message, it stays the same between releases.
type ErrorCode string

// The error codes, which docs/reference/api.md explains.
const (
	CodeInvalid         ErrorCode = "invalid"
	CodeTooLarge        ErrorCode = "too_large"
	CodeUnauthenticated ErrorCode = "unauthenticated"
	CodeRejected        ErrorCode = "rejected"
	CodeNotFound        ErrorCode = "not_found"
	CodeUnknownJob      ErrorCode = "unknown_job"
	CodeConflict        ErrorCode = "conflict"
	CodeOverloaded      ErrorCode = "overloaded"
	CodeUnavailable     ErrorCode = "unavailable"
	CodeOutcomeUnknown  ErrorCode = "outcome_unknown"
	CodeTimeout         ErrorCode = "timeout"
	CodeCanceled        ErrorCode = "canceled"
	CodeFailed          ErrorCode = "failed"
)

// CodeOf classifies an error by the sentinel errors of package model. The default is CodeFailed.
func CodeOf(err error) ErrorCode {
	if rejected, ok := errors.AsType[*model.RejectedError](err); ok && rejected.Reason == model.RejectUnknownJob {
		return CodeUnknownJob
	}
	switch {
	case errors.Is(err, model.ErrUnauthenticated): // a corrupt token is also ErrInvalid
		return CodeUnauthenticated
	case errors.Is(err, model.ErrNotFound):
		return CodeNotFound
	case errors.Is(err, model.ErrInvalid):
		return CodeInvalid
	case errors.Is(err, model.ErrTooLarge):
		return CodeTooLarge
	case errors.Is(err, model.ErrEnded), errors.Is(err, model.ErrConflict):
		return CodeConflict
	case errors.Is(err, model.ErrRejected), errors.Is(err, model.ErrForeignCluster):
		return CodeRejected
	case errors.Is(err, model.ErrOutcomeUnknown), errors.Is(err, model.ErrRequestExpired):
		return CodeOutcomeUnknown
	case errors.Is(err, model.ErrOverloaded):
		return CodeOverloaded
	case errors.Is(err, model.ErrUnavailable), errors.Is(err, model.ErrNoLeader), errors.Is(err, model.ErrNotLeader):
		return CodeUnavailable
	case errors.Is(err, context.DeadlineExceeded):
		return CodeTimeout
	case errors.Is(err, context.Canceled):
		return CodeCanceled
	}
	return CodeFailed
}

// ErrorView is an error of the HTTP API, or of a command with -o json.
type ErrorView struct {
	Error struct {
		Code    ErrorCode `json:"code"`
		Message string    `json:"message"`
	} `json:"error"`
}

// WriteError writes an ErrorView as one line. The message is safe to print on a terminal after decoding.
func WriteError(w io.Writer, code ErrorCode, message string) error {
	var v ErrorView
	v.Error.Code, v.Error.Message = code, safetext.Lines(message)
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}
