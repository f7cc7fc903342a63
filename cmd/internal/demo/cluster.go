package demo

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/secretkeys"
)

// startTimeout limits the startup of the whole cluster.
const startTimeout = 60 * time.Second

const (
	// queryTimeout limits one request to a master.
	queryTimeout = 500 * time.Millisecond
	// leaderTimeout limits the wait for an election.
	leaderTimeout = 30 * time.Second
)

// cluster is a set of daemons started by this process. It is not safe for concurrent use.
type cluster struct {
	cfg     Config
	sec     *security
	masters []*node
	workers []*node
}

// start launches masters and workers and waits until the leader sees all of them. The caller must
// stop the cluster even if start fails.
func (c *cluster) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("timed out after %s", startTimeout))
	defer cancel()
	var err error
	c.sec, err = c.cfg.secure()
	if err != nil {
		return err
	}
	if keyFile := filepath.Join(c.cfg.Dir, secretsKeyFile); !exists(keyFile) {
		if _, err := secretkeys.AddKey(keyFile); err != nil {
			return err
		}
	}
	for n := range c.cfg.Masters {
		args, env := c.masterArgs(n)
		if err := c.add(&c.masters, fmt.Sprintf("master-%d", n+1), args, env); err != nil {
			return err
		}
		if n == 0 { // the others join it, and its port is only known once it is listening
			if err := c.masters[0].await(ctx, endpointfile.Listening); err != nil {
				return err
			}
		}
	}
	if err := awaitAll(ctx, c.masters, endpointfile.Listening); err != nil {
		return err
	}
	for n := range c.cfg.Workers {
		if err := c.add(&c.workers, fmt.Sprintf("worker-%d", n+1), c.workerArgs(), c.keys()); err != nil {
			return err
		}
	}
	return c.awaitReady(ctx)
}

// masterArgs returns the arguments and variables of master n, counted from 0.
func (c *cluster) masterArgs(n int) (args, env []string) {
	args = append([]string{"master", "--bootstrap-expect", strconv.Itoa(c.cfg.Masters)}, c.joinArgs()...)
	if c.cfg.dev {
		return append(args, "--spark-secret-file", c.cfg.sparkSecretFile()), append(c.keys(), c.cfg.devKeys(n)...)
	}
	args = append(args, localcluster.LoopbackArgs("--raft-port", "0", "--spark-port", "0")...)
	if !c.cfg.Secure { // the flag would open the REST port of a secured cluster
		args = append(args, "--spark-rest-port", "0")
	}
	if len(c.cfg.SparkHomes) > 0 {
		args = append(args, "--spark-connect-port", "0")
		if c.cfg.Secure {
			args = append(args, "--spark-secret-file", c.cfg.sparkSecretFile())
		}
	}
	return args, c.keys()
}

// joinArgs names the first master that is running, if any.
func (c *cluster) joinArgs() []string {
	if i := slices.IndexFunc(c.masters, (*node).Running); i >= 0 {
		return []string{"--join", c.masters[i].endpoints.Serf}
	}
	return nil
}

func (c *cluster) workerArgs() []string {
	args := slices.Concat([]string{"worker"}, c.joinArgs(), localcluster.LoopbackArgs(
		"--cores", strconv.Itoa(c.cfg.WorkerCores),
		"--shared-account", // other accounts cannot enter the cluster's directory
	))
	for _, m := range c.masters {
		args = append(args, "--masters", m.endpoints.GRPC)
	}
	if c.cfg.WorkerMemory != "" {
		args = append(args, "--memory", c.cfg.WorkerMemory)
	}
	for _, home := range c.cfg.SparkHomes {
		args = append(args, "--spark-home", home)
	}
	return args
}

// keys returns the variables that set the configuration keys without a flag. A daemon ignores those of the other kind.
func (c *cluster) keys() []string {
	prebuilt := config.Getenv(c.cfg.Env, config.EnvPrebuiltCaches)
	return []string{
		config.EnvName("secrets.key_file") + "=" + filepath.Join(c.cfg.Dir, secretsKeyFile),
		config.EnvName("worker.shared_secrets") + "=true",
		// A class cache takes longer to create than it would save in a temporary cluster.
		config.EnvName("spark.class_sharing") + "=" + strconv.FormatBool(c.cfg.dev || prebuilt != ""),
		config.EnvPrebuiltCaches + "=" + prebuilt,
	}
}

func (c *cluster) add(to *[]*node, name string, args, env []string) error {
	n, err := c.cfg.start(name, args, env, c.sec)
	if err != nil {
		return err
	}
	*to = append(*to, n)
	return c.save()
}

func awaitAll(ctx context.Context, nodes []*node, file string) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, n := range nodes {
		g.Go(func() error { return n.await(ctx, file) })
	}
	return g.Wait()
}

// awaitReady waits until every master is a voter and every worker is ALIVE.
func (c *cluster) awaitReady(ctx context.Context) error {
	if err := awaitAll(ctx, c.masters, endpointfile.Ready); err != nil {
		return err
	}
	if err := awaitAll(ctx, c.workers, endpointfile.Ready); err != nil {
		return err
	}
	if err := c.save(); err != nil {
		return err
	}
	tick := time.NewTicker(2 * pollInterval)
	defer tick.Stop()
	for {
		leader, err := c.leader(ctx)
		var missing string
		if err == nil {
			missing, err = c.missing(ctx, leader)
			if err == nil && missing == "" {
				return nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if err != nil {
				missing = err.Error()
			}
			return fmt.Errorf("cluster is not ready: %s: %w", missing, context.Cause(ctx))
		}
	}
}

// missing describes the first node that the leader does not consider ready, if any.
func (c *cluster) missing(ctx context.Context, leader *node) (string, error) {
	v, err := query(ctx, leader, (*client.Client).Status)
	if err != nil {
		return "", err
	}
	voters, alive := map[string]bool{}, map[string]bool{}
	for _, m := range v.Masters {
		voters[string(m.ID)] = m.Voter && m.Alive && m.GRPCAddr != ""
	}
	for _, w := range v.Workers {
		alive[string(w.ID)] = w.State == model.WorkerAlive
	}
	for _, m := range c.masters {
		if !voters[m.endpoints.ID] {
			return m.Name + " is not a voter", nil
		}
	}
	for _, w := range c.workers {
		if !alive[w.endpoints.ID] {
			return w.Name + " is not ALIVE", nil
		}
	}
	return "", nil
}

// query sends one request to a specific master.
func query[T any](ctx context.Context, n *node, call func(*client.Client, context.Context) (T, error)) (T, error) {
	var zero T
	c, err := client.New(client.Config{
		Masters: []string{n.endpoints.GRPC}, TLS: n.sec.clientTLS(), Token: n.sec.token(), Principal: "demo",
	})
	if err != nil {
		return zero, err
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return call(c, ctx)
}

var errNoLeader = errors.New("no leader")

// leader queries all running masters concurrently and returns the leader of the highest term.
func (c *cluster) leader(ctx context.Context) (*node, error) {
	responses := make([]api.Staleness, len(c.masters))
	g, ctx := errgroup.WithContext(ctx)
	for n, m := range c.masters {
		if !m.Running() || m.endpoints.GRPC == "" {
			continue
		}
		g.Go(func() error {
			// An unresponsive master is treated as a standby.
			responses[n], _ = query(ctx, m, (*client.Client).Staleness)
			return nil
		})
	}
	_ = g.Wait()
	best := -1
	for n, a := range responses {
		leads := a.Leader != "" && string(a.Leader) == c.masters[n].endpoints.ID
		newest := best < 0 || a.Term > responses[best].Term
		if leads && newest {
			best = n
		}
	}
	if best < 0 {
		return nil, errNoLeader
	}
	return c.masters[best], nil
}

func (c *cluster) awaitLeader(ctx context.Context) (*node, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, leaderTimeout, fmt.Errorf("timed out after %s", leaderTimeout))
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		leader, err := c.leader(ctx)
		if err == nil {
			return leader, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// addresses returns the gRPC addresses of the running masters.
func (c *cluster) addresses() []string {
	var out []string
	for _, m := range c.masters {
		if m.Running() {
			out = append(out, m.endpoints.GRPC)
		}
	}
	return out
}
