package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd"
	"github.com/hearthd/hearth/workerd/admin"
)

// workerGCPercent is the GC target of workers and supervisors. Their heaps are so small that the
// default collects every few milliseconds during a burst of launches.
const workerGCPercent = 300

// NewWorker returns the `hearth worker` command.
func NewWorker(s cmdutil.Streams) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "List and drain workers, or run one on this machine",
		Long: `Run a worker, which offers this machine's resources to the cluster and runs
executors. On SIGTERM or SIGINT it stops its executors and leaves the cluster.
If it crashes, its executors are killed. SIGHUP reloads certificates and the log
level.

The worker finds the leader through any Serf member in --join. With only
--masters, it contacts those masters first and joins Serf through them.

These flags start a worker by hand. For all other keys, such as disk limits and
the Python index, see "man hearth.hcl" or docs/reference/configuration.md. Flags override
HEARTH_CONFIG_<SECTION>_<KEY> variables, which override the --config file. The
worker writes its addresses to ready.json in the data directory.

The subcommands list, drain and undrain ask the masters. The others control the
local worker through a socket in --data-dir: run them as its user or root.`,
		Example: "  hearth worker\n" +
			"  hearth worker --data-dir /var/lib/hearth --bind 10.0.0.9 --tls-dir /etc/hearth/tls \\\n" +
			"    --join 10.0.0.1,10.0.0.2,10.0.0.3 --cores 16 --memory 64g --label rack=a7\n" +
			"  hearth worker restart --data-dir /var/lib/hearth",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runWorker(cmd, s, file) },
	}
	config.BindWorkerFlags(cmd.Flags())
	cmd.Flags().StringVar(&file, "config", "", "HCL configuration file")
	groupWorkerFlags(cmd)
	cmd.AddCommand(newWorkerStatus(s), newWorkerRestart(s), newWorkerStop(s), newWorkerRejoin(s))
	return cmd
}

// runWorker runs the worker daemon. On a planned restart it re-executes the process.
func runWorker(cmd *cobra.Command, s cmdutil.Streams, file string) error {
	conf, warnings, err := config.LoadWorker(file, s.Env, cmd.Flags())
	if err != nil {
		return err
	}
	log := newLogger("hearth", conf.Log, s.Err)
	warn(log, warnings)
	setGCPercent(s.Env, workerGCPercent)
	if err := requireOpenFiles(); err != nil {
		return logFatal(log, conf.Log, fmt.Errorf("start worker: %w", err))
	}
	source, err := daemonTLS(log, conf.TLS, tlsconf.RoleWorker, conf.Network.AdvertiseHost())
	if err != nil {
		return logFatal(log, conf.Log, err)
	}
	keys, err := gossipKeys(conf.GossipKeyFile())
	if err != nil {
		return logFatal(log, conf.Log, err)
	}
	load := func() (config.WorkerConfig, error) {
		c, _, err := config.LoadWorker(file, s.Env, cmd.Flags())
		return c, err
	}
	r := reloader{log: log, tls: source, level: func() (string, error) { c, err := load(); return c.Log.Level, err }}
	stopWatching := r.watch(cmd.Context())
	next, err := newSuccessor(os.Args[0])
	if err != nil {
		return err
	}
	d := workerDaemon{log: log, conf: conf, tls: source, keys: keys, env: s.Env}
	d.check = func(ctx context.Context, now admin.Status) error {
		return next.check(ctx, func() error {
			c, err := load()
			if err != nil {
				return err
			}
			if c.Worker.WorkDir != conf.Worker.WorkDir && len(now.Executors) > 0 {
				return fmt.Errorf("worker.work_dir has changed, but executors still write to %s: "+
					"drain the worker first", conf.Worker.WorkDir)
			}
			if _, err := daemonTLS(log, c.TLS, tlsconf.RoleWorker, c.Network.AdvertiseHost()); err != nil {
				return err
			}
			if _, err := gossipKeys(c.GossipKeyFile()); err != nil {
				return err
			}
			return workerd.FromConfig(c, "").Check(ctx, next.path, s.Env)
		})
	}
	err = d.serve(cmd.Context(), false)
	if errors.Is(err, workerd.ErrRestart) && cmd.Context().Err() != nil {
		// A stop signal arrived after the handover. Start once more to adopt the executors and stop
		// them.
		err = d.serve(context.WithoutCancel(cmd.Context()), true)
	}
	stopWatching()
	if !errors.Is(err, workerd.ErrRestart) {
		return logFatal(log, conf.Log, workerPorts(conf).explain(err))
	}
	log.Info("re-executing worker", "program", next.path)
	return next.exec(os.Args, s.Env)
}

// workerDaemon holds the inputs needed to start a worker.
type workerDaemon struct {
	log   hclog.Logger
	conf  config.WorkerConfig
	tls   *tlsconf.Source
	keys  [][]byte // gossip encryption keys
	env   []string
	check admin.RestartCheck
}

// serve runs a worker until ctx is done or, with stopWhenReady, until it is ready.
func (d workerDaemon) serve(ctx context.Context, stopWhenReady bool) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate hearth executable: %w", err)
	}
	var validity func() (from, until time.Time)
	var authorities func() []byte
	if d.tls != nil {
		validity, authorities = d.tls.Validity, d.tls.Authorities
	}
	environ := launch.ParseEnv(slices.Concat(d.env, d.conf.Network.Proxy.Environ()))
	w, err := workerd.New(workerd.FromConfig(d.conf, cmdutil.BuildVersion().Build), workerd.Deps{
		Certificate:   validity,
		CABundle:      authorities,
		Logger:        d.log,
		SupervisorExe: []string{self, "supervisor"}, ExecutorExe: []string{self, "executor"},
		ServerTLS: d.tls.Server(), ClientTLS: d.tls.Client(), HTTPTLS: d.tls.Server(), GossipKeys: d.keys,
		Environ: environ.List(), CheckSuccessor: d.check,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer decommissionOnSignal(ctx, d.log, w)()
	if stopWhenReady {
		go func() {
			select {
			case <-w.Ready():
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	return runWithReadyFile(ctx, d.log, d.conf.DataDir, w.Ready(), func() endpointfile.Endpoints {
		return endpointfile.Endpoints{
			ID: string(w.ID()), PID: os.Getpid(),
			GRPC: w.GRPCAddr(), Serf: w.SerfAddr(), HTTP: w.HTTPAddr(),
		}
	}, w.Run)
}

// decommissionOnSignal decommissions the worker on SIGPWR, as Spark does, until stop is called.
func decommissionOnSignal(ctx context.Context, log hclog.Logger, w *workerd.Worker) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPWR)
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-ctx.Done():
				return
			case <-signals:
			}
			reqCtx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
			control, err := w.Control()
			if err == nil {
				terms := model.DrainTerms{Reason: "SIGPWR", DeadlineMs: workerd.DecommissionDeadline.Milliseconds()}
				err = control.Decommission(reqCtx, terms)
			}
			cancel()
			if err != nil {
				log.Error("failed to decommission worker on SIGPWR", "err", err)
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		cancel()
		<-done
	}
}
