package fsm

import (
	"errors"
	"fmt"

	"github.com/hearthd/hearth/model"
)

// A check or a handler rejects a command by returning the error of reject. tx.apply turns that error into the
// command's Result.

// reject returns a *model.RejectedError, whose text is one line of at most model.MaxReasonBytes.
func reject(r model.Rejection, format string, args ...any) error {
	return &model.RejectedError{Reason: r, Text: model.TrimReason(fmt.Sprintf(format, args...))}
}

// rejectionOf returns the code and the text of a rejection, or zero values for nil. Use it instead of err.Error, which
// appends the code to the text. Any other error counts as model.RejectInvalid, so that it never passes for a success.
func rejectionOf(err error) (model.Rejection, string) {
	if err == nil {
		return model.RejectNone, ""
	}
	if rejected, ok := errors.AsType[*model.RejectedError](err); ok {
		return rejected.Reason, rejected.Text
	}
	return model.RejectInvalid, model.TrimReason(err.Error())
}

// withSubject returns a rejection with the code of err, and a text such as "worker w1: state is DEAD".
func withSubject(err error, format string, args ...any) error {
	r, text := rejectionOf(err)
	return reject(r, "%s: %s", fmt.Sprintf(format, args...), text)
}
