package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// PrintError reports the error that has ended a command. With -o json, it prints an api.ErrorView.
func PrintError(cmd *cobra.Command, stderr io.Writer, err error) {
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Err == nil {
		return
	}
	message := strings.TrimRight(ExplainRole(cmd, err).Error(), "\n")
	if ExitCode(err) == ExitTimeout && cmd.Flags().Changed("timeout") {
		limit := "not done within --timeout " + model.FormatDuration(TimeoutOf(cmd))
		message = strings.ReplaceAll(message, context.DeadlineExceeded.Error(), limit)
	}
	responded := errors.Is(err, model.ErrOverloaded) || client.Responded(err)
	if !responded && errors.Is(err, model.ErrUnavailable) && errors.Is(err, context.DeadlineExceeded) {
		message += "\nno response from any master; check that they are running and reachable. " +
			"To choose another cluster, run `hearth cluster use NAME`, or add --cluster or --masters"
	}
	if format := cmd.Flags().Lookup("output"); format != nil && format.Value.String() == FormatJSON {
		var hinted strings.Builder // a hint may contain quotes, so it must precede the encoding
		_, _ = io.WriteString(withHintsOf(stderr, &hinted), message)
		_ = api.WriteError(Verbatim(stderr), errorCode(err), hinted.String())
		return
	}
	for line := range strings.SplitSeq(message, "\n") {
		_, _ = fmt.Fprintln(stderr, "hearth: "+safetext.Lines(line))
	}
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Retry != "" {
		_, _ = fmt.Fprintf(Verbatim(stderr), "hearth: to go ahead, run:\n  %s\n", exit.Retry)
	}
}

// errorCode is api.CodeOf, but also classifies the CLI's own errors, which have only an exit code.
func errorCode(err error) api.ErrorCode {
	timedOut := ExitCode(err) == ExitTimeout // whatever the last attempt has failed with
	if code := api.CodeOf(err); code != api.CodeFailed && !timedOut {
		return code
	}
	switch ExitCode(err) {
	case ExitUsage:
		return api.CodeInvalid
	case ExitNoLeader:
		return api.CodeUnavailable
	case ExitRejected:
		return api.CodeRejected
	case ExitTimeout:
		return api.CodeTimeout
	case ExitUnknownJob:
		return api.CodeUnknownJob
	case ExitKilled:
		return api.CodeCanceled
	}
	return api.CodeFailed
}
