package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/logline"
	"github.com/hearthd/hearth/model"
)

// DefaultTimeout is the default of --timeout.
const DefaultTimeout = 30 * time.Second

// ClusterFlags are the flags shared by all commands that connect to a cluster.
type ClusterFlags struct {
	file    string
	Timeout time.Duration
	// FallbackMasters replace the default address. Set them only if NamesMasters is false.
	FallbackMasters []string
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
	GroupFlags(cmd, ConnectionFlags, "masters", "config", "token-file", "tls-dir", "tls-ca-file")
}

// NamesMasters reports whether a flag, a variable, the configuration file or a login selects the masters.
func (f *ClusterFlags) NamesMasters(cmd *cobra.Command, s Streams) bool {
	conf, _, err := config.LoadCLI(f.file, s.Env, cmd.Flags())
	if err != nil || conf.Login || !slices.Equal(conf.Masters, config.DefaultClient().Masters) {
		return true // Connect reports the error
	}
	// The user may have named the default address.
	return cmd.Flags().Changed("masters") || slices.ContainsFunc(s.Env, func(entry string) bool {
		return strings.HasPrefix(entry, config.EnvMasters+"=")
	})
}

// Session is a cluster client and the configuration it was created from.
type Session struct {
	*client.Client
	Config config.ClientConfig
}

// Connect creates a client from the command's flags and environment.
func (f *ClusterFlags) Connect(cmd *cobra.Command, s Streams) (*Session, error) {
	if f.Timeout <= 0 {
		return nil, Usagef("--timeout %s: must be positive", f.Timeout)
	}
	return openSession(cmd, s, f.file, f.FallbackMasters)
}

// OpenSession is like ClusterFlags.Connect for commands without a request timeout. file is the
// value of --config.
func OpenSession(cmd *cobra.Command, s Streams, file string) (*Session, error) {
	return openSession(cmd, s, file, nil)
}

func openSession(cmd *cobra.Command, s Streams, file string, fallbackMasters []string) (*Session, error) {
	conf, warnings, err := config.LoadCLI(file, s.Env, cmd.Flags())
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		cmd.PrintErrln("hearth: warning: " + w)
	}
	if len(fallbackMasters) > 0 {
		conf.Masters = fallbackMasters
	}
	return NewSession(s, conf, "")
}

// NewSession creates a client from conf. It presents token if conf has no token file.
func NewSession(s Streams, conf config.ClientConfig, token model.Secret) (*Session, error) {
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
	return &Session{Client: c, Config: conf}, nil
}

// RequestContext returns the command's context, limited by --timeout.
func (f *ClusterFlags) RequestContext(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), f.Timeout)
}

// WaitContext is like RequestContext, but sets no deadline unless --timeout was passed.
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
