package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/app"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/daemon"
	"github.com/hearthd/hearth/cmd/internal/cli/dev"
	"github.com/hearthd/hearth/cmd/internal/cli/operator"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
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
	err := root.ExecuteContext(ctx)
	if err == nil {
		err = helpErr
	}
	if err == nil {
		return cmdutil.ExitOK
	}
	code := cmdutil.ExitCode(err)
	var coded *cmdutil.ExitError
	if !errors.As(err, &coded) || coded.Err != nil {
		for line := range strings.SplitSeq(strings.TrimRight(err.Error(), "\n"), "\n") {
			_, _ = fmt.Fprintln(s.Err, "hearth: "+safetext.Lines(line))
		}
		responded := errors.Is(err, model.ErrOverloaded)
		if !responded && errors.Is(err, model.ErrUnavailable) && errors.Is(err, context.DeadlineExceeded) {
			_, _ = fmt.Fprintln(s.Err, "hearth: no response from any master; "+
				"check that they are running and reachable. "+
				"To select a cluster, use `hearth login FILE`, or --masters and, with TLS, --tls-dir")
		}
	}
	return code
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
	root := &cobra.Command{
		Use:   "hearth",
		Short: "A highly available cluster manager",
		Long: `Hearth schedules applications on a cluster of machines. The masters replicate
their state with Raft, so applications keep running when a master fails.

To get started, run "hearth demo". To install a cluster, see "hearth cluster".`,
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
	cmdutil.UseFlagGroups(root)
	root.SetFlagErrorFunc(commandUsage)
	addCommands(root, s)
	root.SetHelpCommand(newHelp(root))
	root.InitDefaultCompletionCmd() // must exist before usageArgs walks the tree
	usageArgs(root)
	return root
}

// addCommands adds the subcommands, grouped by task for --help.
func addCommands(root *cobra.Command, s cmdutil.Streams) {
	group := func(id, title string, cmds ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: id, Title: title})
		for _, cmd := range cmds {
			cmd.GroupID = id
		}
		root.AddCommand(cmds...)
	}
	worker := daemon.NewWorker(s)
	worker.AddCommand(operator.NewDrain(s), operator.NewUndrain(s))

	group("start", "Start a cluster:",
		dev.NewDemo(s), operator.NewCluster(s), daemon.NewMaster(s), worker)
	group("run", "Run applications:",
		app.NewRun(s), app.NewSubmit(s), app.NewDriver(s), app.NewSpark(s), app.NewSchedule(s),
		app.NewRerun(s), app.NewWait(s), app.NewKill(s))
	group("inspect", "Inspect applications:",
		app.NewApps(s), app.NewApp(s), app.NewHistory(s), app.NewUsage(s),
		app.NewLogs(s), app.NewQueue(s), app.NewWhy(s))
	group("operate", "Operate a cluster:",
		operator.NewStatus(s), operator.NewWorkers(s), operator.NewDrain(s), operator.NewUndrain(s),
		operator.NewQueues(s), operator.NewSettings(s), operator.NewWebhook(s), operator.NewOperator(s),
		dev.NewSimulate(s))
	group("secure", "Secure a cluster:",
		operator.NewCA(s), operator.NewToken(s), operator.NewSecret(s), operator.NewAudit(s),
		operator.NewUser(s), operator.NewGroup(s), operator.NewLogin(s), operator.NewLogout(s))
	root.AddCommand(newVersion(s), daemon.NewSupervisor(s), daemon.NewExecutor(s))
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
				return cmdutil.CommandUsage(cmd, fmt.Errorf("unknown command %q", strings.Join(rest, " ")))
			}
			return cmd.Help()
		},
	}
}

// commandUsage is cmdutil.CommandUsage. For a subcommand that users of drivers may expect, it names the real one.
func commandUsage(cmd *cobra.Command, err error) error {
	instead := map[string]string{
		"hearth drivers":         "hearth apps",
		"hearth driver list":     "hearth apps",
		"hearth driver ls":       "hearth apps",
		"hearth driver kill":     "hearth kill",
		"hearth driver kill-all": "hearth kill --all-drivers",
		"hearth driver logs":     "hearth logs",
	}
	word := cmd.Flags().Arg(0)
	if command, ok := instead[cmd.CommandPath()+" "+word]; ok {
		err = fmt.Errorf("unknown command %q: use `%s`", word, command)
	}
	return cmdutil.CommandUsage(cmd, err)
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
			return commandUsage(c, err)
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
			if err := out.Validate(); err != nil {
				return err
			}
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
