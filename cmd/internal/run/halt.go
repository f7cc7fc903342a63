package run

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// HaltWhen selects what happens to running tasks when a run halts.
type HaltWhen string

// Halt modes.
const (
	HaltNever HaltWhen = "never" // run every task
	HaltSoon  HaltWhen = "soon"  // start no more tasks, but let running ones finish
	HaltNow   HaltWhen = "now"   // kill running tasks
)

// Halt is a policy for stopping early. The zero value never halts.
type Halt struct {
	When HaltWhen
	// At most one threshold is set.
	Fail        int // failed tasks
	FailPercent int // percentage of all tasks that failed
	Success     int // successful tasks
}

// stops reports whether the policy can ever stop a run.
func (h Halt) stops() bool { return h.When == HaltSoon || h.When == HaltNow }

// ParseHalt parses "never" or "WHEN,CONDITION", where WHEN is soon or now and CONDITION is fail=N,
// fail=N% or success=N. Errors wrap model.ErrInvalid.
func ParseHalt(s string) (Halt, error) {
	bad := func() (Halt, error) {
		return Halt{}, fmt.Errorf("halt %q: %w: want never, "+
			"or soon or now with fail=N, fail=N%% or success=N, as in now,fail=1", s, model.ErrInvalid)
	}
	if s == "" || s == string(HaltNever) {
		return Halt{When: HaltNever}, nil
	}
	when, what, ok := strings.Cut(s, ",")
	h := Halt{When: HaltWhen(when)}
	unknownWhen := h.When != HaltSoon && h.When != HaltNow
	if !ok || unknownWhen {
		return bad()
	}
	name, value, _ := strings.Cut(what, "=")
	digits, percent := strings.CutSuffix(value, "%")
	n, err := strconv.Atoi(digits)
	over100 := percent && n > 100
	if err != nil || n < 1 || digits[0] == '+' || over100 {
		return bad()
	}
	switch {
	case name == "fail" && percent:
		h.FailPercent = n
	case name == "fail":
		h.Fail = n
	case name == "success" && !percent:
		h.Success = n
	default:
		return bad()
	}
	return h, nil
}

// reached reports whether the counts meet the threshold.
func (h Halt) reached(failed, succeeded, total int) bool {
	switch {
	case h.Fail > 0:
		return failed >= h.Fail
	case h.FailPercent > 0:
		return failed*100 >= h.FailPercent*total
	case h.Success > 0:
		return succeeded >= h.Success
	}
	return false
}

// exitCode returns the run's exit code. failCode is the exit code of the first failed task.
func (h Halt) exitCode(halted bool, failed, total, failCode int) int {
	switch {
	case halted && h.Success > 0:
		return 0
	case halted && h.Fail == 1:
		return failCode
	case h.FailPercent > 0 && failed > 0:
		return (failed*100 + total - 1) / total
	}
	return min(failed, MaxFailureCode)
}
