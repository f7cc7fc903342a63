package config

import (
	"net"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hearthd/hearth/model"
)

// Default ports. Configuring port 0 selects an ephemeral port.
const (
	DefaultMasterGRPCPort = 7070
	DefaultRaftPort       = 7071
	DefaultMasterSerfPort = 7072
	DefaultMasterHTTPPort = 8080
	DefaultSparkPort      = 7077
	DefaultSparkProxyPort = 8090
	DefaultSparkRESTPort  = 6066
	DefaultWorkerGRPCPort = 7073
	DefaultWorkerSerfPort = 7074
	DefaultWorkerHTTPPort = 8081
	DefaultShufflePort    = 7337
)

// Raft timing presets.
const (
	PresetLAN  = "lan"
	PresetFast = "fast"
	PresetWAN  = "wan"
)

// MasterConfig is the configuration of `hearth master`.
type MasterConfig struct {
	// DataDir holds identity, Raft log, stable store and snapshots. LoadMaster
	// makes it absolute.
	DataDir   string
	Name      string // empty means the host name
	Network   MasterNetwork
	Raft      Raft
	Gossip    Gossip
	TLS       TLS
	HTTP      HTTP
	Access    Access
	OIDC      OIDC
	Scheduler Scheduler
	Uploads   Uploads
	Archive   Archive
	Secrets   Secrets
	Spark     MasterSpark
	Log       Log

	// InitialPolicy is the scheduling policy of a new cluster. An existing cluster ignores it.
	InitialPolicy model.SchedulingPolicy
	// InitialTimeZone is likewise the setting time_zone of a new cluster, in its canonical spelling. It may be empty.
	InitialTimeZone string
	// InitialSparkCipher is "gcm" if the Spark defaults of a new cluster are to choose AES-GCM.
	InitialSparkCipher string
}

// WorkerConfig is the configuration of `hearth worker`.
type WorkerConfig struct {
	// DataDir holds identity, fences and the journal. LoadWorker makes it
	// absolute.
	DataDir string
	Name    string // empty means the host name
	Network Network
	Gossip  Gossip
	TLS     TLS
	HTTP    HTTP
	Worker  Worker
	Spark   WorkerSpark
	Log     Log
}

// ClientConfig is the configuration of client commands and of programs that use package client.
type ClientConfig struct {
	// Masters are gRPC addresses as "host:port". Any subset of the masters is enough.
	Masters []string
	TLS     TLS
	// TokenFile is the optional path of the user's access token. See ReadToken.
	TokenFile string
	// Cluster is the name of the login from which LoadClient took the other fields, or empty; see Logins.
	Cluster string
}

// Network holds a daemon's listen and advertise addresses.
type Network struct {
	// Bind is the IP address or host name to listen on.
	Bind string
	// Advertise is the host that peers dial, without a port. It defaults to Bind.
	Advertise string
	// AllowInsecure permits listening on a non-loopback address without TLS.
	AllowInsecure bool
	GRPCPort      int
	SerfPort      int
	HTTPPort      int // /healthz and /readyz
	Proxy         Proxy
}

// MasterNetwork adds the Raft port to Network.
type MasterNetwork struct {
	Network
	RaftPort int
}

// AdvertiseHost returns Advertise, or Bind if that is empty.
func (n Network) AdvertiseHost() string {
	if n.Advertise != "" {
		return n.Advertise
	}
	return n.Bind
}

// Raft configures the replicated log of a master.
type Raft struct {
	// BootstrapExpect is the number of masters required to bootstrap the cluster.
	BootstrapExpect int
	// Preset is one of the Preset constants.
	Preset string
	// SnapshotThreshold is the number of new log entries that triggers a snapshot. Only tests change it.
	SnapshotThreshold int
	// SnapshotInterval is how often the threshold is checked. Only tests change it.
	SnapshotInterval time.Duration
}

// Gossip configures membership.
type Gossip struct {
	// Join lists the Serf addresses, as "host:port", to join at startup.
	Join []string
	// KeyFile holds base64 gossip keys, one per line; the first is used to encrypt. It defaults to
	// gossip.key in TLS.Dir. If neither is set, gossip is unencrypted.
	KeyFile string
}

// Values of HTTP.ClientAuth, which controls whether HTTP clients need a certificate.
const (
	ClientAuthRequire  = "require"
	ClientAuthOptional = "optional"
	// ClientAuthAuto requires a certificate unless tokens are required. Only masters support it.
	ClientAuthAuto = "auto"
)

// HTTP configures a daemon's web server.
type HTTP struct {
	// ClientAuth is one of the ClientAuth constants. It is ignored without TLS.
	ClientAuth string
	// CertFile and KeyFile hold a certificate that browsers trust. Only masters have one.
	CertFile, KeyFile string
	// PublicURL is where users open the masters' web UI, if that is not at their advertised addresses.
	PublicURL string
}

// HTTPCertOptional reports whether the master serves HTTPS clients that have no certificate.
func (c MasterConfig) HTTPCertOptional() bool {
	if c.HTTP.ClientAuth == ClientAuthAuto {
		return c.Access.Tokens == TokensRequired
	}
	return c.HTTP.ClientAuth == ClientAuthOptional
}

// Values of Access.Tokens.
const (
	TokensOptional = "optional"
	TokensRequired = "required"
)

// Access configures user authentication.
type Access struct {
	// Tokens is one of the Tokens constants. With TokensRequired, users need a token even if they
	// have a client certificate or connect over loopback.
	Tokens string
}

// File names in TLS.Dir, as written by `hearth operator ca issue`.
const (
	tlsCAName     = "ca.pem"
	tlsCertName   = "cert.pem"
	tlsKeyName    = "key.pem"
	gossipKeyName = "gossip.key"
)

// TLS configures mutual TLS. Set Dir or all three files; the zero value disables TLS. An explicit
// file overrides the one in Dir. A client with a token may set only CAFile.
type TLS struct {
	// Dir holds ca.pem, cert.pem, key.pem and, for daemons, gossip.key.
	Dir      string
	CAFile   string
	CertFile string
	KeyFile  string
}

// Enabled reports whether TLS is configured.
func (t TLS) Enabled() bool { return t != TLS{} }

// Paths returns the effective file paths, which are empty without TLS.
func (t TLS) Paths() (ca, cert, key string) {
	return t.path(t.CAFile, tlsCAName), t.path(t.CertFile, tlsCertName), t.path(t.KeyFile, tlsKeyName)
}

func (t TLS) path(file, name string) string {
	if file == "" && t.Dir != "" {
		return filepath.Join(t.Dir, name)
	}
	return file
}

// GossipKeyFile returns the effective gossip key file, or "" if there is none.
func (c MasterConfig) GossipKeyFile() string { return c.TLS.path(c.Gossip.KeyFile, gossipKeyName) }

// GossipKeyFile returns the effective gossip key file, or "" if there is none.
func (c WorkerConfig) GossipKeyFile() string { return c.TLS.path(c.Gossip.KeyFile, gossipKeyName) }

// Scheduler holds the failure detection timeouts. The leader passes them on to workers.
type Scheduler struct {
	// WorkerFailedTimeout is the time without a heartbeat after which a worker
	// that Serf reports as failed or left is DEAD.
	WorkerFailedTimeout time.Duration
	// WorkerUnreachableTimeout is the time without a heartbeat after which a
	// worker is DEAD regardless of Serf.
	WorkerUnreachableTimeout time.Duration
	// SingletonLease is the time without a heartbeat after which a worker's
	// singletons are replaced.
	SingletonLease time.Duration
}

// Worker holds a worker's masters, capacity and directories.
type Worker struct {
	// Masters are gRPC addresses "host:port".
	Masters []string
	// Cores is the number of cores to offer. Zero offers all cores of the machine or cgroup.
	Cores int
	// MemoryMiB is the memory to offer. Zero offers the machine's or cgroup's memory minus 1 GiB,
	// but at least half of it.
	MemoryMiB int64
	// Resources are named resources with their addresses.
	Resources model.Resources
	// Discovery maps a resource name to the absolute path of a script that lists its addresses.
	Discovery map[string]string
	// HealthCommand is a shell command. While it fails, the worker accepts no work.
	HealthCommand string
	// Labels are arbitrary key-value pairs that applications can require or prefer.
	Labels map[string]string
	// WorkDir holds the directories of executors; LoadWorker fills it in.
	WorkDir string
	// WorkBudgetMiB is the size of WorkDir above which the directories of finished applications are
	// removed, oldest first. Zero means no limit.
	WorkBudgetMiB int64
	// ArtifactCacheMiB limits the disk cache of artifacts. It defaults to
	// DefaultArtifactCacheMiB.
	ArtifactCacheMiB int64
	Python           WorkerPython
	// RunAs is the account of work without a verified owner, or of all work with SharedAccount or without TLS.
	RunAs string
	// SharedAccount keeps a root worker that has TLS from running work as its owner.
	SharedAccount bool
	// SharedSecrets accepts work with secrets although all users share an account.
	SharedSecrets bool
	// MinUID is the lowest UID that an owner's account may have.
	MinUID int
	// Sandbox gives work under another account private temporary directories, and hides other users' processes.
	Sandbox bool
	// PassEnv has the patterns of further variables that work under another account inherits.
	PassEnv []string
}

// Secrets configures the encryption of users' secrets.
type Secrets struct {
	// KeyFile holds base64 keys, one per line; the first is used to encrypt.
	KeyFile string
}

// Uploads configures a master's store of uploaded files.
type Uploads struct {
	// Dir holds the files. If it is empty, they are in the data directory.
	Dir string
	// UserQuotaMiB limits the files of one user. Zero means no limit.
	UserQuotaMiB int64
	// Retention is how long a file is kept after its last use.
	Retention time.Duration
}

// Defaults of Uploads.
const (
	DefaultUploadQuotaMiB  = 32 << 10
	DefaultUploadRetention = 7 * 24 * time.Hour
)

// MasterSpark configures a master's Spark gateway.
type MasterSpark struct {
	// Port is the RPC port in spark:// URLs.
	Port SparkPort
	// RESTPort is the port of the REST submission API.
	RESTPort SparkPort
	// SecretFile holds spark.authenticate.secret. See ReadSparkSecret.
	SecretFile string
	// TLS holds the files for Spark RPC over TLS. Its Dir is not used. See ReadSparkTLS.
	TLS TLS
	// ReverseProxy serves the UIs of Spark drivers, like spark.ui.reverseProxy.
	ReverseProxy     bool
	ReverseProxyPort SparkPort
	Connect          SparkConnect
	// HistoryMemoryMiB and HistoryIdleTimeout apply to the History Servers that start on demand.
	HistoryMemoryMiB   int64
	HistoryIdleTimeout time.Duration
}

// SparkConnect configures a master's Spark Connect port and the users' servers.
type SparkConnect struct {
	Port SparkPort
	// Version is a Spark release or series, or empty for the one that most workers have.
	Version string
	// PropertiesFile has the format of spark-defaults.conf.
	PropertiesFile          string
	IdleTimeout, YieldAfter time.Duration
	// StartTimeout is how long a client waits for its server. Only tests change it.
	StartTimeout time.Duration
}

// SparkPort is a port that can be turned off.
type SparkPort struct {
	Number int
	Off    bool
	// Explicit is false for the default, which gives way if another process uses the port.
	Explicit bool
}

// Secured reports whether clients must authenticate.
func (c MasterConfig) Secured() bool { return c.TLS.Enabled() || c.Access.Tokens == TokensRequired }

// WorkerSpark configures how a worker runs Apache Spark.
type WorkerSpark struct {
	// Homes lists Spark installations in order of preference. If it is empty, the worker uses
	// SPARK_HOME.
	Homes []string
	// SecretFile holds spark.authenticate.secret. See ReadSparkSecret.
	SecretFile string
	// ShuffleService runs Spark's external shuffle service on ShufflePort.
	ShuffleService bool
	ShufflePort    int
	// ClassSharing keeps a class cache (the JVM's CDS file) and PySpark's bytecode for each installation.
	ClassSharing bool
	// MavenRepository is the URL from which the worker downloads Comet.
	MavenRepository string
	// PrebuiltCaches is a directory from which the worker takes those files instead of creating them. Only tests
	// set it; see EnvPrebuiltCaches.
	PrebuiltCaches string
	// MinStall replaces the ten minutes after which a streaming query can count as stalled. Only tests set it.
	MinStall time.Duration
}

// Default disk limits of a worker.
const (
	DefaultWorkBudgetMiB    = 20 << 10
	DefaultArtifactCacheMiB = 16 << 10
	DefaultPythonCacheMiB   = 16 << 10
)

// DefaultMinUID is where the accounts of people start on common Linux distributions.
const DefaultMinUID = 1000

// Log configures the daemon's own log.
type Log struct {
	Level  string // trace, debug, info, warn or error
	Format string // one of the LogFormat constants
}

// Values of Log.Format.
const (
	LogFormatText = "text"
	LogFormatJSON = "json" // one object per line
)

// DefaultMaster returns the defaults of `hearth master`: a single master on
// loopback.
func DefaultMaster() MasterConfig {
	return MasterConfig{
		DataDir: filepath.Join("hearth-data", "master"),
		Network: MasterNetwork{
			Network: Network{
				Bind:     "127.0.0.1",
				GRPCPort: DefaultMasterGRPCPort,
				SerfPort: DefaultMasterSerfPort,
				HTTPPort: DefaultMasterHTTPPort,
			},
			RaftPort: DefaultRaftPort,
		},
		InitialPolicy: model.DefaultSettings().Policy,
		Raft: Raft{
			BootstrapExpect:   1,
			Preset:            PresetLAN,
			SnapshotThreshold: 8192,
			SnapshotInterval:  2 * time.Minute,
		},
		HTTP:   HTTP{ClientAuth: ClientAuthAuto},
		Access: Access{Tokens: TokensOptional},
		OIDC:   DefaultOIDC(),
		Scheduler: Scheduler{
			WorkerFailedTimeout: 4 * time.Second, WorkerUnreachableTimeout: time.Minute,
			SingletonLease: 10 * time.Second,
		},
		Uploads: Uploads{UserQuotaMiB: DefaultUploadQuotaMiB, Retention: DefaultUploadRetention},
		Archive: DefaultArchive(),
		Spark: MasterSpark{
			Port: SparkPort{Number: DefaultSparkPort}, RESTPort: SparkPort{Number: DefaultSparkRESTPort},
			Connect: SparkConnect{
				Port:         SparkPort{Off: true},
				IdleTimeout:  time.Hour,
				YieldAfter:   10 * time.Minute,
				StartTimeout: 3 * time.Minute,
			},
			ReverseProxyPort: SparkPort{Number: DefaultSparkProxyPort},
			HistoryMemoryMiB: 1 << 10, HistoryIdleTimeout: 10 * time.Minute,
		},
		Log: Log{Level: "info", Format: LogFormatText},
	}
}

// DefaultWorker returns the defaults of `hearth worker`, which offer the whole machine to a master
// on loopback.
func DefaultWorker() WorkerConfig {
	return WorkerConfig{
		DataDir: filepath.Join("hearth-data", "worker"),
		Network: Network{
			Bind:     "127.0.0.1",
			GRPCPort: DefaultWorkerGRPCPort,
			SerfPort: DefaultWorkerSerfPort,
			HTTPPort: DefaultWorkerHTTPPort,
		},
		HTTP:  HTTP{ClientAuth: ClientAuthRequire},
		Spark: WorkerSpark{ShufflePort: DefaultShufflePort, ClassSharing: true, MavenRepository: mavenCentral},
		Worker: Worker{
			WorkBudgetMiB: DefaultWorkBudgetMiB, ArtifactCacheMiB: DefaultArtifactCacheMiB, MinUID: DefaultMinUID,
			Python: WorkerPython{CacheMiB: DefaultPythonCacheMiB, SparkPackages: true},
		},
		Log: Log{Level: "info", Format: LogFormatText},
	}
}

func defaultMasterAddress() string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(DefaultMasterGRPCPort))
}
