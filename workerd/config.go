//go:build linux

package workerd

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/host"
)

// Config configures a worker. Optional fields have usable zero values.
type Config struct {
	// Name replaces the host name for display and in operators' commands.
	Name string
	// Masters lists gRPC addresses of masters, and Join Serf addresses of any cluster members. At
	// least one of the two is required.
	Masters []string
	Join    []string
	// Cores and MemoryMiB are the capacity to offer; 0 detects it from the host and its cgroups.
	Cores     int
	MemoryMiB int64
	Resources model.Resources
	// Discovery maps resource names to scripts that print their addresses.
	Discovery map[string]string
	Labels    map[string]string
	// HealthCommand is a shell command. While it fails or exceeds HealthTimeout, the worker accepts no work.
	// HealthInterval is the time between its runs, and between those of the discovery scripts. Only tests set the two
	// durations.
	HealthCommand  string
	HealthInterval time.Duration
	HealthTimeout  time.Duration
	// Spark lists the Spark installations. Without any, the worker uses SPARK_HOME in Deps.Environ.
	Spark  config.WorkerSpark
	Python config.WorkerPython
	// DataDir holds the identity, fence and journal. WorkDir holds the executor directories and
	// defaults to DataDir/work. Both are locked while the worker runs.
	DataDir string
	WorkDir string
	// WorkBudgetBytes is the work directory size above which terminated processes are pruned; 0
	// means no limit. ArtifactCacheBytes limits the download cache; 0 selects the
	// default.
	WorkBudgetBytes    int64
	ArtifactCacheBytes int64
	// OwnerAccounts runs work under the Unix account of its owner, whose UID must be at least MinUID. It
	// requires root. RunAs is the account of all other work. Without either, that is the worker's user.
	OwnerAccounts bool
	MinUID        int
	// SharedSecrets offers model.CapabilitySecrets without OwnerAccounts.
	SharedSecrets bool
	// Sandbox gives work under another account private temporary directories, and hides other users' processes.
	Sandbox bool
	RunAs   string
	// PassEnv has the patterns of further variables that processes under other accounts inherit.
	PassEnv []string
	// PrivateFiles lists key files outside DataDir. The worker uses no account that can read one.
	PrivateFiles []string
	// Bind is the host to listen on, Advertise the one that others dial ("" means Bind). A port of
	// 0 lets the kernel choose.
	Bind      string
	Advertise string
	GRPCPort  int
	SerfPort  int
	HTTPPort  int
	// HTTPCertOptional allows HTTPS clients without a certificate.
	HTTPCertOptional bool
	Version          string
}

// Deps holds a worker's dependencies.
type Deps struct {
	// Logger is required.
	Logger hclog.Logger
	// SupervisorExe starts the supervisor, such as {"/usr/bin/hearth", "supervisor"}; "--state-dir
	// DIR --worker-id ID" is added. Required unless there is a Runner.
	SupervisorExe []string
	// ExecutorExe is the command for executors of applications with a driver, such as
	// {"/usr/bin/hearth", "executor"}. Required.
	ExecutorExe []string
	// ServerTLS is for the gRPC listener, ClientTLS for sessions and HTTPTLS for the web server.
	// nil disables TLS.
	ServerTLS *tls.Config
	ClientTLS *tls.Config
	HTTPTLS   *tls.Config
	// CABundle returns the PEM certificates that ClientTLS currently trusts, for cluster-mode
	// drivers. If it is nil, drivers get no TLS files.
	CABundle func() []byte
	// Certificate returns the validity period of the worker's certificate, for metrics. It is nil
	// without TLS.
	Certificate func() (from, until time.Time)
	// GossipKeys encrypt gossip. An empty list disables encryption.
	GossipKeys [][]byte
	// Environ is the worker's environment, which launched processes inherit without its HEARTH_
	// variables. See also Config.PassEnv.
	Environ []string
	// CheckSuccessor, if set, verifies before a planned restart that the new worker process can
	// start.
	CheckSuccessor admin.RestartCheck
	// Dial connects to masters. It defaults to Network.
	Dial rpc.DialFunc
	// Network, if set, replaces the operating system's network in simulations.
	Network gossip.Transport
	// Disk, if set, is called by each check of the disks. Tests use it to inject faults.
	Disk func() error
	// SinceBoot reads a clock that includes time spent suspended; nil means CLOCK_BOOTTIME. The
	// Runner must use the same clock.
	SinceBoot func() time.Duration
	// Runner, if set, replaces the supervisor process in simulations.
	Runner OpenRunner
	// NoOutput means that the processes of Runner have no logs to archive.
	NoOutput bool
}

// FromConfig converts a loaded configuration to a Config.
func FromConfig(c config.WorkerConfig, version string) Config {
	_, _, key := c.TLS.Paths()
	privateFiles := slices.DeleteFunc([]string{key, c.GossipKeyFile()}, func(path string) bool { return path == "" })
	return Config{
		Masters:   slices.Clone(c.Worker.Masters),
		Join:      slices.Clone(c.Gossip.Join),
		Cores:     c.Worker.Cores,
		MemoryMiB: c.Worker.MemoryMiB,
		Resources: c.Worker.Resources.Clone(),
		Discovery: maps.Clone(c.Worker.Discovery),
		Labels:    maps.Clone(c.Worker.Labels),
		Spark:     c.Spark,
		DataDir:   c.DataDir,
		Name:      c.Name,
		WorkDir:   c.Worker.WorkDir,

		HealthCommand: c.Worker.HealthCommand,

		WorkBudgetBytes:    c.Worker.WorkBudgetMiB << 20,
		ArtifactCacheBytes: c.Worker.ArtifactCacheMiB << 20,
		Python:             c.Worker.Python,

		// OwnerAccounts is false without TLS, where anyone could create a token in any name, or pose as a master.
		OwnerAccounts: c.OwnerAccounts(),
		MinUID:        c.Worker.MinUID,
		SharedSecrets: c.Worker.SharedSecrets,
		Sandbox:       c.Worker.Sandbox,
		RunAs:         c.Worker.RunAs,
		PassEnv:       slices.Clone(c.Worker.PassEnv),
		PrivateFiles:  privateFiles,

		Bind:      c.Network.Bind,
		Advertise: c.Network.Advertise,
		GRPCPort:  c.Network.GRPCPort,
		SerfPort:  c.Network.SerfPort,
		HTTPPort:  c.Network.HTTPPort,

		HTTPCertOptional: c.HTTP.ClientAuth == config.ClientAuthOptional,
		Version:          version,
	}
}

// withDefaults applies defaults and returns all validation errors.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	if len(c.Masters) == 0 && len(c.Join) == 0 {
		errs = append(errs, errors.New("masters or join is required"))
	}
	if c.DataDir == "" {
		errs = append(errs, errors.New("data directory is required"))
	}
	if c.Bind == "" {
		errs = append(errs, errors.New("bind address is required"))
	}
	if c.Advertise == "" {
		c.Advertise = c.Bind
	}
	if c.WorkDir == "" {
		c.WorkDir = filepath.Join(c.DataDir, "work")
	}
	c.HealthInterval = cmp.Or(c.HealthInterval, 30*time.Second)
	c.HealthTimeout = cmp.Or(c.HealthTimeout, 20*time.Second)
	if c.ArtifactCacheBytes == 0 {
		c.ArtifactCacheBytes = config.DefaultArtifactCacheMiB << 20
	}
	for _, p := range []struct {
		name string
		port int
	}{{"gRPC", c.GRPCPort}, {"Serf", c.SerfPort}, {"HTTP", c.HTTPPort}} {
		if p.port < 0 || p.port > 65535 {
			errs = append(errs, fmt.Errorf("%s port %d: want 0 to 65535", p.name, p.port))
		}
	}
	if c.Cores < 0 || c.Cores > model.MaxCores {
		errs = append(errs, fmt.Errorf("%d cores: want 0 to %d", c.Cores, model.MaxCores))
	}
	if c.MemoryMiB < 0 || c.MemoryMiB > model.MaxMemoryMiB {
		errs = append(errs, fmt.Errorf("%d MiB of memory: want 0 to %d", c.MemoryMiB, model.MaxMemoryMiB))
	}
	if len(c.Labels) > model.MaxLabels {
		errs = append(errs, fmt.Errorf("%d labels, at most %d", len(c.Labels), model.MaxLabels))
	}
	errs = append(errs, host.CheckResources(c.Resources))
	return c, errors.Join(errs...)
}

func (d Deps) check() error {
	var errs []error
	if d.Logger == nil {
		errs = append(errs, errors.New("logger is required"))
	}
	if len(d.SupervisorExe) == 0 && d.Runner == nil {
		errs = append(errs, errors.New("supervisor command is required"))
	}
	if len(d.ExecutorExe) == 0 {
		errs = append(errs, errors.New("executor command is required"))
	}
	return errors.Join(errs...)
}
