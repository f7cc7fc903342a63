package panics

import (
	"fmt"
	"runtime/debug"

	"github.com/hashicorp/go-hclog"
)

// maxStackBytes limits the logged stack trace.
const maxStackBytes = 8 << 10

// Error is a recovered panic.
type Error struct {
	what  string
	value string
}

// Error returns the operation and the panic value. The stack is only logged.
func (e *Error) Error() string { return fmt.Sprintf("%s panicked: %s", e.what, e.value) }

// Guard calls run. If run panics, Guard logs the stack and returns an *Error.
func Guard(log hclog.Logger, what string, run func() error) (err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		stack := debug.Stack()
		stack = stack[:min(len(stack), maxStackBytes)]
		err = &Error{what: what, value: fmt.Sprint(p)}
		log.Error("recovered from panic", "in", what, "panic", fmt.Sprint(p), "stack", string(stack))
	}()
	return run()
}
