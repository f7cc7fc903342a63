package spark

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

func newSparkConnect(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "connect",
		Short: "Manage your Spark Connect servers",
		Long: `Manage your Spark Connect servers. You get one for each set of properties, up to
three, and an idle one makes room for a fourth. A plain sc:// URL starts and reaches
your default server. A server stops when it is idle. It is an ordinary job, so
"hearth logs", "hearth why" and "hearth kill" accept its ID.`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(newConnectList(s), newConnectStart(s), newConnectRestart(s), newConnectStop(s))
	return cmd
}

func newConnectList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List Spark Connect servers and their properties",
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
			t := cmdutil.NewTable(w, "USER", "JOB", "STATE", "DEFAULT", "QUEUE", "SUBMITTED", "REASON", "PROPERTIES").
				OmitEmpty("REASON").Spare("SUBMITTED", "QUEUE", "DEFAULT").Shorten("REASON", "PROPERTIES")
			for _, server := range v.Servers {
				reason := ""
				if server.Wait != nil {
					reason = server.Wait.Summary
				}
				isDefault := "no"
				if server.Default {
					isDefault = "yes"
				}
				t.Row(server.User, server.Job, cmp.Or(string(server.State), "STOPPED"), isDefault, server.Queue,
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
		Long: `Start a Spark Connect server, unless you have one with the same properties. Until
your first request, it warms itself and one executor up with small queries.

Without properties, this is your default server. Otherwise the server has only the
properties that you pass, as with hearth_spark.connect(), and nothing is saved. Other
clients reach it at sc://HOST/;hearth-server=JOB. If you have three servers and all
are busy, the exit code is 5.`,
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
		Short: "Stop your Spark Connect servers",
		Long: `Stop all your Spark Connect servers, with their sessions and queries. Your saved
properties remain. "hearth kill JOB" stops a single server.`,
		Example: "  hearth spark connect stop",
		Args:    cobra.NoArgs,
	}
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.ConnectServers(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		var stopped []string
		for _, server := range v.Servers {
			if !server.Own || server.Job == "" {
				continue
			}
			if err := c.KillJob(ctx, server.Job, ""); err != nil && !errors.Is(err, model.ErrEnded) {
				return nil, nil, err
			}
			stopped = append(stopped, string(server.Job))
		}
		if len(stopped) == 0 {
			return cmdutil.Done("you have no running Spark Connect server")
		}
		return cmdutil.Done("stopping %s", strings.Join(stopped, ", "))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newConnectRestart(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart",
		Short: "Replace your default Spark Connect server, optionally with other properties",
		Long: `Start a new default Spark Connect server, and stop the previous one with its
sessions and queries. Without --wait, your next request waits for the new server.

The masters save your properties for every client with a plain sc:// URL, but
hearth_spark.connect() uses only its own arguments. Your properties
override the operator's defaults, and lists such as --packages add to them. An
empty value, as in -c spark.jars=, removes a saved property, and clears a default
list too. Paths in properties refer to the workers, except that of a keytab.`,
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
	var scratch bool
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if file != "" {
			if err := loadProperties(req.Properties, file); err != nil {
				return submit.WrapFlag("--properties-file", err)
			}
			warnOfFileSyntax(cmd, req.Properties)
		}
		for _, entry := range conf {
			key, value, ok := sparkconf.SplitAssignment(entry)
			if !ok {
				return fmt.Errorf("--conf %q: want spark.KEY=VALUE", key)
			}
			req.Properties[key] = value
		}
		if err := addSecrets(req.Properties, secrets); err != nil {
			return err
		}
		if err := chooseServerDir(cmd, req.Properties, scratch); err != nil {
			return err
		}
		submit.HintSecrets(s, nil, req.Properties)
		return cobra.NoArgs(cmd, args)
	}
	fs := cmd.Flags()
	fs.VarP(confValue{list: &conf}, "conf", "c", "Spark property, as `KEY=VALUE` (repeatable)")
	fs.StringArrayVar(&secrets, "secret", nil, sparkSecretUsage+`; replaces any earlier list, and "" clears it`)
	fs.StringVar(&file, "properties-file", "", "file of Spark properties, which other flags override")
	fs.BoolVar(&scratch, "scratch", false, "let Spark write to relative paths, whose files end with the server")
	fs.BoolVar(&req.IgnoreSaved, "ignore-saved", false, "neither use nor change the saved properties, like connect()")
	if req.Restart {
		fs.BoolVar(&req.ResetProperties, "reset", false, "remove all saved properties first")
		fs.StringArrayVar(&req.Unset, "unset", nil, "remove this saved `PROPERTY`, so its default applies (repeatable)")
	}
	archive := fs.String("project-archive", "", "write the packed project to this file, and its version to FILE.json")
	fs.Lookup("project-archive").Hidden = true // the Python package adds the file to its session
	var python submit.PythonFlags
	wait := fs.Bool("wait", false, "wait until the server can take queries; -o json then says how to connect")
	bindSharedOptions(cmd, &conf)
	//nolint:contextcheck // --wait outlasts the default timeout, which is meant for one request
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		if err := checkSparkURL(ctx, c, req.Properties[masterProperty]); err != nil {
			return nil, nil, err
		}
		maps.Copy(req.Properties, python.Properties)
		if err := addConnectProject(cmd, req.Properties, &python, *archive); err != nil {
			return nil, nil, err
		}
		if err := storeConnectKeytab(ctx, c, req.Properties); err != nil {
			return nil, nil, err
		}
		if !req.Restart && len(req.Properties) > 0 {
			req.IgnoreSaved = true
		}
		resp, err := c.StartConnectServer(ctx, req)
		if errors.Is(err, model.ErrConflict) {
			return nil, nil, &cmdutil.ExitError{Code: cmdutil.ExitInUse, Err: err}
		}
		if err != nil {
			return nil, nil, err
		}
		submit.PrintLeadersNotes(cmd, resp.Sizing, resp.Warning)
		if !req.IgnoreSaved && len(req.Properties) > 0 {
			cmd.PrintErrln("hearth: saved for sc:// URLs; hearth_spark.connect() uses only its own arguments")
		}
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
		advice := ""
		if !req.IgnoreSaved {
			advice = savedAdvice
		}
		if err := awaitConnectServer(ctx, s.Err, c, string(resp.Job), advice); err != nil {
			return v, v.print, err
		}
		return v, v.print, v.Connection.addLibraries(ctx, c, resp.Job)
	}
	submit.PythonCommand(s, cmd, &python, call)
	groupConnectFlags(cmd)
	return cmd
}

// addConnectProject gives a project, if there is one, a server of its own. It copies the project's files to archive,
// because they belong to a session and not to the server.
func addConnectProject(
	cmd *cobra.Command, properties map[string]string, python *submit.PythonFlags, archive string,
) error {
	if python.Archive == "" {
		return nil
	}
	rules := python.Contents.Rules
	properties[sparksubmit.ProjectProperty] = rules.Dir()
	if current, ok := rules.Find("."); ok && current != "." {
		properties[sparksubmit.ProjectProperty] += "/./" + current
	}
	if choices := rules.Choices(); len(choices) > 0 {
		properties[sparksubmit.IncludeProperty] = strings.Join(choices, ",")
	}
	if archive == "" {
		cmdutil.Warnf(cmd,
			"the server gets only the project's dependencies; hearth_spark.connect(project=...) sends its files")
		return nil
	}
	if err := python.Contents.WriteVersion(python.Archive, archive+".json"); err != nil {
		return err
	}
	packed, err := os.Open(python.Archive)
	if err != nil {
		return err
	}
	defer packed.Close()
	return atomicfile.Stream(archive, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, packed)
		return err
	})
}

// groupConnectFlags arranges the help of `hearth spark connect start` and `restart`.
func groupConnectFlags(cmd *cobra.Command) {
	cmdutil.GroupFlags(cmd, "Resource flags",
		"executor-memory", "executor-cores", "total-executor-cores", "driver-memory", "driver-cores", "queue",
		"accelerator")
	properties := []string{
		"chdir", "scratch", "conf", "properties-file", "secret", "principal", "keytab", "ignore-saved",
	}
	if cmd.Name() == "restart" {
		properties = append(properties, "unset", "reset")
	}
	cmdutil.GroupFlags(cmd, "Property flags", properties...)
	cmdutil.GroupFlags(cmd, "Dependency flags", "project", "include", "exclude", "requirements", "python",
		"packages", "spark-version")
	cmdutil.GroupFlags(cmd, "Waiting and output flags", "wait", "output")
	common := []string{"project", "requirements", "packages", "conf", "executor-memory", "secret", "chdir", "wait"}
	if cmd.Name() == "restart" {
		common = append(common, "reset")
	}
	cmdutil.ShortenHelp(cmd, common...)
}

// bindSharedOptions adds those flags of `hearth spark submit` that also apply to a server. Each appends to conf.
func bindSharedOptions(cmd *cobra.Command, conf *[]string) {
	shared := []string{
		"driver-cores", "driver-memory", "executor-cores", "executor-memory", "total-executor-cores",
		"packages", "queue", "spark-version", "principal", "keytab", "chdir", "accelerator",
	}
	for _, o := range sparkOptions() {
		if slices.Contains(shared, o.flag) {
			cmd.Flags().Var(confValue{conf, o.property + "="}, o.flag, "set "+o.property)
		}
	}
}
