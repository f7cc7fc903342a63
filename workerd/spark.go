//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// loadSpark loads the Spark installations and the secret.
func (w *Worker) loadSpark(ctx context.Context, p *parts) (err error) {
	p.spark.ShuffleService = w.cfg.Spark.ShuffleService
	p.spark.Node = launch.Node{Host: model.SparkHost(w.cfg.Advertise), Bind: model.SparkHost(w.cfg.Bind)}
	if p.spark.Node.Secret, err = config.ReadSparkSecret(w.cfg.Spark.SecretFile); err != nil {
		return err
	}
	environ := p.accounts.Setup().Environ(p.accounts.Environ(w.deps.Environ))
	p.spark.Node.Secure = w.deps.ServerTLS != nil
	homes := w.cfg.Spark.Homes
	if home := launch.ParseEnv(environ)["SPARK_HOME"]; len(homes) == 0 && home != "" {
		homes = []string{home}
	}
	for _, home := range homes {
		in, err := launch.Load(ctx, home, environ, p.accounts.Setup().Configure)
		if err != nil && len(w.cfg.Spark.Homes) == 0 { // a stale variable must not stop a worker that runs other work
			w.log.Warn("ignoring SPARK_HOME; this worker cannot run Spark", "err", err)
			break
		}
		if err != nil {
			return err
		}
		w.log.Info("offering Spark", "version", in.Version, "scala", in.Scala, "home", in.Home, "java", in.Java)
		p.spark.Installed = append(p.spark.Installed, in)
	}
	if len(p.spark.Installed) > 0 {
		return w.applyStandalone(p)
	}
	if w.cfg.Spark.ShuffleService {
		return errors.New("the shuffle service requires a Spark installation; set --spark-home")
	}
	return nil
}

// Check verifies that a worker with this binary and environment can use its accounts safely and load
// its Spark installations. It has no side effects.
func (c Config) Check(ctx context.Context, binary string, environ []string) error {
	accounts, err := c.accounts(ctx, binary)
	if err != nil {
		return err
	}
	w := &Worker{cfg: c, deps: Deps{Environ: environ}, log: hclog.NewNullLogger()}
	return w.loadSpark(ctx, &parts{accounts: accounts})
}

// labels returns the configured labels and those of the Spark installations.
func (w *Worker) labels(p *parts) (map[string]string, error) {
	if len(p.spark.Installed) == 0 {
		return w.cfg.Labels, nil
	}
	labels := make(map[string]string)
	maps.Copy(labels, w.cfg.Labels)
	for _, in := range p.spark.Installed {
		maps.Copy(labels, in.Labels())
	}
	if w.cfg.Spark.ShuffleService {
		labels[model.SparkLabelShuffle] = model.SparkLabelValue
	}
	if len(labels) > model.MaxLabels {
		return nil, fmt.Errorf("%d labels including those of Spark installations, at most %d", len(labels), model.MaxLabels)
	}
	return labels, nil
}

// decommissionJVM reports whether a Spark executor decommissions itself, and makes sure that it has
// begun to. Spark handles SIGPWR only with spark.decommission.enabled. The signal is for an executor
// that had not yet registered when its driver was told; for any other it has no effect.
func decommissionJVM(p supervisor.Proc) bool {
	id := proc.ID{PID: p.PID, StartTicks: p.StartTicks}
	return proc.Catches(p.PID, unix.SIGPWR) && id.Signal(unix.SIGPWR) == nil
}

// dialAs connects as user, or through the simulated network if there is one.
func (w *Worker) dialAs(user *workdir.Account) rpc.DialFunc {
	if w.deps.Network != nil {
		return w.deps.Network.Dial
	}
	return user.Dial
}
