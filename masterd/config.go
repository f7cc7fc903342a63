package masterd

import (
	"cmp"
	"crypto/tls"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/masterd/leader"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// FirstTokenFile is the file in the leader's data directory that holds the initial operator token.
const FirstTokenFile = acl.FirstTokenFile

// Config configures a master. A port of 0 selects an ephemeral port.
type Config struct {
	Name      string // for display and for operators' commands; may be empty
	DataDir   string
	Bind      string // host or IP address to listen on
	Advertise string // host that peers dial; defaults to Bind
	GRPCPort  int
	RaftPort  int
	SerfPort  int
	HTTPPort  int
	Join      []string // host:port of Serf listeners
	// BootstrapExpect is the number of masters required to bootstrap a cluster.
	BootstrapExpect int

	RaftPreset        string // lan, fast, wan
	SnapshotThreshold uint64
	SnapshotInterval  time.Duration

	// InitialPolicy is the scheduling policy of a new cluster. An existing cluster ignores it.
	InitialPolicy model.SchedulingPolicy
	// InitialTimeZone is likewise the setting time_zone of a new cluster, in its canonical spelling. It may be empty.
	InitialTimeZone string
	// InitialGCM likewise makes the Spark defaults of a new cluster choose AES-GCM.
	InitialGCM bool

	WorkerHeartbeat time.Duration
	// WorkerFailedTimeout is the time without a heartbeat after which a worker
	// that Serf reports as failed or left is DEAD.
	WorkerFailedTimeout time.Duration
	// WorkerUnreachableTimeout is the time without a heartbeat after which a
	// worker is DEAD regardless of Serf.
	WorkerUnreachableTimeout time.Duration
	// SingletonLease is the time without a heartbeat after which a worker's
	// singletons are replaced.
	SingletonLease time.Duration
	DriverTimeout  time.Duration

	// HTTPCertOptional serves the web UI over TLS without requiring a client certificate.
	HTTPCertOptional bool
	// ThriftCertOptional does so at least for BI tools, which only a token identifies.
	ThriftCertOptional bool
	// PublicURL replaces this master's own address in links to the web UI.
	PublicURL string
	// SparkProxy, if it is open, serves the UIs of Spark drivers at /proxy/APP/. It has a port of its own
	// only with TLS or required tokens; see web.ProxyConfig.
	SparkProxy SparkPort

	// TokensRequired makes users present a token even if they have a certificate or connect
	// locally.
	TokensRequired bool

	SignOn  SignOnConfig
	Spark   SparkConfig
	Uploads config.Uploads
	Archive config.Archive
	// SecretsKeyFile holds the key set of users' secrets; see secretkeys.Load. It may be empty.
	SecretsKeyFile string

	Version string
}

// Deps holds a master's external dependencies.
type Deps struct {
	Logger hclog.Logger
	// ServerTLS and ClientTLS secure gRPC and Raft. Nil means plain TCP.
	ServerTLS *tls.Config
	ClientTLS *tls.Config
	// HTTPTLS secures the web UI. It defaults to ServerTLS with optional client certificates.
	HTTPTLS *tls.Config
	// GossipKeys are the initial gossip encryption keys. Without any, gossip is unencrypted.
	GossipKeys [][]byte
	// Certificate returns the validity period of the local certificate for metrics. It is nil
	// without TLS.
	Certificate func() (from, until time.Time)
	// Trust returns ca.pem and revoked.pem for the logins from single sign-on, which alone needs it.
	Trust func() (ca, revoked []byte, err error)
	// Network replaces the operating system's network in simulations. It may be nil.
	Network gossip.Transport
	// Wall returns the wall-clock time, which is only used for display and schedules. It defaults to time.Now.
	Wall func() time.Time
	// Disk, if set, is called with the name of the operation before each Raft store write. Tests
	// use it to inject delays and errors.
	Disk func(what string) error
	// Hooks let tests inject faults into the leader.
	Hooks leader.Hooks
	// MaxFeatureLevel, if not 0, lets tests simulate a version below fsm.MaxFeatureLevel.
	MaxFeatureLevel uint32
	// Reject lets tests simulate a version with a changed rule. See fsm.FSM.
	Reject func(*replogv1.Command) bool
}

func (c Config) withDefaults() Config {
	c.Bind = cmp.Or(c.Bind, "127.0.0.1")
	c.Advertise = cmp.Or(c.Advertise, c.Bind)
	c.BootstrapExpect = cmp.Or(c.BootstrapExpect, 1)
	c.RaftPreset = cmp.Or(c.RaftPreset, "lan")
	c.WorkerHeartbeat = cmp.Or(c.WorkerHeartbeat, time.Second)
	c.WorkerFailedTimeout = cmp.Or(c.WorkerFailedTimeout, 4*time.Second)
	c.WorkerUnreachableTimeout = cmp.Or(c.WorkerUnreachableTimeout, time.Minute)
	c.SingletonLease = cmp.Or(c.SingletonLease, 10*time.Second)
	c.DriverTimeout = cmp.Or(c.DriverTimeout, 30*time.Second)
	c.Uploads.Retention = cmp.Or(c.Uploads.Retention, config.DefaultUploadRetention)
	c.Archive = cmp.Or(c.Archive, config.DefaultArchive())
	c.InitialPolicy = cmp.Or(c.InitialPolicy, model.DefaultSettings().Policy)
	return c
}

// usersHaveCredentials reports whether users authenticate, with a certificate or a token.
func (m *Master) usersHaveCredentials() bool { return m.deps.ServerTLS != nil || m.cfg.TokensRequired }

// advertised returns the advertised host with the listener's port.
func (c Config) advertised(l net.Listener) string {
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return l.Addr().String()
	}
	return net.JoinHostPort(c.Advertise, port)
}
