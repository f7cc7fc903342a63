package driver

import (
	"fmt"
	"runtime/debug"
)

// partPanicError is a panic of the driver's part.
type partPanicError struct {
	value any
	stack string
}

func (e *partPanicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// caught describes a recovered panic; call it where it is recovered. One that was
// handed on from another goroutine keeps the stack of that.
func caught(v any) *partPanicError {
	if p, ok := v.(*partPanicError); ok {
		return p
	}
	return &partPanicError{value: v, stack: string(debug.Stack())}
}

// wanted asks If, on the goroutine that serves all calls and must outlive its panic.
func (r *Retry) wanted(failure *CallError) (again bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = caught(v)
		}
	}()
	return r.If == nil || r.If(failure), nil
}
