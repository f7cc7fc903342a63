package config

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
)

// EnvPrefix is the prefix of configuration variables. The section and key follow in upper case, as
// in HEARTH_CONFIG_NETWORK_GRPC_PORT.
const EnvPrefix = "HEARTH_CONFIG_"

// EnvCluster holds the name of the login that clients use.
const EnvCluster = "HEARTH_CLUSTER"

// EnvMasters holds a comma-separated list of masters for clients.
const EnvMasters = "HEARTH_MASTERS"

// EnvTokenFile holds the path of a client's access token.
const EnvTokenFile = "HEARTH_TOKEN_FILE"

// EnvTLSDir holds the path of a client's certificate directory.
const EnvTLSDir = "HEARTH_TLS_DIR"

// A worker whose bind and advertise addresses differ passes them to cluster-mode drivers in these
// variables, so that executors can reach those drivers.
const (
	EnvDriverBind      = "HEARTH_DRIVER_BIND"
	EnvDriverAdvertise = "HEARTH_DRIVER_ADVERTISE"
)

// testEnvPrefix replaces EnvPrefix in the variables of masterTestKeys and workerTestKeys.
const testEnvPrefix = "HEARTH_TEST_"

// EnvPrebuiltCaches sets WorkerSpark.PrebuiltCaches, so that the workers of all tests share one class cache.
const EnvPrebuiltCaches = testEnvPrefix + "SPARK_PREBUILT_CACHES"

// Limits on values. Larger ones are probably typos.
const (
	minTimeout   = 3 * time.Second // three heartbeats, so that one late heartbeat never terminates work
	maxTimeout   = time.Hour
	maxRetention = 366 * model.Day
	maxExpect    = 9 // more voters slow down commits for little gain
)

// key binds a key's names to a configuration field. Only a key that people type when they start a daemon by hand
// has a flag.
type key struct {
	section string // "" at the top level of the file
	name    string
	flag    string // "" when there is no flag
	usage   string
	env     string // optional short environment variable
	value   value
}

// field returns the key's qualified name, such as "network.bind".
func (k key) field() string {
	if k.section == "" {
		return k.name
	}
	return k.section + "." + k.name
}

// EnvName returns the environment variable that sets a key, such as "network.bind".
func EnvName(field string) string { return EnvPrefix + envSuffix(field) }

func envSuffix(field string) string { return strings.ToUpper(strings.ReplaceAll(field, ".", "_")) }

func (k key) envName() string { return EnvName(k.field()) }

// masterKeys binds every key of a master to c.
func masterKeys(c *MasterConfig) []key {
	keys := []key{{
		name: "data_dir", flag: "data-dir",
		usage: "directory for the node identity, Raft log and snapshots",
		value: stringValue(&c.DataDir),
	}}
	keys = append(keys, nameKey(&c.Name))
	keys = append(keys, networkKeys(&c.Network.Network)...)
	keys = append(
		keys,
		key{
			section: "network", name: "raft_port", flag: "raft-port",
			usage: "Raft port",
			value: portValue(&c.Network.RaftPort),
		},
		key{
			section: "cluster", name: model.SettingPolicy,
			usage: "scheduling policy with which a new cluster starts: fifo, or fair if several users share it; " +
				"later, use hearth settings set",
			value: enumValue((*string)(&c.InitialPolicy), string(model.PolicyFIFO), string(model.PolicyFair)),
		},
		key{
			section: "cluster", name: model.SettingTimeZone,
			usage: "time zone of the jobs of a new cluster, such as Europe/Berlin; later, use hearth settings set",
			value: zoneValue(&c.InitialTimeZone),
		},
		key{
			section: "cluster", name: "spark_cipher",
			usage: "gcm to start a new cluster with AES-GCM for Spark's traffic, or ctr for Spark's default; " +
				"later, use hearth settings set",
			value: enumValue(&c.InitialSparkCipher, "ctr", "gcm"),
		},
		key{
			section: "raft", name: "bootstrap_expect", flag: "bootstrap-expect",
			usage: "number of masters required to bootstrap the cluster; required with --join",
			value: intValue(&c.Raft.BootstrapExpect, 1, maxExpect),
		},
		key{
			section: "raft", name: "preset",
			usage: "Raft election timeout: lan (1s); wan (2s) if slow links or disks cause needless elections; " +
				"fast (50ms) only for masters on one idle machine",
			value: enumValue(&c.Raft.Preset, PresetLAN, PresetFast, PresetWAN),
		},
		key{
			section: "gossip", name: "join", flag: "join",
			usage: "gossip addresses of masters to join at startup",
			value: addressesValue(&c.Gossip.Join, DefaultMasterSerfPort),
		},
		key{
			section: "gossip", name: "key_file",
			usage: "file of base64 gossip keys, one per line, primary key first; needed if you bring your own " +
				"certificates (default: gossip.key in tls.dir)",
			value: stringValue(&c.Gossip.KeyFile),
		},
	)
	keys = append(keys, schedulerKeys(c)...)
	keys = append(keys, uploadKeys(&c.Uploads)...)
	keys = append(keys, archiveKeys(&c.Archive)...)
	keys = append(keys, secretsKey(&c.Secrets))
	keys = append(keys, masterSparkKeys(&c.Spark)...)
	keys = append(keys, sparkConnectKeys(&c.Spark.Connect)...)
	keys = append(keys, tlsKeys(&c.TLS)...)
	keys = append(keys, masterHTTPKeys(&c.HTTP)...)
	keys = append(keys, key{
		section: "access", name: "tokens", flag: "tokens",
		usage: "whether clients need an access token: optional or required; must match on all masters",
		value: enumValue(&c.Access.Tokens, TokensOptional, TokensRequired),
	})
	keys = append(keys, oidcKeys(&c.OIDC)...)
	return append(keys, logKeys(&c.Log)...)
}

// masterTestKeys binds the keys that only tests of the real binary change. They are not part of the public
// interface: each is read from HEARTH_TEST_<SECTION>_<KEY> and from nowhere else.
func masterTestKeys(c *MasterConfig) []key {
	return []key{
		{section: "raft", name: "snapshot_threshold", value: intValue(&c.Raft.SnapshotThreshold, 1, math.MaxInt32)},
		{
			section: "raft", name: "snapshot_interval",
			value: durationValue(&c.Raft.SnapshotInterval, time.Second, time.Hour),
		},
		{
			section: "spark", name: "connect_start_timeout",
			// The maximum is below the clients' own deadline of 10 minutes.
			value: durationValue(&c.Spark.Connect.StartTimeout, time.Second, 9*time.Minute),
		},
	}
}

// workerTestKeys is masterTestKeys for a worker.
func workerTestKeys(c *WorkerConfig) []key {
	return []key{
		{section: "spark", name: "prebuilt_caches", value: stringValue(&c.Spark.PrebuiltCaches)},
		{section: "spark", name: "min_stall", value: durationValue(&c.Spark.MinStall, time.Second, time.Hour)},
	}
}

// workerKeys binds every key of a worker to c.
func workerKeys(c *WorkerConfig) []key {
	keys := []key{{
		name: "data_dir", flag: "data-dir",
		usage: "directory for the node identity and journal",
		value: stringValue(&c.DataDir),
	}}
	keys = append(keys, nameKey(&c.Name))
	keys = append(keys, networkKeys(&c.Network)...)
	keys = append(
		keys,
		key{
			section: "gossip", name: "join", flag: "join",
			usage: "gossip addresses of masters to join at startup",
			value: addressesValue(&c.Gossip.Join, DefaultMasterSerfPort),
		},
		key{
			section: "gossip", name: "key_file",
			usage: "file of base64 gossip keys, one per line, primary key first; needed if you bring your own " +
				"certificates (default: gossip.key in tls.dir)",
			value: stringValue(&c.Gossip.KeyFile),
		},
		key{
			section: "worker", name: "masters", flag: "masters",
			usage: "gRPC addresses of one or more masters",
			value: addressesValue(&c.Worker.Masters, DefaultMasterGRPCPort),
		},
		key{
			section: "worker", name: "cores", flag: "cores",
			usage: "cores to offer; 0 offers all",
			value: intValue(&c.Worker.Cores, 0, model.MaxCores),
		},
		key{
			section: "worker", name: "memory", flag: "memory",
			usage: "memory to offer, such as 4g (default: total memory minus 1 GiB, but at least half)",
			value: memoryValue(&c.Worker.MemoryMiB),
		},
		key{
			section: "worker", name: "resources", flag: "offer-resource",
			usage: "devices to offer, as NAME=ADDRESS,ADDRESS (gpu=0,1 offers two GPUs), or the path of a " +
				"resources file (repeatable)",
			value: resourcesValue(&c.Worker.Resources),
		},
		key{
			section: "worker", name: "discovery",
			usage: "script that lists the devices of a resource, as NAME=/path, for hosts that differ; must print " +
				"{\"name\": …, \"addresses\": […]} within 30s",
			value: scriptsValue(&c.Worker.Discovery),
		},
		key{
			section: "worker", name: "labels", flag: "label",
			usage: "label that jobs can require or prefer, as NAME=VALUE (repeatable)",
			value: labelsValue(&c.Worker.Labels),
		},
		key{
			section: "worker", name: "work_dir", flag: "work-dir",
			usage: "directory for logs and shuffle data; prefer a large local disk (default: DATA_DIR/work, or " +
				"DATA_DIR-work if work runs under other accounts)",
			value: stringValue(&c.Worker.WorkDir),
		},
		key{
			section: "worker", name: "work_budget",
			usage: "work directory size above which terminated processes' files are removed, oldest first; lower " +
				"it on a small disk; 0 means unlimited",
			value: memoryValue(&c.Worker.WorkBudgetMiB),
		},
		key{
			section: "worker", name: "artifact_cache",
			usage: "disk space for cached uploads and artifacts; must hold all files of the largest submission",
			value: memoryValue(&c.Worker.ArtifactCacheMiB),
		},
		key{
			section: "worker", name: "health_command",
			usage: "shell command that checks this host every 30s, such as mountpoint /data; " +
				"the worker accepts no work while the command fails or takes more than 20s",
			value: stringValue(&c.Worker.HealthCommand),
		},
	)
	keys = append(keys, pythonKeys(&c.Worker.Python)...)
	keys = append(keys, accountKeys(&c.Worker)...)
	keys = append(keys, workerSparkKeys(c)...)
	keys = append(keys, tlsKeys(&c.TLS)...)
	keys = append(keys, workerHTTPKeys(&c.HTTP)...)
	return append(keys, logKeys(&c.Log)...)
}

func accountKeys(w *Worker) []key {
	return []key{
		{
			section: "worker", name: "run_as", flag: "run-as",
			usage: "account for work without an authenticated owner, and for all work without TLS; " +
				"requires root and a work directory outside the data directory " +
				"(default: hearth-jobs for a root worker with TLS)",
			value: stringValue(&w.RunAs),
		},
		{
			section: "worker", name: "shared_account", flag: "shared-account",
			usage: "run all users' work under one account, if they trust each other: that of --run-as, or the " +
				"worker's own",
			value: boolValue(&w.SharedAccount),
		},
		{
			section: "worker", name: "shared_secrets",
			usage: "run work with secrets even under a shared account, where any job can read them",
			value: boolValue(&w.SharedSecrets),
		},
		{
			section: "worker", name: "sandbox",
			usage: "give work a private /tmp, /var/tmp and /dev/shm, and hide other users' processes; needs root",
			value: boolValue(&w.Sandbox),
		},
		{
			section: "worker", name: "min_uid",
			usage: "refuse work whose owner has an account with a lower UID; lower it if people's UIDs start below " +
				"1000",
			value: intValue(&w.MinUID, 1, math.MaxInt32),
		},
		{
			section: "worker", name: "pass_env",
			usage: "further variables of the worker that work under another account inherits, " +
				"as names or patterns such as 'AWS_*'",
			value: namesValue(&w.PassEnv),
		},
	}
}

// clientKeys binds every key of a client command to c.
func clientKeys(c *ClientConfig) []key {
	keys := []key{{
		section: "client", name: "cluster", flag: "cluster", env: EnvCluster,
		usage: "name of a cluster that you are logged in to (default: the current one)", value: stringValue(&c.Cluster),
	}, {
		section: "client", name: "masters", flag: "masters", env: EnvMasters,
		usage: "gRPC addresses of one or more masters", value: addressesValue(&c.Masters, DefaultMasterGRPCPort),
	}}
	keys = append(keys, key{
		section: "client", name: "token_file", flag: "token-file",
		env: EnvTokenFile, usage: "access token file (mode 0600)", value: stringValue(&c.TokenFile),
	})
	tls := tlsKeys(&c.TLS)
	tls[0].env = EnvTLSDir
	tls[1].flag = "tls-ca-file" // a client with a token needs only this file
	return append(keys, tls...)
}

func schedulerKeys(c *MasterConfig) []key {
	return []key{
		{
			section: "scheduler", name: "worker_failed_timeout",
			usage: "time without a heartbeat until a worker that gossip reports as failed is DEAD; raise it if " +
				"hosts freeze for seconds, as in a live migration",
			value: durationValue(&c.Scheduler.WorkerFailedTimeout, minTimeout, maxTimeout),
		},
		{
			section: "scheduler", name: "worker_unreachable_timeout",
			usage: "time without a heartbeat until any worker is DEAD, like spark.worker.timeout; raise it to " +
				"outlast longer network outages",
			value: durationValue(&c.Scheduler.WorkerUnreachableTimeout, minTimeout, maxTimeout),
		},
		{
			section: "scheduler", name: "singleton_lease",
			usage: "time without a heartbeat until a worker's singletons are replaced; they get SIGTERM after half " +
				"of it, so raise it if hosts stall for that long",
			value: durationValue(&c.Scheduler.SingletonLease, minTimeout, maxTimeout),
		},
	}
}

func secretsKey(s *Secrets) key {
	return key{
		section: "secrets", name: "key_file", value: stringValue(&s.KeyFile),
		usage: "file (mode 0600) with the keys that encrypt users' secrets, the same on all masters; " +
			"see hearth operator secrets",
	}
}

func uploadKeys(u *Uploads) []key {
	return []key{
		{
			section: "uploads", name: "dir",
			usage: "directory for the files that users upload; set it to keep them off the Raft log's disk " +
				"(default: uploads in the data directory)",
			value: stringValue(&u.Dir),
		},
		{
			section: "uploads", name: "user_quota",
			usage: "maximum size of one user's uploaded files; raise it if uploads are refused; 0 means unlimited",
			value: memoryValue(&u.UserQuotaMiB),
		},
		{
			section: "uploads", name: "retention",
			usage: "how long an uploaded file is kept after its last use; raise it to rerun older jobs",
			value: durationValue(&u.Retention, time.Minute, maxRetention),
		},
	}
}

func workerSparkKeys(c *WorkerConfig) []key {
	return []key{
		{
			section: "spark", name: "homes", flag: "spark-home",
			usage: "Spark distribution or pyspark package directory; " +
				"the first that suits an application is used (repeatable; default: $SPARK_HOME)",
			value: pathsValue(&c.Spark.Homes),
		},
		sparkSecretKey(&c.Spark.SecretFile,
			"file (mode 0600) with the shared spark.authenticate.secret; not needed with TLS and required tokens"),
		{
			section: "spark", name: "class_sharing",
			usage: "start executors and drivers faster with a JVM class cache (CDS) and compiled PySpark",
			value: boolValue(&c.Spark.ClassSharing),
		},
		{
			section: "spark", name: "maven_repository",
			usage: "mirror of Maven Central from which the worker downloads Comet for --accelerator",
			value: repositoryValue(&c.Spark.MavenRepository),
		},
		{
			section: "spark", name: "shuffle_service", flag: "spark-shuffle-service",
			usage: "run the external shuffle service of the first Spark installation, so that shuffle data " +
				"outlives idle and preempted executors",
			value: boolValue(&c.Spark.ShuffleService),
		},
		{
			section: "spark", name: "shuffle_port", flag: "spark-shuffle-port",
			usage: "port of the shuffle service; must equal spark.shuffle.service.port in applications",
			value: intValue(&c.Spark.ShufflePort, 1, maxPort),
		},
	}
}

func masterSparkKeys(s *MasterSpark) []key {
	return []key{
		{
			section: "spark", name: "port", flag: "spark-port",
			usage: "port for spark:// URLs, or off; with TLS or tokens it is closed unless spark.secret_file is set",
			value: sparkPortValue(&s.Port),
		},
		{
			section: "spark", name: "rest_port", flag: "spark-rest-port",
			usage: "port for Spark's REST submission API, or off; with TLS, " +
				"tokens or a Spark secret it is closed unless set",
			value: sparkPortValue(&s.RESTPort),
		},
		sparkSecretKey(&s.SecretFile,
			"file (mode 0600) with the key of users' Spark secrets, the same on all masters; "+
				"with optional tokens, also the shared spark.authenticate.secret"),
		{
			section: "spark", name: "tls_cert_file",
			usage: "certificate (PEM) for Spark RPC over TLS; drivers must then set spark.ssl.rpc.enabled",
			value: stringValue(&s.TLS.CertFile),
		},
		{
			section: "spark", name: "tls_key_file",
			usage: "private key (PEM) for Spark RPC over TLS",
			value: stringValue(&s.TLS.KeyFile),
		},
		{
			section: "spark", name: "tls_ca_file",
			usage: "CA certificates (PEM) of Spark drivers (default: trust only spark.tls_cert_file)",
			value: stringValue(&s.TLS.CAFile),
		},
		{
			section: "spark", name: "reverse_proxy",
			usage: "serve the UIs of Spark drivers at /proxy/APP/, like spark.ui.reverseProxy; " +
				"on by default with spark.secret_file, because the UIs then answer only this proxy",
			value: boolValue(&s.ReverseProxy),
		},
		{
			section: "spark", name: "reverse_proxy_port",
			usage: "with TLS or required tokens, the port from which browsers load proxied UIs, " +
				"so that their scripts cannot use the viewer's login",
			value: portValue(&s.ReverseProxyPort.Number),
		},
		{
			section: "spark", name: "history_memory",
			usage: "heap of the History Server that shows a finished application's Spark UI; raise it after an " +
				"OutOfMemoryError",
			value: memoryValue(&s.HistoryMemoryMiB),
		},
		{
			section: "spark", name: "history_idle_timeout",
			usage: "time without a request after which a History Server stops; raise it if large event logs do not " +
				"load in time",
			value: durationValue(&s.HistoryIdleTimeout, 5*time.Second, model.Day),
		},
	}
}

func sparkConnectKeys(c *SparkConnect) []key {
	return []key{
		{
			section: "spark", name: "connect_port", flag: "spark-connect-port",
			usage: "port for Spark Connect's sc:// URLs, usually 15002, or off", value: sparkPortValue(&c.Port),
		},
		{
			section: "spark", name: "connect_version",
			usage: "Spark release or series of Spark Connect servers " +
				"(default: the series from 4.0 on that most workers have)",
			value: stringValue(&c.Version),
		},
		{
			section: "spark", name: "connect_properties_file",
			usage: "default properties of Spark Connect servers, in the format of spark-defaults.conf",
			value: stringValue(&c.PropertiesFile),
		},
		{
			section: "spark", name: "connect_idle_timeout",
			usage: "time without a request, query or streaming query after which a Spark Connect server stops; " +
				"raise it to keep notebook sessions over longer breaks",
			value: durationValue(&c.IdleTimeout, 5*time.Second, 365*model.Day),
		},
		{
			section: "spark", name: "connect_yield_after",
			usage: "with policy=fair, idle time after which a Spark Connect server with open sessions stops for " +
				"waiting work; raise it to favour notebooks over batch jobs",
			value: durationValue(&c.YieldAfter, 5*time.Second, 365*model.Day),
		},
	}
}

func sparkSecretKey(file *string, usage string) key {
	return key{section: "spark", name: "secret_file", flag: "spark-secret-file", usage: usage, value: stringValue(file)}
}

func nameKey(name *string) key {
	set := func(s string) error {
		if model.ValidNodeName(s) != nil {
			return fmt.Errorf("must be at most %d letters, digits, '.', '_' or '-', and begin with a letter or digit",
				model.MaxNodeNameBytes)
		}
		*name = s
		return nil
	}
	return key{
		name: "name", flag: "name",
		usage: "name of this node in listings, accepted in place of its ID (default: the host name)",
		value: scalarValue("string", set, func() string { return *name }),
	}
}

func networkKeys(n *Network) []key {
	keys := []key{
		{section: "network", name: "bind", flag: "bind", usage: "address to listen on", value: stringValue(&n.Bind)},
		{
			section: "network", name: "advertise", flag: "advertise",
			usage: "host advertised to peers (default: the bind address)",
			value: stringValue(&n.Advertise),
		},
		{
			section: "network", name: "allow_insecure", flag: "allow-insecure",
			usage: "allow listening on a non-loopback address without TLS", value: boolValue(&n.AllowInsecure),
		},
		{section: "network", name: "grpc_port", flag: "grpc-port", usage: "gRPC port", value: portValue(&n.GRPCPort)},
		{
			section: "network", name: "serf_port", flag: "serf-port",
			usage: "gossip (Serf) port",
			value: portValue(&n.SerfPort),
		},
		{section: "network", name: "http_port", flag: "http-port", usage: "HTTP port", value: portValue(&n.HTTPPort)},
	}
	return append(keys, proxyKeys(&n.Proxy)...)
}

func tlsKeys(t *TLS) []key {
	return []key{
		{
			section: "tls", name: "dir", flag: "tls-dir",
			usage: "certificate directory created by hearth operator ca issue",
			value: stringValue(&t.Dir),
		},
		{
			section: "tls", name: "ca_file",
			usage: "the cluster CA's certificates (PEM), if they are not in a certificate directory",
			value: stringValue(&t.CAFile),
		},
		{
			section: "tls", name: "cert_file",
			usage: "TLS certificate (PEM), if it is not in a certificate directory",
			value: stringValue(&t.CertFile),
		},
		{
			section: "tls", name: "key_file",
			usage: "private key (PEM) of tls.cert_file",
			value: stringValue(&t.KeyFile),
		},
	}
}

func masterHTTPKeys(h *HTTP) []key {
	return []key{
		{
			section: "http", name: "client_auth",
			usage: "whether HTTP clients need a certificate: require (besides a token), optional, or auto (only if " +
				"tokens are optional); /healthz and /readyz are exempt",
			value: enumValue(&h.ClientAuth, ClientAuthAuto, ClientAuthRequire, ClientAuthOptional),
		},
		{
			section: "http", name: "cert_file",
			usage: "certificate chain (PEM) that browsers trust, served to clients that dial one of its names; " +
				"reloaded when it changes",
			value: stringValue(&h.CertFile),
		},
		{
			section: "http", name: "key_file",
			usage: "private key (PEM) of http.cert_file",
			value: stringValue(&h.KeyFile),
		},
		{
			section: "http", name: "public_url",
			usage: "address of the web UI in links, such as that of a load balancer (default: this master's own)",
			value: stringValue(&h.PublicURL),
		},
	}
}

func workerHTTPKeys(h *HTTP) []key {
	return []key{
		{
			section: "http", name: "client_auth",
			usage: "whether HTTP clients need a certificate: require, or optional so that Prometheus needs none; " +
				"/healthz and /readyz are exempt",
			value: enumValue(&h.ClientAuth, ClientAuthRequire, ClientAuthOptional),
		},
	}
}

func logKeys(l *Log) []key {
	return []key{
		{
			section: "log", name: "level", flag: "log-level", usage: "log level: trace, debug, info, warn or error",
			value: enumValue(&l.Level, "trace", "debug", "info", "warn", "error"),
		},
		{
			section: "log", name: "format", flag: "log-format",
			usage: "log format: text, or json for a log collector",
			value: enumValue(&l.Format, LogFormatText, LogFormatJSON),
		},
	}
}
