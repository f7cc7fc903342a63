package dev

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/gofrs/flock"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/login"
	"github.com/hearthd/hearth/cmd/internal/demo"
	"github.com/hearthd/hearth/cmd/internal/devweb"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

const (
	// defaultPort is far from the ports of Spark and of an installed Hearth, which may run on the same machine.
	defaultPort = 7400
	// minDefaultCores leaves room for a notebook and a job, which need a driver and an executor each.
	minDefaultCores = 4
	// lockTimeout outlasts another command's call of config.Logins.DevRunning.
	lockTimeout = time.Second
)

// NewDev returns the `hearth dev` command.
func NewDev(s cmdutil.Streams) *cobra.Command {
	conf := demo.Config{Workers: 1, Out: s.Out}
	var reset bool
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a complete cluster on this machine, for yourself",
		Long: `Run a master and a worker on this machine until you press Ctrl-C. The cluster has
fair shares, Spark Connect, secrets, schedules and history, and keeps its data for
the next start. It needs no root, and other users of the machine cannot use it.

It takes Spark from SPARK_HOME, or else from the current Python environment.

It logs you in under the name dev, which becomes your current cluster unless you have
one. In that case, use --cluster dev, HEARTH_CLUSTER=dev or "hearth cluster use dev".`,
		Example: "  hearth dev\n  hearth dev --master-count 3 --dir ~/failover-trial",
		Args:    cobra.NoArgs,
		PreRunE: locateSelf(&conf),
		RunE: func(cmd *cobra.Command, _ []string) error {
			conf.Dir = cmp.Or(conf.Dir, defaultDir(s))
			if !cmd.Flags().Changed("master-count") && !reset {
				conf.Masters = max(1, demo.MasterCount(conf.Dir))
			}
			conf.WorkerCores = cmp.Or(conf.WorkerCores, max(minDefaultCores, runtime.NumCPU()))
			return runDev(cmd.Context(), s, conf, reset)
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&conf.Dir, "dir", "", "directory for data and logs (default: ~/.local/state/hearth-dev)")
	fs.IntVar(&conf.Masters, "master-count", 1, "number of masters of a new cluster; use 3 to try a failover")
	fs.IntVar(&conf.FirstPort, "port", defaultPort,
		"port of the web UI; the cluster also uses the ports just above it (0: any free ports)")
	fs.IntVar(&conf.WorkerCores, "worker-cores", 0, "cores that jobs may use (default: all, but at least 4)")
	fs.StringVar(&conf.WorkerMemory, "worker-memory", "",
		"memory that jobs may use, such as 8g (default: all but 1 GiB)")
	fs.BoolVar(&reset, "reset", false, "first delete the cluster's secrets, schedules, history and logs")
	return cmd
}

// defaultDir returns "" if the environment names no home directory.
func defaultDir(s cmdutil.Streams) string {
	if state := config.Getenv(s.Env, "XDG_STATE_HOME"); filepath.IsAbs(state) {
		return filepath.Join(state, "hearth-dev")
	}
	if home := config.Getenv(s.Env, "HOME"); filepath.IsAbs(home) {
		return filepath.Join(home, ".local", "state", "hearth-dev")
	}
	return ""
}

func runDev(ctx context.Context, s cmdutil.Streams, conf demo.Config, reset bool) error {
	lockFile := config.FindLogins(s.Env).DevLockFile()
	if lockFile == "" || conf.Dir == "" {
		return cmdutil.Usagef("dev: no directory for the cluster and its login: set HOME")
	}
	if !signal.Ignored(syscall.SIGHUP) { // a closed terminal stops the cluster, except under nohup
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	lock, err := lockLogin(ctx, lockFile)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	advice, err := conf.FindSpark(ctx, s.Env)
	if err != nil {
		return demoError(ctx, err)
	}
	web, err := devweb.Listen(ctx, conf.FirstPort)
	if err != nil {
		return cmdutil.Usagef("dev: %v; choose other ports with --port", err)
	}
	defer web.Close()
	conf.WebURL = web.URL()
	return demoError(ctx, demo.RunDev(ctx, conf, reset, func(c *demo.Cluster, operatorTLS string) error {
		file := loginOf(c, web.URL())
		if err := login.LogInToDev(ctx, s, operatorTLS, &file); err != nil {
			return err
		}
		if err := web.Start(webTarget(s, c, operatorTLS, file.Token)); err != nil {
			return err
		}
		printReady(s, c, advice)
		return nil
	}))
}

// lockLogin keeps a second `hearth dev` from replacing the login, until the lock is closed.
func lockLogin(ctx context.Context, path string) (*flock.Flock, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("dev: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	// NFS grants exclusive locks only on files that are open for writing.
	lock := flock.New(path, flock.SetFlag(os.O_RDWR|os.O_CREATE))
	_, err := lock.TryLockContext(ctx, lockTimeout/20)
	if err != nil && ctx.Err() != nil {
		return nil, cmdutil.Usagef("hearth dev is already running; " +
			"`hearth login --show --cluster dev` prints its addresses")
	}
	return lock, err
}

// loginOf returns a login without its CA and token.
func loginOf(c *demo.Cluster, webURL string) loginfile.File {
	// Notebooks use a standby, if there is one, so that they still work when the user kills the leader.
	standby := c.Masters[max(0, slices.IndexFunc(c.Masters, func(m demo.Master) bool { return !m.Leader }))]
	login := loginfile.File{Login: api.Login{
		User: client.UserName(), Role: model.RoleOperator,
		Connect: standby.SparkConnect, Web: webURL,
	}}
	if model.ValidTokenName(login.User) != nil {
		login.User = "dev"
	}
	for _, m := range c.Masters {
		login.Masters = append(login.Masters, m.GRPC)
	}
	return login
}

func webTarget(s cmdutil.Streams, c *demo.Cluster, operatorTLS string, token model.Secret) devweb.Cluster {
	target := devweb.Cluster{Token: token, InWSL: config.Getenv(s.Env, "WSL_DISTRO_NAME") != ""}
	target.CAFile, _, _ = config.TLS{Dir: operatorTLS}.Paths()
	for _, m := range c.Masters {
		target.Web, target.SparkProxy = append(target.Web, m.HTTP), append(target.SparkProxy, m.SparkProxy)
	}
	return target
}

func printReady(s cmdutil.Streams, c *demo.Cluster, advice []string) {
	for _, m := range c.Masters {
		if m.Leader && len(c.Masters) > 1 {
			advice = append(advice, fmt.Sprintf("To try a failover, kill the leader: kill -9 %d", m.PID))
		}
	}
	for _, line := range advice {
		_, _ = fmt.Fprintf(s.Out, "\n%s\n", line)
	}
	_, _ = fmt.Fprintln(s.Out, "\nThe cluster is ready. Use it from another terminal, and press Ctrl-C to stop it.")
}
