package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// hostCommands are the commands that run or control daemons on this machine, and so need Linux.
type hostCommands struct {
	master, worker, supervisor, executor *cobra.Command
	install, recover                     *cobra.Command
	dev, demo                            *cobra.Command
	drainSelf                            cluster.DrainSelfFunc
}

// refusingHostCommands returns the hostCommands of other platforms. They exist so that a user who follows a guide
// learns what to do instead.
func refusingHostCommands() hostCommands {
	const (
		onHost   = "run it on a Linux host; `hearth cluster init` prepares the hosts from here"
		onWorker = "run it on the worker's host; `hearth worker list` and `hearth worker drain NAME` work from here"
		inVM     = "run it in a Linux virtual machine, or use your team's cluster with `hearth login FILE`"
	)
	host := hostCommands{
		master:     refusing("master", "Run a master", onHost),
		worker:     refusing("worker", "Run a worker", onWorker),
		supervisor: refusing("supervisor", "Supervise a worker's processes", onWorker),
		executor:   refusing("executor", "Run tasks for a driver", onWorker),
		install:    refusing("install", "Install a bundle", "copy the bundle to its host, and run the command there"),
		recover:    refusing("recover", "Recover from a lost quorum", "run it on the surviving master's host"),
		dev:        refusing("dev", "Run a complete cluster on this machine", inVM),
		demo:       refusing("demo", "Try Hearth on a local cluster", inVM),
	}
	host.drainSelf = func(
		context.Context, *cobra.Command, cmdutil.Streams, cmdutil.Output, model.DrainTerms, bool,
	) error {
		return needsLinux("hearth worker drain --self", onWorker)
	}
	host.supervisor.Hidden, host.executor.Hidden = true, true
	host.worker.Short = "List and drain workers" // these subcommands work everywhere
	host.worker.Long = "List and drain workers. Running a worker needs Linux."
	host.worker.Args = cobra.NoArgs // so that a misspelled subcommand gets a suggestion
	host.worker.AddCommand(
		refusing("status", "Show the status of the local worker", onWorker),
		refusing("restart", "Restart the local worker", onWorker),
		refusing("stop", "Stop the local worker", onWorker),
		refusing("rejoin", "Move the local worker to a new cluster", onWorker))
	return host
}

// refusing returns a command that accepts any flags and arguments, and fails with advice.
func refusing(name, short, advice string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              short + " (needs Linux)",
		Long:               "This command needs Linux:\n" + advice + ".",
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE:               func(cmd *cobra.Command, _ []string) error { return needsLinux(cmd.CommandPath(), advice) },
	}
}

func needsLinux(command, advice string) error {
	return cmdutil.Usagef("`%s` needs Linux: %s", command, advice)
}
