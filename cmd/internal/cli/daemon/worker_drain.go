package daemon

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// DrainSelf makes the local worker ask the leader to drain it, and prints the result. cmd must have --config and the
// worker's --data-dir. With wait, it blocks until the worker is empty and its logs are archived, or until ctx ends.
func DrainSelf(
	ctx context.Context, cmd *cobra.Command, s cmdutil.Streams, out cmdutil.Output, terms model.DrainTerms, wait bool,
) error {
	flags := workerFlags{file: cmd.Flag("config").Value.String()}
	control, err := flags.control(cmd, s)
	if err != nil {
		return err
	}
	v, err := control.Decommission(ctx, terms)
	if err != nil {
		return err
	}
	result := "is draining and runs " + model.Plural(len(liveExecutors(v)), "executor")
	if wait {
		v, err = awaitEmpty(ctx, control, v)
		if err != nil {
			return err
		}
		result = "is drained"
	}
	return out.Print(s.Out, v, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, v.Worker, result)
		return err
	})
}

// awaitEmpty waits until the worker, whose latest status is v, has no executors and no logs left to archive. It fails
// if the worker's process exits. A restart keeps the process.
func awaitEmpty(ctx context.Context, control admin.Client, v admin.Status) (admin.Status, error) {
	exited := false
	err := pollUntil(ctx, func(ctx context.Context) (bool, error) {
		now, err := control.Status(ctx)
		if err == nil {
			v = now
			return len(liveExecutors(v)) == 0 && !v.Archiving, nil
		}
		if running, checkErr := supervisor.IsRunning(v.Process); checkErr == nil && !running {
			exited = true
			return true, nil
		}
		return false, err
	})
	left := len(liveExecutors(v))
	switch {
	case exited:
		return v, fmt.Errorf("%s stopped before its drain was complete", v.Worker)
	case err == nil:
		return v, nil
	case left == 0 && v.Archiving:
		return v, fmt.Errorf("%s has not archived its logs yet (see the alarms in hearth status): %w", v.Worker, err)
	}
	return v, fmt.Errorf("%s is draining and still runs %s: %w", v.Worker, model.Plural(left, "executor"), err)
}
