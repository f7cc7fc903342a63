package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// burstUsers is the number of users among whom the clients of a burst are divided.
	burstUsers = 50
	// burstLimit is the time that each client has.
	burstLimit = 30 * time.Second
	// burstRest separates the bursts.
	burstRest = 3 * time.Second
	// burstOverBaseline is the masters' least capacity in the largest burst, relative to that in the first.
	burstOverBaseline = 0.7
)

// createUsers gives each of $1 users a token. $0 is hearth.
const createUsers = `for i in $(seq 0 $(($1 - 1))); do "$0" operator token create --role submitter --user user$i --out user$i.token; done`

// BurstConfig configures Burst.
type BurstConfig struct {
	Rig
	Etcd       string        // path of the bench/peers/etcd binary; empty if unavailable
	Secure     bool          // TLS and tokens
	Clients    []int         // sizes of the bursts; the first is the baseline
	Flood      time.Duration // length of each flood; 0 skips them
	MastersCPU string        // for taskset
}

// Burst measures how three masters on one CPU cope with independent clients that all submit at the same moment,
// and then how one user's floods delay another user. Each round has a new cluster. Burst stops all processes and
// removes their data before it returns.
func Burst(ctx context.Context, cfg BurstConfig) (*Report, error) {
	if len(cfg.Clients) == 0 {
		return nil, errors.New("--clients: name the size of at least one burst")
	}
	cfg.packaged, cfg.wrapper = cfg.Secure, []string{"taskset", "-c", cfg.MastersCPU}
	b := &burst{cfg: cfg, report: NewReport("burst"), rates: map[int][]float64{}}
	b.capacities = map[int][]float64{}
	for range cfg.Pairs {
		if err := b.onNewCluster(ctx, b.bursts); err != nil {
			return nil, err
		}
	}
	largest := cfg.Clients[len(cfg.Clients)-1]
	for _, n := range cfg.Clients {
		b.report.Figure(fmt.Sprintf("submissions, %d clients", n), "/s", b.rates[n])
		b.report.Figure(fmt.Sprintf("submissions per CPU-second of the masters, %d clients", n), "/s", b.capacities[n])
	}
	ratio := Pairs{A: b.capacities[largest], B: b.capacities[cfg.Clients[0]]}.Ratio()
	name := fmt.Sprintf("masters' rate, %d clients / %d clients", largest, cfg.Clients[0])
	b.report.AtLeast(name, ratio, burstOverBaseline)
	b.report.AtMost("submissions not acknowledged", float64(b.lost), 0)
	if cfg.Flood > 0 {
		if err := b.onNewCluster(ctx, b.floods); err != nil {
			return nil, err
		}
	}
	b.report.AtMost("elections", float64(b.elections), 0)
	b.report.Note("3 masters share CPU %s. The clients are in one process with %d CPUs, and each has its own connections.",
		cfg.MastersCPU, runtime.GOMAXPROCS(0))
	if cfg.Etcd == "" || cfg.Secure {
		return b.report, nil
	}
	return b.report, b.inNewDir(func(dir string) error { return b.etcdBursts(ctx, dir) })
}

// burst is the state of the burst benchmark.
type burst struct {
	cfg    BurstConfig
	report *Report
	rates  map[int][]float64 // acknowledged submissions per second, by the size of the burst
	// capacities are like rates, but per second of the masters' CPU time. The clients need more CPU time than the
	// leader, so the rate alone would measure them.
	capacities map[int][]float64
	lost       int
	elections  uint64

	cluster *cluster
	tls     *tls.Config    // of the current cluster's clients; nil without TLS
	tokens  []model.Secret // by user; empty without TLS
}

func (b *burst) inNewDir(use func(dir string) error) error {
	dir, err := os.MkdirTemp(b.cfg.Dir, "hearth-bench-burst-")
	if err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	return errors.Join(use(dir), os.RemoveAll(dir))
}

// onNewCluster runs measure on new masters, and counts the elections during it.
func (b *burst) onNewCluster(ctx context.Context, measure func(context.Context) error) error {
	return b.inNewDir(func(dir string) (err error) {
		b.cluster, err = startMasters(ctx, b.cfg.Rig, dir)
		defer b.cluster.stop()
		if err != nil {
			return err
		}
		if err := b.loadCredentials(ctx); err != nil {
			return err
		}
		before, err := b.term(ctx)
		if err != nil {
			return err
		}
		if err := measure(ctx); err != nil {
			return err
		}
		after, err := b.term(ctx)
		b.elections += after - before
		return err
	})
}

func (b *burst) loadCredentials(ctx context.Context) error {
	b.tokens = make([]model.Secret, burstUsers)
	if !b.cfg.Secure {
		return nil
	}
	if err := b.cluster.script(ctx, createUsers, fmt.Sprint(burstUsers)); err != nil {
		return err
	}
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: filepath.Join(b.cluster.dir, "client-1-tls")}.Paths()
	source, err := tlsconf.Load(files)
	if err != nil {
		return err
	}
	b.tls = source.Client()
	for i := range b.tokens {
		b.tokens[i], err = config.ReadToken(filepath.Join(b.cluster.dir, userName(i)+".token"))
		if err != nil {
			return err
		}
	}
	return nil
}

func userName(user int) string { return fmt.Sprint("user", user) }

// as calls use with a new client of the given user, which has burstLimit.
func (b *burst) as(ctx context.Context, user int, use func(context.Context, *client.Client) error) error {
	c, err := client.New(client.Config{Masters: b.cluster.grpc, TLS: b.tls, Principal: userName(user), Token: b.tokens[user]})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, burstLimit)
	defer cancel()
	return errors.Join(use(ctx, c), c.Close())
}

func (b *burst) term(ctx context.Context) (term uint64, err error) {
	err = b.as(ctx, 0, func(ctx context.Context, c *client.Client) error {
		st, err := c.Staleness(ctx)
		term = st.Term
		return err
	})
	return term, err
}

// waitingJob returns a job that stays in the queue, because the cluster has no workers.
func waitingJob() model.JobSpec {
	return model.JobSpec{
		Name: "burst", Kind: model.KindBatch, Profile: model.Profile{Cores: 64, MemoryMiB: 64}, Executors: 1, Completions: 1,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
}

func submitWaitingJob(ctx context.Context, c *client.Client) error {
	_, err := c.SubmitJob(ctx, waitingJob())
	return err
}

// bursts runs one burst of each size, after a discarded one that warms the masters up.
func (b *burst) bursts(ctx context.Context) error {
	b.oneBurst(ctx, b.cfg.Clients[0])
	for _, n := range b.cfg.Clients {
		if err := retry.Sleep(ctx, burstRest); err != nil {
			return err
		}
		burst := func(ctx context.Context) (float64, error) { return b.oneBurst(ctx, n), nil }
		rate, mastersMs, err := daemonsDuring(ctx, burst, b.cluster.procs...)
		if err != nil {
			return err
		}
		b.rates[n] = append(b.rates[n], rate)
		b.capacities[n] = append(b.capacities[n], float64(n)*1000/mastersMs)
	}
	return nil
}

// oneBurst returns the acknowledged submissions per second.
func (b *burst) oneBurst(ctx context.Context, n int) float64 {
	errs := make([]error, n)
	began := time.Now()
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() { errs[i] = b.as(ctx, i%burstUsers, submitWaitingJob) })
	}
	clients.Wait()
	took, acknowledged := time.Since(began).Seconds(), 0
	for _, err := range errs {
		if err == nil {
			acknowledged++
		}
	}
	b.lost += n - acknowledged
	b.cfg.progress("%d of %d clients in %.2f s (first error: %v)", acknowledged, n, took, cmp.Or(errs...))
	return float64(acknowledged) / took
}

// etcdBursts reports etcd's rates in the same bursts, for reference.
func (b *burst) etcdBursts(ctx context.Context, dir string) error {
	e, err := startEtcd(ctx, b.cfg.Etcd, b.cfg.Rig, dir)
	defer e.stop()
	if err != nil {
		return err
	}
	for _, n := range b.cfg.Clients {
		var rates []float64
		for range b.cfg.Pairs {
			if err := retry.Sleep(ctx, burstRest); err != nil {
				return err
			}
			rate, err := e.rate(fmt.Sprint("burst ", n), n)
			if err != nil {
				b.report.Note("A burst of %d clients of etcd did not complete: %v", n, err)
				continue
			}
			rates = append(rates, rate)
		}
		b.report.Figure(fmt.Sprintf("etcd puts, %d clients", n), "/s", rates)
	}
	return nil
}
