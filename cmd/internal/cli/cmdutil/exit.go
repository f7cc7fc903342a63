package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

// Exit codes, documented in docs/reference/cli.md.
const (
	ExitOK         = 0
	ExitFailed     = 1
	ExitUsage      = 2
	ExitNoLeader   = 3
	ExitRejected   = 4
	ExitInUse      = 5
	ExitDiverged   = 6
	ExitTimeout    = 124
	ExitUnknownJob = 125
	ExitKilled     = 130
	ExitFault      = 255
)

// ExitError is an error with an explicit exit code. If Err is nil, nothing is printed.
type ExitError struct {
	Code int
	Err  error
	// Retry may hold a command line that avoids the error. It is printed on a line of its own, so it can be pasted.
	Retry string
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// Exit returns an error that sets the exit code and prints nothing. Exit(0) is nil.
func Exit(code int) error {
	if code == ExitOK {
		return nil
	}
	return &ExitError{Code: code}
}

// Usagef formats an error with the exit code ExitUsage.
func Usagef(format string, args ...any) error {
	return &ExitError{Code: ExitUsage, Err: fmt.Errorf(format, args...)}
}

// CommandUsage wraps err as a usage error that points to the command's help.
func CommandUsage(cmd *cobra.Command, err error) error {
	path := cmd.CommandPath()
	if command, ok := strings.CutPrefix(path, cmd.Root().Name()+" "); ok {
		err = fmt.Errorf("%s: %w", command, err)
	}
	return Usagef("%w; see %s --help", err, path)
}

// Takes requires exactly count arguments. Unlike cobra's error, its error says what they are.
func Takes(count int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != count {
			return errors.New("takes " + what)
		}
		return nil
	}
}

// ExitCode returns the exit code for a non-nil error.
func ExitCode(err error) int {
	var coded *ExitError
	var conf *config.Error
	switch {
	case errors.As(err, &coded):
		return coded.Code
	case errors.As(err, &conf):
		return ExitUsage
	case errors.Is(err, context.Canceled):
		return ExitKilled // interrupted
	case api.CodeOf(err) == api.CodeUnknownJob:
		return ExitUnknownJob
	case client.OutOfTime(err):
		return ExitTimeout
	case errors.Is(err, model.ErrNoLeader), errors.Is(err, model.ErrUnavailable):
		return ExitNoLeader
	case errors.Is(err, model.ErrRejected),
		errors.Is(err, model.ErrUnauthenticated),
		errors.Is(err, model.ErrForeignCluster):
		return ExitRejected
	case errors.Is(err, model.ErrInvalid), errors.Is(err, model.ErrTooLarge):
		return ExitUsage
	case errors.Is(err, context.DeadlineExceeded):
		return ExitTimeout
	}
	return ExitFailed
}
