package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/logline"
	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
)

// DefaultTimeout is how long the cluster may be silent if --timeout is not passed.
const DefaultTimeout = 30 * time.Second

// ClusterFlags are the flags shared by all commands that connect to a cluster.
type ClusterFlags struct {
	file    string
	Timeout time.Duration
	// Verify, if set, can refuse the cluster before Connect returns it.
	Verify func(context.Context, *Session) error
}

// Bind registers the flags on cmd.
func (f *ClusterFlags) Bind(cmd *cobra.Command) {
	BindConnection(cmd, &f.file)
	DurationVar(cmd.Flags(), &f.Timeout, "timeout", DefaultTimeout, "maximum time to wait")
	GroupFlags(cmd, ConnectionFlags, "timeout")
}

// TimeoutOf returns the value of --timeout of a command that ClusterFlags.Bind has been called for.
func TimeoutOf(cmd *cobra.Command) time.Duration {
	if d, ok := cmd.Flag("timeout").Value.(*duration); ok {
		return time.Duration(*d)
	}
	return DefaultTimeout
}

// BindConnection is like ClusterFlags.Bind for commands without a request timeout. file receives the
// value of --config.
func BindConnection(cmd *cobra.Command, file *string) {
	config.BindClientFlags(cmd.Flags())
	cmd.Flags().StringVar(file, "config", "", "HCL file with a client {} block")
	GroupFlags(cmd, ConnectionFlags, connectionFlagNames()...)
}

func connectionFlagNames() []string {
	return []string{"cluster", "masters", "config", "token-file", "tls-dir", "tls-ca-file"}
}

// Session is a cluster client and the configuration it was created from.
type Session struct {
	*client.Client
	Config  config.ClientConfig
	streams Streams
}

// Connect creates a client from the command's flags and environment.
func (f *ClusterFlags) Connect(cmd *cobra.Command, s Streams) (*Session, error) {
	if f.Timeout <= 0 {
		return nil, Usagef("--timeout %s: must be positive", f.Timeout)
	}
	c, err := OpenSession(cmd, s, f.file)
	if err != nil || f.Verify == nil {
		return c, err
	}
	ctx, cancel := f.RequestContext(cmd)
	defer cancel()
	if err := f.Verify(ctx, c); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// OpenSession is like ClusterFlags.Connect for commands without a request timeout. file is the
// value of --config.
func OpenSession(cmd *cobra.Command, s Streams, file string) (*Session, error) {
	conf, warnings, err := config.LoadClient(file, s.Env, cmd.Flags())
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		cmd.PrintErrln("hearth: warning: " + w)
	}
	if err := checkTrailingCluster(cmd, s, conf); err != nil {
		return nil, err
	}
	directHints(cmd, s, conf)
	return NewSession(s, conf, "")
}

// checkTrailingCluster catches `hearth spark submit trial.py --cluster dev`. The flag would become the program's
// argument, and the trial would run on the current cluster.
func checkTrailingCluster(cmd *cobra.Command, s Streams, conf config.ClientConfig) error {
	if cmd.ArgsLenAtDash() >= 0 || cmd.Flags().Changed("cluster") {
		return nil
	}
	args := cmd.Flags().Args()
	for i, arg := range args {
		name, found := strings.CutPrefix(arg, "--cluster=")
		if arg == "--cluster" && i+1 < len(args) {
			name, found = args[i+1], true
		}
		if !found || name == conf.Cluster {
			continue
		}
		if _, err := config.FindLogins(s.Env).Read(name); err == nil || name == config.DevCluster {
			return Usagef("--cluster %s follows %s, so it would not choose the cluster: move it before %[2]s, "+
				"or write -- before %[2]s if the flag is meant for the program", name, args[0])
		}
	}
	return nil
}

// NewSession creates a client from conf. It presents token if conf has no token file.
func NewSession(s Streams, conf config.ClientConfig, token model.Secret) (*Session, error) {
	if conf.Cluster == config.DevCluster && !config.FindLogins(s.Env).DevRunning() {
		err := errors.New("the cluster dev is not running: start it with `hearth dev`" + switchAdvice(s, conf))
		return nil, &ExitError{Code: ExitNoLeader, Err: err}
	}
	log := hclog.New(&hclog.LoggerOptions{
		Name:        "hearth",
		Output:      logline.NewWriter(s.Err, false),
		Level:       hclog.Warn,
		DisableTime: true,
	})
	c, err := client.OpenWithToken(conf, token, s.Env, log, s.Dialer)
	if err != nil {
		return nil, &ExitError{Code: ExitUsage, Err: err}
	}
	c.OnUnreachable(sync.OnceFunc(func() {
		where := strings.TrimSpace(conf.Cluster + " at " + strings.Join(conf.Masters, ","))
		_, _ = fmt.Fprintf(s.Err, "hearth: cannot reach the cluster %s; still trying%s\n", where, switchAdvice(s, conf))
	}))
	return &Session{Client: c, Config: conf, streams: s}, nil
}

// switchAdvice ends a message about a cluster that is down. It is empty if switching would not change the cluster.
func switchAdvice(s Streams, conf config.ClientConfig) string {
	logins := config.FindLogins(s.Env)
	command := logins.SwitchCommand(conf.Cluster)
	switch {
	case conf.Cluster == "" || command == "":
		return ""
	case config.Getenv(s.Env, config.EnvCluster) == conf.Cluster:
		return "; to use another cluster, change " + config.EnvCluster
	case conf.Cluster != logins.Current():
		return ""
	}
	return "; to use another cluster, run " + command
}

// RequestContext returns the command's context with the limit of WithRequestLimit.
func (f *ClusterFlags) RequestContext(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return WithRequestLimit(cmd.Context(), cmd, f.Timeout)
}

// WithRequestLimit returns a context for requests. If the user has passed --timeout, it expires after timeout.
// Otherwise it expires only when the cluster has left a request without a result for that long, so a transfer, a
// prompt or a slow pipe may take any time. A loop that polls the cluster therefore needs a limit of its own.
func WithRequestLimit(
	ctx context.Context, cmd *cobra.Command, timeout time.Duration,
) (context.Context, context.CancelFunc) {
	if cmd.Flags().Changed("timeout") {
		return context.WithTimeout(ctx, timeout)
	}
	return silence.WithLimit(ctx, timeout)
}

// WaitContext is like RequestContext, but outlasts any silence unless --timeout was passed.
func (f *ClusterFlags) WaitContext(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	if cmd.Flags().Changed("timeout") {
		return f.RequestContext(cmd)
	}
	return context.WithCancel(cmd.Context())
}

// Call connects, invokes call with the request timeout, and prints view as JSON or calls table.
func (f *ClusterFlags) Call(
	cmd *cobra.Command, s Streams, out Output,
	call func(ctx context.Context, c *Session) (view any, table func(io.Writer) error, err error),
) error {
	c, err := f.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := f.RequestContext(cmd)
	defer cancel()
	view, table, err := call(ctx, c)
	if err != nil {
		return err
	}
	return out.Print(s.Out, view, table)
}

// ExplainRole rewords the refusal of the caller's role, so that it names cmd instead of the request that cmd has sent
// first. It returns other errors as they are.
func ExplainRole(cmd *cobra.Command, err error) error {
	if !errors.Is(err, model.ErrRejected) {
		return err
	}
	// The masters send no code for this refusal; see auth.Authorizer.Admit.
	refusal := regexp.MustCompile(`requires the role \w+; \S+ has the role \w+$`).FindString(err.Error())
	if refusal == "" {
		return err
	}
	return fmt.Errorf("%w: this `%s` command %s", model.ErrRejected, cmd.CommandPath(), refusal)
}

// CallFunc makes the requests of a command. view is its JSON output, and table prints it for people.
type CallFunc func(ctx context.Context, c *Session, args []string) (view any, table func(io.Writer) error, err error)

// ClientCommand adds the cluster and output flags to cmd, and makes it run call through ClusterFlags.Call.
func ClientCommand(s Streams, cmd *cobra.Command, call CallFunc) *cobra.Command {
	return clientCommand(s, cmd, call, (*Output).Bind)
}

// ShowCommand is ClientCommand with the formats of Output.BindWide.
func ShowCommand(s Streams, cmd *cobra.Command, call CallFunc) *cobra.Command {
	return clientCommand(s, cmd, call, (*Output).BindWide)
}

// ListCommand is ClientCommand with the formats of Output.BindList.
func ListCommand(s Streams, cmd *cobra.Command, call CallFunc) *cobra.Command {
	return clientCommand(s, cmd, call, (*Output).BindList)
}

func clientCommand(s Streams, cmd *cobra.Command, call CallFunc, bind func(*Output, *cobra.Command)) *cobra.Command {
	var flags ClusterFlags
	var out Output
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.Call(cmd, s, out, func(ctx context.Context, c *Session) (any, func(io.Writer) error, error) {
			return call(ctx, c, args)
		})
	}
	flags.Bind(cmd)
	bind(&out, cmd)
	return cmd
}
