package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/job"
	"github.com/hearthd/hearth/cmd/internal/cli/login"
	"github.com/hearthd/hearth/cmd/internal/cli/logs"
	"github.com/hearthd/hearth/cmd/internal/cli/operator"
	"github.com/hearthd/hearth/cmd/internal/cli/schedule"
	"github.com/hearthd/hearth/cmd/internal/cli/secret"
	"github.com/hearthd/hearth/cmd/internal/cli/spark"
	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/cmd/internal/cli/user"
)

// Main runs a command line and returns the exit code. The first SIGINT or SIGTERM cancels the
// command's context; a second one terminates the process.
func Main(args []string, s cmdutil.Streams) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // restore default handling for the second signal
	return execute(ctx, args, s)
}

func execute(ctx context.Context, args []string, s cmdutil.Streams) int {
	args, err := expandStdinArgs(args, s.In)
	if err != nil {
		_, _ = fmt.Fprintln(s.Err, "hearth: "+err.Error())
		return cmdutil.ExitUsage
	}
	s = s.ForCommand()
	s.Args = args
	root := Tree(s) //nolint:contextcheck // commands get the context from ExecuteContext
	root.SetArgs(args)
	var helpErr error // cobra's help function cannot return one
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		helpErr = unknownSubcommand(cmd)
		if helpErr == nil {
			help(cmd, args)
		}
	})
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		err = helpErr
	}
	if err == nil {
		return cmdutil.ExitOK
	}
	cmdutil.PrintError(cmd, s.Err, err)
	return cmdutil.ExitCode(err)
}

// unknownSubcommand returns an error if cmd was given a subcommand that it lacks. With --help, cobra
// does not validate arguments.
func unknownSubcommand(cmd *cobra.Command) error {
	args := cmd.Flags().Args()
	if !cmd.HasSubCommands() || len(args) == 0 {
		return nil
	}
	if sub, _, _ := cmd.Find(args); sub != cmd { // as in "hearth --help run"
		return nil
	}
	return cmd.ValidateArgs(args)
}

// Tree returns the root command with all subcommands.
func Tree(s cmdutil.Streams) *cobra.Command {
	host, ok := newHostCommands(s)
	if !ok {
		host = refusingHostCommands()
	}
	return newTree(s, host)
}

func newTree(s cmdutil.Streams, host hostCommands) *cobra.Command {
	root := &cobra.Command{
		Use:   "hearth",
		Short: "Run Apache Spark and batch jobs on your own machines",
		Long: `Hearth runs Apache Spark and other batch jobs on your own machines. It shares them
fairly between users, and jobs keep running when a master fails.

To try it, run "hearth dev". To install a cluster, see "hearth cluster".`,
		Example: `  hearth spark submit etl.py     # run a PySpark job and print its output
  hearth job list                # what runs or waits; add --all for past jobs
  hearth why etl.py              # why that job waits or has failed
  hearth logs --tail 20 etl.py   # the end of its output`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       cmdutil.BuildVersion().String(),
		Args:          cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cmd.Help()
		},
	}
	root.SetIn(s.In)
	root.SetOut(s.Out)
	root.SetErr(s.Err)
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(usageError)
	addCommands(root, s, host)
	root.SetHelpCommand(newHelp(root))
	// Few people need "completion", and only once, so only the reference lists it.
	root.CompletionOptions.HiddenDefaultCmd = true
	root.InitDefaultCompletionCmd() // must exist before usageArgs walks the tree
	cmdutil.UseFlagGroups(root)
	usageArgs(root)
	acceptSynonyms(root)
	cmdutil.UseTypedValues(root)
	refuseRepeats(root, singleFlags())
	return root
}

// addCommands adds the subcommands, grouped by task for --help.
func addCommands(root *cobra.Command, s cmdutil.Streams, host hostCommands) {
	group := func(id, title string, cmds ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: id, Title: title})
		for _, cmd := range cmds {
			cmd.GroupID = id
		}
		root.AddCommand(cmds...)
	}
	clusterCmd := cluster.NewCluster(s)
	clusterCmd.AddCommand(host.install)
	host.worker.AddCommand(cluster.NewWorkerList(s), cluster.NewDrain(s, host.drainSelf), cluster.NewUndrain(s))
	tools := operator.NewOperator(s)
	tools.AddCommand(host.recover)
	run := submit.NewRun(s)
	runUsageError := run.FlagErrorFunc() // it has an exit code of its own
	run.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return runUsageError(cmd, suggestFlag(cmd, err)) })

	group("everyday", "Everyday commands:",
		spark.NewSpark(s), spark.NewSQL(s), submit.NewSubmit(s), job.NewJob(s), logs.NewLogs(s), job.NewWhy(s),
		job.NewKill(s), cluster.NewStatus(s), login.NewLogin(s))
	group("jobs", "More commands for your jobs:",
		job.NewWait(s), submit.NewRerun(s), schedule.NewSchedule(s), secret.NewSecret(s), run, job.NewUsage(s),
		submit.NewProject(s), login.NewLogout(s))
	group("operate", "Run a cluster:",
		host.dev, host.demo, clusterCmd, host.master, host.worker, cluster.NewQueue(s),
		user.NewUser(s), user.NewGroup(s), cluster.NewSettings(s), cluster.NewWebhook(s), tools)
	root.AddCommand(newVersion(s), host.supervisor, host.executor)
}

// newHelp is like cobra's help command, but fails for unknown commands.
func newHelp(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Show help for a command",
		RunE: func(_ *cobra.Command, args []string) error {
			cmd, rest, err := root.Find(args)
			if err != nil {
				return cmdutil.CommandUsage(root, err)
			}
			if len(rest) > 0 {
				return unknownCommand(cmd, rest)
			}
			return cmd.Help()
		},
	}
}

// usageArgs turns argument errors of cmd and its subcommands into usage errors.
func usageArgs(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			if err == nil {
				return nil
			}
			if !c.HasSubCommands() && strings.HasPrefix(err.Error(), "unknown command") { // from cobra.NoArgs
				err = fmt.Errorf("unexpected argument %q", args[0])
			}
			return usageError(c, err)
		}
	}
	if cmd.Run == nil && cmd.RunE == nil { // cobra validates arguments only for runnable commands
		cmd.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	}
	for _, sub := range cmd.Commands() {
		usageArgs(sub)
	}
}

func newVersion(s cmdutil.Streams) *cobra.Command {
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print version information",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			v := cmdutil.BuildVersion()
			return out.Print(s.Out, v, func(w io.Writer) error {
				_, err := fmt.Fprintln(w, v)
				return err
			})
		},
	}
	out.Bind(cmd)
	return cmd
}
