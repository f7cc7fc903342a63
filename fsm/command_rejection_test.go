package fsm

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestRejectionOf_SeparatesCodeAndText(t *testing.T) {
	blocked := reject(model.RejectBlocked, "is %d%% full", 100)
	for _, tc := range []struct {
		err  error
		code model.Rejection
		text string
	}{
		{nil, model.RejectNone, ""},
		{blocked, model.RejectBlocked, "is 100% full"},
		{withSubject(blocked, "worker %s", "w1"), model.RejectBlocked, "worker w1: is 100% full"},
		{errors.New("two\nlines"), model.RejectInvalid, `two\nlines`},
	} {
		if code, text := rejectionOf(tc.err); code != tc.code || text != tc.text {
			t.Errorf("%v: got %q and %q, want %q and %q", tc.err, code, text, tc.code, tc.text)
		}
	}
}
