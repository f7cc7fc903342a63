package cli

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
)

// defaultTimeout bounds a client command that asks one question.
const defaultTimeout = 30 * time.Second

// clusterFlags are the flags of every command that talks to a cluster.
type clusterFlags struct {
	file    string
	timeout time.Duration
}

func (f *clusterFlags) bind(cmd *cobra.Command) {
	config.BindClientFlags(cmd.Flags())
	cmd.Flags().StringVar(&f.file, "config", "", "HCL file with a client {} block")
	cmd.Flags().DurationVar(&f.timeout, "timeout", defaultTimeout, "give up after this long")
}

// session is a client with the context its calls run under.
type session struct {
	*client.Client
	conf config.ClientConfig
}

// connect makes a client from the command's flags and environment.
func (f *clusterFlags) connect(cmd *cobra.Command, s Streams) (*session, error) {
	if f.timeout <= 0 {
		return nil, usage("--timeout %s: must be more than 0", f.timeout)
	}
	return openSession(cmd, s, f.file)
}

// openSession is connect for a command without --timeout; file is its --config.
func openSession(cmd *cobra.Command, s Streams, file string) (*session, error) {
	conf, warnings, err := config.LoadClient(file, s.Env, cmd.Flags())
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		cmd.PrintErrln("hearth: warning: " + w)
	}
	log := hclog.New(&hclog.LoggerOptions{Name: "hearth", Output: s.Err, Level: hclog.Warn, DisableTime: true})
	c, err := client.Open(conf, s.Env, log, s.dialer)
	if err != nil {
		return nil, &codedError{code: exitUsage, err: err}
	}
	return &session{Client: c, conf: conf}, nil
}

// bounded limits a command's context by --timeout.
func (f *clusterFlags) bounded(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), f.timeout)
}

// patient is bounded for commands that wait for work: they have no limit unless
// --timeout is given.
func (f *clusterFlags) patient(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	if cmd.Flags().Changed("timeout") {
		return f.bounded(cmd)
	}
	return context.WithCancel(cmd.Context())
}
