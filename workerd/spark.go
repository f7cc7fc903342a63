//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/diskspace"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// sparkCheckInterval is the time between checks of the installations. Each launch checks its own too.
const sparkCheckInterval = 2 * time.Second

// loadSpark is the startup step that reads Spark's authentication secret and inspects each configured Spark
// installation, or else the one in SPARK_HOME.
func (w *Worker) loadSpark(ctx context.Context, p *parts) (err error) {
	p.spark.ShuffleService, p.spark.MavenRepository = w.cfg.Spark.ShuffleService, w.cfg.Spark.MavenRepository
	p.spark.Node = launch.Node{Host: model.SparkHost(w.cfg.Advertise), Bind: model.SparkHost(w.cfg.Bind)}
	driverHost := sparkconf.URLHost(ctx, net.DefaultResolver.LookupNetIP, w.cfg.Advertise, w.cfg.Bind)
	p.spark.Node.DriverHost = model.SparkHost(driverHost)
	p.spark.Node.Secret, err = config.ReadSparkSecret(w.cfg.Spark.SecretFile)
	if err != nil {
		return err
	}
	environ := p.accounts.Setup().Environ(w.jobEnviron(p))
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
func (w *Worker) labels(p *parts, installed []*launch.Installation) map[string]string {
	labels := make(map[string]string)
	maps.Copy(labels, w.cfg.Labels)
	for _, in := range installed {
		maps.Copy(labels, in.Labels())
	}
	if w.cfg.Spark.ShuffleService {
		labels[model.SparkLabelShuffle] = model.SparkLabelValue
		if p.shuffleGCM {
			labels[sparkconf.ShuffleGCMLabel] = model.SparkLabelValue
		}
		if !p.customEncryption {
			labels[model.SparkLabelShufflePort] = strconv.Itoa(w.cfg.Spark.ShufflePort)
		}
	}
	return labels
}

// watchSpark checks the Spark installations periodically, until ctx is canceled. It removes from the offer the labels
// of those that cannot run an executor, so that the leader places no such Spark work here. If an operator replaces an
// installation on disk, the worker does not load the new one, which may be incomplete.
func (w *Worker) watchSpark(ctx context.Context, p *parts) error {
	a, guards := p.agent, make(map[*launch.Installation]*hang.Guard)
	for _, in := range p.spark.Installed {
		guards[in] = hang.NewDetector(diskCheckTimeout, hang.VolumeBusy(in.Home))
	}
	for retry.Sleep(ctx, sparkCheckInterval) == nil {
		var failures []string
		leftOut := diskspace.LocalRootProblems{}
		usable := slices.DeleteFunc(slices.Clone(p.spark.Installed), func(in *launch.Installation) bool {
			roots, err := a.checkSpark(in, guards[in])
			maps.Copy(leftOut, roots)
			if err != nil {
				failures = append(failures, fmt.Sprintf("Spark %s: %v", in.Version, err))
			}
			return err != nil
		})
		if len(leftOut) > 0 {
			failures = append(failures, unusableRootsText(leftOut))
		}
		labels := w.labels(p, usable)
		_ = a.do(ctx, func() {
			maps.Copy(labels, a.capabilities)
			a.withdrawComet(labels)
			a.offer.Labels = labels
			a.setHealth(&a.health.spark, strings.Join(failures, "; "))
		})
	}
	return nil
}

func unusableRootsText(roots diskspace.LocalRootProblems) string {
	return "Spark's local directory " + roots.String()
}

// firstLocalDirsCheck checks SPARK_LOCAL_DIRS at startup, so that the first offer already names the directories that
// are full or broken.
func firstLocalDirsCheck(p *parts) {
	leftOut := diskspace.LocalRootProblems{}
	for _, in := range p.spark.Installed {
		_, roots, _ := p.localRoots.Usable(in.LocalDirs()) // watchSpark withdraws an installation without any
		maps.Copy(leftOut, roots)
	}
	if len(leftOut) > 0 {
		p.health.spark = unusableRootsText(leftOut)
	}
}

// checkSpark returns an error if the installation cannot run an executor, and otherwise the local directories that
// it must do without. It may block, so the event loop must not call it.
func (a *agent) checkSpark(in *launch.Installation, guard *hang.Guard) (diskspace.LocalRootProblems, error) {
	err, returned := hang.Call(guard, in.Check)
	switch {
	case !returned:
		return nil, fmt.Errorf("%s is unresponsive; check for a hung mount", in.Home)
	case err != nil:
		return nil, err
	case a.shuffle != nil && a.shuffle.failing():
		return nil, errors.New("the shuffle service keeps failing; see the worker's log")
	}
	_, leftOut, err := a.localRoots.Usable(in.LocalDirs())
	return leftOut, err
}

// decommissionJVM reports whether a Spark executor decommissions itself, and makes sure that it has
// begun to. Spark handles SIGPWR only with spark.decommission.enabled. The signal is for an executor
// that had not yet registered when its driver was told; for any other it has no effect.
func decommissionJVM(p supervisor.Proc) bool {
	id := proc.ID{PID: p.PID, StartTicks: p.StartTicks}
	return proc.Catches(p.PID, unix.SIGPWR) && id.Signal(unix.SIGPWR) == nil
}

// dialAs connects as user, or through the simulated network if there is one.
func (w *Worker) dialAs(user *account.Account) rpc.DialFunc {
	if w.deps.Network != nil {
		return w.deps.Network.Dial
	}
	return user.Dial
}
