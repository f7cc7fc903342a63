//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// loadSpark loads the Spark installations and the secret.
func (w *Worker) loadSpark(ctx context.Context, p *parts) (err error) {
	p.spark.User = p.user
	p.spark.Node = launch.Node{Host: model.SparkHost(w.cfg.Advertise), Bind: model.SparkHost(w.cfg.Bind)}
	if p.spark.Node.Secret, err = config.ReadSparkSecret(w.cfg.Spark.SecretFile); err != nil {
		return err
	}
	environ := p.user.Environ(w.deps.Environ)
	homes := w.cfg.Spark.Homes
	if home := launch.ParseEnv(environ)["SPARK_HOME"]; len(homes) == 0 && home != "" {
		homes = []string{home}
	}
	for _, home := range homes {
		in, err := launch.Load(ctx, home, environ, p.user.Configure)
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
		return w.applyStandaloneEnv(p.spark.Installed[0].Env)
	}
	if w.cfg.Spark.ShuffleService {
		return errors.New("the shuffle service requires a Spark installation; set --spark-home")
	}
	return nil
}

// CheckSpark verifies that a worker with this binary and environment can load its Spark
// installations.
func (c Config) CheckSpark(ctx context.Context, binary string, environ []string) error {
	user, err := c.account(binary)
	if err != nil {
		return err
	}
	w := &Worker{cfg: c, deps: Deps{Environ: environ}, log: hclog.NewNullLogger()}
	return w.loadSpark(ctx, &parts{user: user})
}

// applyStandaloneEnv handles the variables that configure Spark's own worker. The capacity limits
// apply unless Hearth's are set, so that a migrated machine is not oversubscribed.
func (w *Worker) applyStandaloneEnv(env launch.Env) (err error) {
	if text := env["SPARK_WORKER_CORES"]; text != "" && w.cfg.Cores == 0 {
		if w.cfg.Cores, err = strconv.Atoi(text); err != nil || w.cfg.Cores < 1 || w.cfg.Cores > model.MaxCores {
			return fmt.Errorf("SPARK_WORKER_CORES %q: must be an integer between 1 and %d", text, model.MaxCores)
		}
		w.log.Info("using SPARK_WORKER_CORES; --cores overrides it", "cores", w.cfg.Cores)
	}
	if text := env["SPARK_WORKER_MEMORY"]; text != "" && w.cfg.MemoryMiB == 0 {
		if w.cfg.MemoryMiB, err = config.ParseMemory(text); err != nil {
			return fmt.Errorf("SPARK_WORKER_MEMORY: %w", err)
		}
		w.log.Info("using SPARK_WORKER_MEMORY; --memory overrides it", "memory_mib", w.cfg.MemoryMiB)
	}
	for _, s := range w.cfg.ignoredSettings(env) {
		w.log.Warn("ignoring a setting of Spark's own worker", "setting", s.name, "use", s.instead)
	}
	return nil
}

// standaloneSetting is a variable or a property that Spark's worker reads and Hearth's does not.
type standaloneSetting struct {
	name, instead string
	replaced      bool // the equivalent is configured
}

// ignoredSettings returns the settings in env and spark-defaults.conf that have no effect.
func (c Config) ignoredSettings(env launch.Env) []standaloneSetting {
	defaults, _ := os.ReadFile(filepath.Join(env["SPARK_CONF_DIR"], "spark-defaults.conf")) // it need not exist
	return slices.DeleteFunc([]standaloneSetting{
		{"SPARK_WORKER_DIR", "--work-dir", env["SPARK_WORKER_DIR"] == c.WorkDir},
		{"SPARK_WORKER_PORT", "--grpc-port", false},
		{"SPARK_WORKER_WEBUI_PORT", "--http-port", false},
		{"SPARK_WORKER_INSTANCES", "one worker per machine", false},
		{"SPARK_WORKER_OPTS", "--resources, --discovery, --work-budget or --spark-shuffle-service", false},
		{"SPARK_LOCAL_IP", "--bind", env["SPARK_LOCAL_IP"] == c.Bind},
		{"SPARK_LOCAL_HOSTNAME", "--advertise", env["SPARK_LOCAL_HOSTNAME"] == c.Advertise},
		{"spark.local.dir", "SPARK_LOCAL_DIRS in spark-env.sh", env["SPARK_LOCAL_DIRS"] != ""},
		{"spark.worker.resource", "--resources or --discovery", len(c.Resources)+len(c.Discovery) > 0},
		{"spark.shuffle.service.enabled", "--spark-shuffle-service", c.Spark.ShuffleService},
		{"spark.authenticate.secret", "--spark-secret-file", c.Spark.SecretFile != ""},
	}, func(s standaloneSetting) bool {
		return s.replaced || env[s.name] == "" && !strings.Contains("\n"+string(defaults), "\n"+s.name)
	})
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

// dialTCP connects through the simulated network, if there is one.
func (w *Worker) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	if w.deps.Network != nil {
		return w.deps.Network.Dial(ctx, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}
