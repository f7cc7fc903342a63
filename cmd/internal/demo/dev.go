package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/portprobe"
	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
)

const (
	// devLockFile marks a directory as that of `hearth dev`, and keeps a second cluster out of it.
	devLockFile = "dev.lock"
	// portsPerMaster is the distance between the first ports of two masters.
	portsPerMaster = 10
	// restartDelay is how long a killed daemon stays down at least, so that the user can watch the failover.
	restartDelay = 10 * time.Second
)

// masterPortKeys returns the configuration keys of a master's ports, in the order of their numbers.
func masterPortKeys() []string {
	return []string{
		"spark.connect_port", "spark.port", "spark.reverse_proxy_port",
		"network.grpc_port", "network.raft_port", "network.serf_port", "network.http_port",
	}
}

// devKeys returns the variables with which master n, counted from 0, differs from that of a demo.
func (c Config) devKeys(n int) []string {
	env := []string{
		config.EnvName("cluster.policy") + "=" + string(model.PolicyFair),
		config.EnvName("cluster.time_zone") + "=" + c.timeZone,
		config.EnvName("http.public_url") + "=" + c.WebURL,
	}
	if launch.AllHaveGCMFix(c.SparkHomes) {
		env = append(env, config.EnvName("cluster.spark_cipher")+"=gcm")
	}
	for i, key := range masterPortKeys() {
		env = append(env, config.EnvName(key)+"="+strconv.Itoa(c.port(n, i)))
	}
	return env
}

func (c Config) port(master, index int) int {
	if c.FirstPort == 0 {
		return 0
	}
	return c.FirstPort + 1 + master*portsPerMaster + index
}

// checkPorts fails early for a port that is in use, because a master would name a key that the user cannot set.
func (c Config) checkPorts(ctx context.Context) error {
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{Timeout: queryTimeout}).DialContext(ctx, "tcp", addr)
	}
	for master := range c.Masters {
		for i := range masterPortKeys() {
			addr := "127.0.0.1:" + strconv.Itoa(c.port(master, i))
			if portprobe.Probe(ctx, dial, addr) == portprobe.Open {
				return usagef("%s is in use: choose other ports with --port", addr)
			}
		}
	}
	return nil
}

// RunDev runs a secured cluster that keeps its data in cfg.Dir, until ctx is done. With reset, it first deletes that
// data. It calls ready once the cluster is up; operatorTLS is a certificate directory that has the operator's role.
// It stops all processes before it returns. Errors in the arguments match ErrUsage.
func RunDev(ctx context.Context, cfg Config, reset bool, ready func(c *Cluster, operatorTLS string) error) (err error) {
	cfg.dev, cfg.Secure = true, true
	if err := cfg.validate(); err != nil {
		return err
	}
	cfg.Dir, err = filepath.Abs(cfg.Dir)
	if err != nil {
		return usagef("--dir: %w", err)
	}
	lock, err := lockDevDir(cfg.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := cfg.prepareDev(ctx, reset); err != nil {
		return err
	}
	if !hasMasterData(cfg.Dir) { // an existing cluster keeps its setting
		cfg.timeZone, err = timezone.Local(config.Getenv(cfg.Env, timezone.Variable))
		if err != nil {
			return usagef("cannot tell this machine's time zone, so set TZ: %w", err)
		}
		_, _ = fmt.Fprintf(cfg.Out, "Jobs will have the time zone %s, like this machine. "+
			"To change it: hearth settings set time_zone=ZONE\n", cfg.timeZone)
	}
	c := &cluster{cfg: cfg}
	err = c.serve(ctx, ready)
	if ctx.Err() != nil {
		err = nil // an interrupt is the normal way to stop
	}
	_, _ = fmt.Fprintf(cfg.Out, "\nStopping the cluster. Its data and logs stay in %s.\n", cfg.Dir)
	return errors.Join(err, c.stop(context.WithoutCancel(ctx)))
}

// lockDevDir creates a private directory, or takes over that of an earlier run.
func lockDevDir(dir string) (*datadir.Lock, error) {
	entries, _ := os.ReadDir(dir) // Prepare reports an error
	isLock := func(e fs.DirEntry) bool { return e.Name() == devLockFile }
	if len(entries) > 0 && !slices.ContainsFunc(entries, isLock) {
		return nil, usagef("--dir %s: contains unrelated file %s; use an empty or new directory",
			dir, entries[0].Name())
	}
	if err := datadir.Prepare(dir); err != nil {
		return nil, usagef("--dir: %w", err)
	}
	lock, err := datadir.TryLock(filepath.Join(dir, devLockFile))
	if errors.Is(err, datadir.ErrLocked) {
		return nil, usagef("another hearth dev uses %s; stop it first", dir)
	}
	return lock, err
}

// prepareDev stops what a killed run has left, and checks that the ports and the data suit c.
func (c Config) prepareDev(ctx context.Context, reset bool) error {
	// The marks are safer than the saved PIDs, which may be from before a reboot.
	if err := terminate(ctx, marks{c.mark()}.processes()); err != nil {
		return fmt.Errorf("stop the previous cluster: %w", err)
	}
	if err := c.checkPorts(ctx); err != nil {
		return err
	}
	// Until a master has started, there is no data to lose, and the credentials may be incomplete.
	if reset || !hasMasterData(c.Dir) {
		return clean(c.Dir)
	}
	if masters := MasterCount(c.Dir); masters != c.Masters {
		return usagef("--master-count %d: the cluster in %s has %s; use another --dir, or delete its data with --reset",
			c.Masters, c.Dir, model.Plural(masters, "master"))
	}
	return nil
}

// hasMasterData reports whether any master has a data directory. The others can restore one that is lost.
func hasMasterData(dir string) bool {
	entries, _ := os.ReadDir(dir) // clean reports an error
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), "master-") && !e.Type().IsRegular() // a log is no data
	})
}

// MasterCount returns the number of masters that the secured cluster in dir was created with, or 0 if there is none.
func MasterCount(dir string) int {
	certificates, _ := fs.Glob(os.DirFS(dir), localcluster.CredentialsDir+"/master-*") // the pattern is valid
	return len(certificates)
}

// serve starts the cluster, and then restarts the daemons that exit, as systemd would on a real host.
func (c *cluster) serve(ctx context.Context, ready func(*Cluster, string) error) error {
	if err := c.start(ctx); err != nil {
		return err
	}
	running, err := c.describe(ctx)
	if err != nil {
		return err
	}
	if err := ready(running, localcluster.TLSDir(c.cfg.Dir, c.masters[0].Name)); err != nil {
		return err
	}
	exited := map[*node]time.Time{}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		for _, n := range slices.Concat(c.masters, c.workers) {
			since, known := exited[n]
			switch {
			case n.Running():
			case !known:
				exited[n] = time.Now()
				_, _ = fmt.Fprintf(c.cfg.Out, "%s has exited, and restarts in %s; see %s\n",
					n.Name, restartDelay, n.LogPath)
			case time.Since(since) >= restartDelay:
				delete(exited, n)
				if err := c.restart(ctx, n); err != nil { // the next scan tries again
					_, _ = fmt.Fprintln(c.cfg.Out, err)
				}
			}
		}
	}
}

// restart starts a daemon again with its data directory.
func (c *cluster) restart(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	args, env := c.workerArgs(), c.keys()
	i := slices.Index(c.masters, n)
	if i >= 0 {
		args, env = c.masterArgs(i)
		env = append(env, keepPorts(n.endpoints)...)
	}
	again, err := c.cfg.start(n.Name, args, env, c.sec)
	if err != nil {
		return err
	}
	n.Process = again.Process
	if i >= 0 { // another program may have taken a port
		if err := n.await(ctx, endpointfile.Listening); err != nil {
			return err
		}
	}
	_, _ = fmt.Fprintf(c.cfg.Out, "%s runs again, as process %d\n", n.Name, n.ID.PID)
	return c.save()
}

// keepPorts returns the variables with which a master listens at e again. With --port 0, it would otherwise get ports
// that neither the login nor a notebook knows.
func keepPorts(e endpointfile.Endpoints) (env []string) {
	for key, addr := range map[string]string{
		"network.grpc_port": e.GRPC, "network.http_port": e.HTTP,
		"network.raft_port": e.Raft, "network.serf_port": e.Serf,
		"spark.port": e.Spark, "spark.connect_port": e.SparkConnect, "spark.reverse_proxy_port": e.SparkProxy,
	} {
		if _, port, err := net.SplitHostPort(addr); err == nil {
			env = append(env, config.EnvName(key)+"="+port)
		}
	}
	return env
}
