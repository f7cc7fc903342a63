package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func newSparkConnect(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "connect",
		Short: "Manage your Spark Connect server",
		Long: `Manage your Spark Connect server. Your first request to a master's Spark Connect
port starts it, and it stops when it is idle. It is an ordinary job, so
"hearth logs", "hearth why" and "hearth kill" accept its ID.`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(newConnectList(s), newConnectStart(s), newConnectRestart(s), newConnectStop(s))
	return cmd
}

func newConnectList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List Spark Connect servers and their saved properties",
		Example: "  hearth spark connect list -o json",
		Args:    cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only the server of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.ConnectServers(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		v.Servers = slices.DeleteFunc(v.Servers, func(x api.ConnectServerView) bool { return user.Excludes(x.User) })
		return v, func(w io.Writer) error {
			if len(v.Servers) == 0 {
				cmd.PrintErrln("hearth: no Spark Connect servers; start yours with `hearth spark connect start`")
				return nil
			}
			t := cmdutil.NewTable(w, "USER", "JOB", "STATE", "QUEUE", "SUBMITTED", "REASON", "PROPERTIES").
				OmitEmpty("REASON").Spare("SUBMITTED", "QUEUE").Shorten("REASON", "PROPERTIES")
			for _, server := range v.Servers {
				reason := ""
				if server.Wait != nil {
					reason = server.Wait.Summary
				}
				t.Row(server.User, server.Job, cmp.Or(string(server.State), "STOPPED"), server.Queue,
					cmdutil.Time(server.SubmittedAt), reason, strings.Join(server.Properties, " "))
			}
			return t.Flush()
		}, nil
	}
	return cmdutil.ListCommand(s, cmd, call)
}

func newConnectStart(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start and warm up your Spark Connect server ahead of its first query",
		Long: `Start your Spark Connect server, unless you have one. Until your first request, it
warms itself and one executor up with small queries.

The server uses your saved properties, which the flags change as they do for
"hearth spark connect restart". A server with other properties is replaced, unless a
notebook has a session on it. Then nothing changes, and the exit code is 5.`,
		Example: "  hearth spark connect start\n" +
			"  hearth spark connect start --wait --requirements requirements.txt",
	}
	return connectStarter(s, cmd, api.StartConnectServerRequest{})
}

func warnIfCannotStart(ctx context.Context, s cmdutil.Streams, c *cmdutil.Session, driver string) {
	why, _ := c.Why(ctx, driver) // empty on error
	if i := slices.IndexFunc(why.Reasons, func(r api.WhyReason) bool { return r.Never }); i >= 0 {
		_, _ = fmt.Fprintf(s.Err, "hearth: warning: %s cannot start on the current cluster: %s\n",
			driver, why.Reasons[i].Text)
	}
}

func newConnectStop(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Stop your Spark Connect server",
		Long: `Stop your Spark Connect server, with its sessions and queries. Your next request
starts a new one with the same properties. An operator stops another user's
server with "hearth kill JOB".`,
		Example: "  hearth spark connect stop",
		Args:    cobra.NoArgs,
	}
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.ConnectServers(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		isOwnAndStarted := func(server api.ConnectServerView) bool { return server.Own && server.Job != "" }
		i := slices.IndexFunc(v.Servers, isOwnAndStarted)
		if i < 0 {
			return cmdutil.Done("you have no running Spark Connect server")
		}
		if err := c.KillJob(ctx, v.Servers[i].Job, ""); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("stopping %s", v.Servers[i].Job)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newConnectRestart(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart",
		Short: "Start or replace your Spark Connect server, optionally with other properties",
		Long: `Start a new Spark Connect server for yourself, and stop the previous one with its
sessions and queries. Without --wait, your next request waits for the new server.

The masters save your properties and use them for all your later servers. They
override the operator's defaults, and lists such as --packages add to them. An
empty value, as in -c spark.jars=, removes a saved property, and clears a default
list too. Paths in properties refer to the workers.`,
		Example: "  hearth spark connect restart --executor-memory 8g --queue research\n" +
			"  hearth spark connect restart --reset",
	}
	return connectStarter(s, cmd, api.StartConnectServerRequest{Restart: true})
}

// connectStarter completes a command that sends req with the properties of its flags.
func connectStarter(s cmdutil.Streams, cmd *cobra.Command, req api.StartConnectServerRequest) *cobra.Command {
	req.Properties = map[string]string{}
	var conf, secrets []string
	var file string
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if file != "" {
			if err := loadProperties(req.Properties, file); err != nil {
				return wrapFlag("--properties-file", err)
			}
		}
		for _, entry := range conf {
			key, value, ok := strings.Cut(entry, "=")
			if !ok {
				return fmt.Errorf("--conf %q: want spark.KEY=VALUE", key)
			}
			req.Properties[key] = value
		}
		if err := addSecrets(req.Properties, secrets); err != nil {
			return err
		}
		hintSecrets(s, nil, req.Properties)
		return cobra.NoArgs(cmd, args)
	}
	fs := cmd.Flags()
	fs.VarP(confValue{list: &conf}, "conf", "c", "Spark property, as `KEY=VALUE` (repeatable)")
	fs.StringArrayVar(&secrets, "secret", nil, sparkSecretUsage+`; replaces the saved list, and "" clears it`)
	fs.StringVar(&file, "properties-file", "", "file of Spark properties, which other flags override")
	fs.BoolVar(&req.ResetProperties, "reset", false, "remove all saved properties first")
	fs.StringArrayVar(&req.Unset, "unset", nil, "remove this saved `PROPERTY`, so its default applies (repeatable)")
	fs.Int32Var(&req.OwnSessions, "own-sessions", 0, "number of open sessions that the caller is willing to lose")
	fs.Lookup("own-sessions").Hidden = true // only the Python package has a session of its own
	var python pythonFlags
	wait := fs.Bool("wait", false, "wait until the server can take queries; -o json then says how to connect")
	shared := []string{
		"driver-cores", "driver-memory", "executor-cores", "executor-memory", "total-executor-cores",
		"packages", "queue", "spark-version",
	}
	for _, o := range sparkOptions() {
		if slices.Contains(shared, o.flag) {
			fs.Var(confValue{&conf, o.property + "="}, o.flag, "set "+o.property)
		}
	}
	//nolint:contextcheck // --wait outlasts the default timeout, which is meant for one request
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		if err := checkSparkURL(ctx, c, req.Properties[masterProperty]); err != nil {
			return nil, nil, err
		}
		maps.Copy(req.Properties, python.properties)
		resp, err := c.StartConnectServer(ctx, req)
		if errors.Is(err, model.ErrConflict) {
			if !fs.Changed("own-sessions") { // the Python package has its own advice
				err = fmt.Errorf("%w; `hearth spark connect restart` replaces the server and ends its sessions", err)
			}
			return nil, nil, &cmdutil.ExitError{Code: cmdutil.ExitInUse, Err: err}
		}
		if err != nil {
			return nil, nil, err
		}
		printSizing(cmd, resp.Sizing)
		v := ConnectStartedView{Version: api.ViewVersion, Job: resp.Job}
		v.Done = "your Spark Connect server is " + string(resp.Job)
		if !*wait {
			if req.Restart {
				v.Done = "starting " + string(resp.Job)
			}
			warnIfCannotStart(ctx, s, c, string(resp.Job))
			return v, v.print, nil
		}
		v.Connection, err = describeConnection(ctx, s, c, resp.Job)
		if err != nil {
			return nil, nil, err
		}
		if !fs.Changed("timeout") {
			ctx = cmd.Context()
		}
		return v, v.print, awaitConnectServer(ctx, s.Err, c, string(resp.Job))
	}
	pythonCommand(s, cmd, &python, call)
	groupConnectFlags(cmd)
	return cmd
}

// groupConnectFlags arranges the help of `hearth spark connect start` and `restart`.
func groupConnectFlags(cmd *cobra.Command) {
	cmdutil.GroupFlags(cmd, "Resource flags",
		"executor-memory", "executor-cores", "total-executor-cores", "driver-memory", "driver-cores", "queue")
	cmdutil.GroupFlags(cmd, "Property flags", "conf", "properties-file", "secret", "unset", "reset")
	cmdutil.GroupFlags(cmd, "Dependency flags", "requirements", "python", "packages", "spark-version")
	cmdutil.GroupFlags(cmd, "Waiting and output flags", "wait", "output")
}
