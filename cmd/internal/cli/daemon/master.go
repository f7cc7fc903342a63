package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/priority"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/connect"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/standalone"
)

// masterNice is the nice value of masters. They use little CPU, but must be scheduled well within
// the Raft heartbeat timeout.
const masterNice = -10

// masterGCPercent halves the number of garbage collections at the cost of 50% more heap.
const masterGCPercent = 200

const privateUmask = 0o077

// NewMaster returns the `hearth master` command.
func NewMaster(s cmdutil.Streams) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "master",
		Short: "Run a master",
		Long: `Run a master. On SIGTERM or SIGINT it transfers leadership and leaves gossip,
but remains a Raft peer: restart it with the same data directory, on any
address. SIGHUP reloads certificates and the log level.

These flags start a master by hand. For all other keys, such as timeouts and the
log archive, see "man hearth.hcl" or docs/reference/configuration.md. Flags override
HEARTH_CONFIG_<SECTION>_<KEY> variables, which override the --config file.

The master writes its addresses to listening.json in the data directory, and to
ready.json once it has joined a cluster.`,
		Example: "  hearth master   # for clients with HEARTH_MASTERS=127.0.0.1\n" +
			"  hearth master --data-dir /var/lib/hearth --bind 10.0.0.1 --tls-dir /etc/hearth/tls \\\n" +
			"    --join 10.0.0.2:7072,10.0.0.3:7072 --bootstrap-expect 3",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			conf, warnings, err := config.LoadMaster(file, s.Env, cmd.Flags())
			if err != nil {
				return err
			}
			log := newLogger("hearth", conf.Log, s.Err)
			warn(log, warnings)
			standalone.WarnMaster(log, conf, s.Env)
			log.Info(accessMode(conf))
			if err := requireOpenFiles(); err != nil {
				return logFatal(log, conf.Log, fmt.Errorf("start master: %w", err))
			}
			raisePriority(log)
			exportProxy(conf.Network.Proxy)
			setGCPercent(s.Env, masterGCPercent)
			// The Raft stores create world-readable files. A master has no child processes that
			// would inherit the umask.
			unix.Umask(privateUmask)
			source, err := daemonTLS(log, conf.TLS, tlsconf.RoleMaster, conf.Network.AdvertiseHost())
			if err != nil {
				return logFatal(log, conf.Log, err)
			}
			deps, err := masterDeps(log, conf, source)
			if err != nil {
				return logFatal(log, conf.Log, err)
			}
			deps.Wall = s.Wall
			r := reloader{log: log, tls: source, level: func() (string, error) {
				c, _, err := config.LoadMaster(file, s.Env, cmd.Flags())
				return c.Log.Level, err
			}}
			defer r.watch(cmd.Context())()
			cfg := masterConfig(conf)
			cfg.Spark, err = sparkConfig(conf.Spark)
			if err != nil {
				return logFatal(log, conf.Log, err)
			}
			cfg.SignOn, err = signOnConfig(conf.OIDC)
			if err != nil {
				return logFatal(log, conf.Log, err)
			}
			m, err := masterd.New(cfg, deps)
			if errors.Is(err, masterd.ErrDiverged) { // the systemd unit does not restart after this code
				err = &cmdutil.ExitError{Code: cmdutil.ExitDiverged, Err: err}
			}
			if err != nil {
				return logFatal(log, conf.Log, fmt.Errorf("start master: %w", masterPorts(conf).explain(err)))
			}
			endpoints := masterEndpoints(m)
			if err := endpointfile.Write(conf.DataDir, endpointfile.Listening, endpoints); err != nil {
				log.Warn("failed to write listening file", "err", err)
			}
			serve := func(ctx context.Context) error {
				return masterd.Serve(ctx, m, func(again *masterd.Master) {
					log.Warn("master restarted in-process", "node", string(again.ID()), "grpc", again.GRPCAddr())
				})
			}
			ready := func() endpointfile.Endpoints { return endpoints }
			err = runWithReadyFile(cmd.Context(), log, conf.DataDir, m.Ready(), ready, serve)
			return logFatal(log, conf.Log, err)
		},
	}
	config.BindMasterFlags(cmd.Flags())
	cmd.Flags().StringVar(&file, "config", "", "HCL configuration file")
	groupMasterFlags(cmd)
	return cmd
}

func masterEndpoints(m *masterd.Master) endpointfile.Endpoints {
	return endpointfile.Endpoints{
		ID: string(m.ID()), PID: os.Getpid(),
		GRPC: m.GRPCAddr(), Raft: m.RaftAddr(), Serf: m.SerfAddr(), HTTP: m.HTTPAddr(),
		Spark: m.SparkAddr(), SparkREST: m.SparkRESTAddr(), SparkConnect: m.SparkConnectAddr(),
		SparkProxy: m.SparkProxyAddr(),
	}
}

// accessMode describes how the master authenticates clients.
func accessMode(c config.MasterConfig) string {
	return api.AccessOf(c.TLS.Enabled(), c.Access.Tokens == config.TokensRequired).Text()
}

// raisePriority tries to raise the scheduling priority. This is optional, but avoids spurious
// elections on a CPU-starved machine.
func raisePriority(log hclog.Logger) {
	raised, err := priority.Raise(masterNice)
	switch {
	case err != nil:
		log.Info("running at normal priority; grant CAP_SYS_NICE or set LimitNICE to avoid elections under CPU load",
			"nice", masterNice, "err", err)
	case raised:
		log.Debug("running at raised priority", "nice", masterNice)
	}
}

func masterDeps(log hclog.Logger, c config.MasterConfig, source *tlsconf.Source) (masterd.Deps, error) {
	keys, err := gossipKeys(c.GossipKeyFile())
	if err != nil {
		return masterd.Deps{}, err
	}
	public, err := tlsconf.LoadPublic(c.HTTP.CertFile, c.HTTP.KeyFile, log.Named("tls"))
	if err != nil {
		return masterd.Deps{}, &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: err}
	}
	d := masterd.Deps{
		Logger:     log,
		ServerTLS:  source.Server(),
		ClientTLS:  source.Client(),
		HTTPTLS:    source.HTTPS(public),
		GossipKeys: keys,
	}
	if source != nil {
		d.Certificate, d.Trust = source.Validity, source.Trust
	}
	return d, nil
}

// masterName defaults to the host name, if that is a valid name.
func masterName(configured string) string {
	host, err := os.Hostname()
	if configured != "" || err != nil || model.ValidNodeName(host) != nil {
		return configured
	}
	return host
}

func masterConfig(c config.MasterConfig) masterd.Config {
	return masterd.Config{
		DataDir: c.DataDir, Name: masterName(c.Name),
		Bind: c.Network.Bind, Advertise: c.Network.AdvertiseHost(),
		GRPCPort: c.Network.GRPCPort, RaftPort: c.Network.RaftPort,
		SerfPort: c.Network.SerfPort, HTTPPort: c.Network.HTTPPort,
		Join: c.Gossip.Join, BootstrapExpect: c.Raft.BootstrapExpect,
		RaftPreset:        c.Raft.Preset,
		SnapshotThreshold: uint64(c.Raft.SnapshotThreshold), SnapshotInterval: c.Raft.SnapshotInterval,
		InitialPolicy: c.InitialPolicy, InitialTimeZone: c.InitialTimeZone,
		InitialGCM: c.InitialSparkCipher == "gcm",

		SingletonLease:           c.Scheduler.SingletonLease,
		WorkerFailedTimeout:      c.Scheduler.WorkerFailedTimeout,
		WorkerUnreachableTimeout: c.Scheduler.WorkerUnreachableTimeout,

		Uploads:          c.Uploads,
		Archive:          c.Archive,
		SecretsKeyFile:   c.Secrets.KeyFile,
		HTTPCertOptional: c.HTTPCertOptional(),
		PublicURL:        c.HTTP.PublicURL,
		TokensRequired:   c.Access.Tokens == config.TokensRequired,
		Version:          cmdutil.BuildVersion().Build,

		ThriftCertOptional: c.HTTP.ClientAuth != config.ClientAuthRequire,

		SparkProxy: masterd.SparkPort{
			Open:     c.Spark.ReverseProxy,
			Number:   c.Spark.ReverseProxyPort.Number,
			Fallback: !c.Spark.ReverseProxyPort.Explicit,
		},
	}
}

func signOnConfig(c config.OIDC) (out masterd.SignOnConfig, err error) {
	if c.Issuer == "" {
		return out, nil
	}
	out.OIDC = c
	out.ProviderCAs, err = config.SystemRootsWith(c.CAFile)
	if err != nil {
		return out, fmt.Errorf("oidc.ca_file %w", err)
	}
	out.ClientSecret, err = c.ReadClientSecret()
	return out, err
}

func sparkConfig(c config.MasterSpark) (masterd.SparkConfig, error) {
	secret, err := config.ReadSparkSecret(c.SecretFile)
	if err != nil {
		return masterd.SparkConfig{}, err
	}
	sparkConnect, err := connectConfig(c.Connect)
	if err != nil {
		return masterd.SparkConfig{}, err
	}
	tls, err := config.ReadSparkTLS(c.TLS)
	return masterd.SparkConfig{
		RPC: sparkPort(c.Port), REST: sparkPort(c.RESTPort), Secret: secret, TLS: tls, Connect: sparkConnect,
		History: connect.HistoryTemplate{HeapMiB: c.HistoryMemoryMiB, IdleTimeout: c.HistoryIdleTimeout},
	}, err
}

func connectConfig(c config.SparkConnect) (masterd.ConnectConfig, error) {
	servers := connect.Template{
		Version:      c.Version,
		IdleTimeout:  c.IdleTimeout,
		YieldAfter:   c.YieldAfter,
		StartTimeout: c.StartTimeout,
	}
	if c.PropertiesFile != "" {
		var err error
		servers.Properties, err = sparkconf.ReadFile(c.PropertiesFile)
		if err != nil {
			return masterd.ConnectConfig{}, fmt.Errorf("spark.connect_properties_file: %w", err)
		}
	}
	if err := servers.Validate(); err != nil {
		return masterd.ConnectConfig{}, fmt.Errorf("spark.connect_version or spark.connect_properties_file: %w", err)
	}
	return masterd.ConnectConfig{Port: sparkPort(c.Port), Servers: servers}, nil
}

func sparkPort(p config.SparkPort) masterd.SparkPort {
	return masterd.SparkPort{Open: !p.Off, Number: p.Number, Fallback: !p.Explicit}
}

// exportProxy sets the variables that the S3 client reads.
func exportProxy(proxy config.Proxy) {
	for name, value := range launch.ParseEnv(proxy.Environ()) {
		_ = os.Setenv(name, value) // the names are valid
	}
}
