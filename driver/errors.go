package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
)

// CallError describes a failed call.
type CallError struct {
	Function string
	Task     model.TaskID // task of the last try
	Executor model.ExecutorID
	Host     string
	// Outcome is FAILED (the function returned an error, panicked or crashed its executor), TIMED_OUT,
	// KILLED (cancelled) or NOT_RUN (no executor could run it).
	Outcome model.TaskOutcome
	Tries   int // number of tries
	Reruns  int // times the last try was rerun after executor loss
	// Message is the text of the function's error, at most model.MaxReasonBytes.
	Message string
	// Stack is the stack trace if the function panicked, and empty otherwise.
	Stack string
	// Causes are the sentinels registered with RegisterError that match the function's error.
	Causes []error
}

// Error describes the failure. It omits Stack.
func (e *CallError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "function %q", e.Function)
	switch e.Outcome {
	case model.TaskFailed, model.TaskDone:
		b.WriteString(" failed")
	case model.TaskTimedOut:
		b.WriteString(" timed out")
	case model.TaskKilled:
		b.WriteString(" was cancelled")
	case model.TaskNotRun, model.TaskReturned:
		b.WriteString(" was not run")
	}
	if e.Executor >= 0 {
		fmt.Fprintf(&b, " on executor %d", e.Executor)
		if e.Host != "" {
			fmt.Fprintf(&b, " (%s)", e.Host)
		}
	}
	if e.Tries > 1 {
		fmt.Fprintf(&b, " after %d tries", e.Tries)
	}
	if e.Message != "" {
		b.WriteString(": " + e.Message)
	}
	return b.String()
}

// Unwrap returns context.DeadlineExceeded for a timeout, context.Canceled for a cancelled call and
// nil otherwise.
func (e *CallError) Unwrap() error {
	switch e.Outcome {
	case model.TaskTimedOut:
		return context.DeadlineExceeded
	case model.TaskKilled:
		return context.Canceled
	case model.TaskFailed, model.TaskDone, model.TaskNotRun, model.TaskReturned:
	}
	return nil
}

// Is reports whether target matches one of Causes.
func (e *CallError) Is(target error) bool {
	return slices.ContainsFunc(e.Causes, func(c error) bool { return errors.Is(c, target) })
}

// Panicked reports whether the function panicked.
func (e *CallError) Panicked() bool { return e.Stack != "" }

// callError converts a result to an error, or to nil if the call succeeded.
func (p *Program) callError(function string, r *Result, tries int) *CallError {
	if r.Outcome == model.TaskDone {
		return nil
	}
	return &CallError{
		Function: function, Task: r.ID, Executor: r.Executor, Host: r.Host, Outcome: r.Outcome,
		Tries: tries, Reruns: r.Reruns, Message: r.Error, Stack: string(r.Stderr),
		Causes: p.causesOf(string(r.Value)),
	}
}

// cause is a registered sentinel error. Only its name is sent to the driver.
type cause struct {
	name string
	err  error
}

// causeEnd terminates each name on the wire.
const causeEnd = "\x00"

// RegisterError registers a sentinel error under a unique name. If a function's error matches the
// sentinel under errors.Is, so does the *CallError that the driver receives. Like Register, it must
// be called during setup, and Main reports invalid registrations.
func RegisterError(p *Program, name string, sentinel error) {
	var err error
	switch {
	case name == "" || len(name) > model.MaxFunctionName || strings.Contains(name, causeEnd):
		err = fmt.Errorf("%w: name must be 1 to %d bytes long and contain no NUL", model.ErrInvalid, model.MaxFunctionName)
	case sentinel == nil:
		err = fmt.Errorf("%w: error is nil", model.ErrInvalid)
	case p.causesOf(name) != nil:
		err = fmt.Errorf("%w: name already registered", model.ErrInvalid)
	case len(p.causes) >= MaxErrors:
		err = fmt.Errorf("%w: more than %d errors", model.ErrTooLarge, MaxErrors)
	default:
		p.causes = append(p.causes, cause{name, sentinel})
		return
	}
	p.errs = append(p.errs, fmt.Errorf("register error %q: %w", name, err))
}

// withCauses attaches the names of the registered sentinels that match err.
func (p *Program) withCauses(err error) error {
	var names []byte
	for _, c := range p.causes {
		if errors.Is(err, c.err) {
			names = append(names, c.name+causeEnd...)
		}
	}
	if names == nil {
		return err
	}
	return &executor.DetailError{Err: err, Detail: names}
}

// causesOf resolves the names encoded by withCauses.
func (p *Program) causesOf(names string) (errs []error) {
	for name := range strings.SplitSeq(names, causeEnd) {
		for _, c := range p.causes {
			if c.name == name {
				errs = append(errs, c.err)
			}
		}
	}
	return errs
}
