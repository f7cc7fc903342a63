//go:build linux

package workerd

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/standalone"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// applyStandalone reads the settings that each Spark installation has for Spark Standalone's worker, applies those
// that Hearth supports, and warns of the others. Settings for the whole worker come from the first installation.
func (w *Worker) applyStandalone(p *parts) error {
	warned := make(map[string]bool) // installations may share a configuration directory
	for i, in := range p.spark.Installed {
		s := standalone.Read(standalone.Worker, in.Env, p.accounts.Setup().Open)
		in.DefaultLocalDirs = s.Get("spark.local.dir")
		if sparkconf.CustomEncryption(s.Get) || strings.EqualFold(s.Get(sparkconf.Encrypt), "false") {
			p.customEncryption = true
		}
		if i == 0 {
			if err := w.applyCapacity(s); err != nil {
				return err
			}
			w.applyProperties(s, p)
			p.shuffleGCM = launch.HasGCMFix(in.Home)
		}
		if dir := in.Env["SPARK_CONF_DIR"]; !warned[dir] {
			warned[dir] = true
			s.Warn(w.log, w.equivalents(in.Env))
		}
	}
	return nil
}

// applyCapacity uses Standalone's capacity limits unless Hearth's are set, so that a migrated machine
// is not oversubscribed.
func (w *Worker) applyCapacity(s *standalone.Settings) (err error) {
	if text := s.Get("SPARK_WORKER_CORES"); text != "" && w.cfg.Cores == 0 {
		w.cfg.Cores, err = strconv.Atoi(text)
		if err != nil || w.cfg.Cores < 1 || w.cfg.Cores > model.MaxCores {
			return fmt.Errorf("SPARK_WORKER_CORES %q: must be an integer between 1 and %d", text, model.MaxCores)
		}
		w.log.Info("using SPARK_WORKER_CORES; --cores overrides it", "cores", w.cfg.Cores)
	}
	if text := s.Get("SPARK_WORKER_MEMORY"); text != "" && w.cfg.MemoryMiB == 0 {
		w.cfg.MemoryMiB, err = model.ParseMemory(text)
		if err != nil {
			return fmt.Errorf("SPARK_WORKER_MEMORY: %w", err)
		}
		w.log.Info("using SPARK_WORKER_MEMORY; --memory overrides it", "memory_mib", w.cfg.MemoryMiB)
	}
	return nil
}

// applyProperties takes from Standalone's settings the shuffle port, how long directories and blocks are kept, and
// the rotation of executor logs. It ignores an invalid number with a warning.
func (w *Worker) applyProperties(s *standalone.Settings, p *parts) {
	number := func(name string, fallback, least, most int64) int64 {
		text := s.Get(name)
		if text == "" || text == "-1" { // Spark's value for no limit
			return fallback
		}
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < least || n > most {
			w.log.Warn("ignoring an invalid setting of Spark Standalone",
				"setting", name, "want", fmt.Sprintf("%d to %d", least, most))
			return fallback
		}
		w.log.Info("using a setting of Spark Standalone", "setting", name, "value", n)
		return n
	}
	if port := &w.cfg.Spark.ShufflePort; w.cfg.Spark.ShuffleService && *port == config.DefaultShufflePort {
		*port = int(number("spark.shuffle.service.port", config.DefaultShufflePort, 1, math.MaxUint16))
	}
	if !strings.EqualFold(s.Get("spark.worker.cleanup.enabled"), "false") {
		seconds := number("spark.worker.cleanup.appDataTtl", 0, 1, int64(math.MaxInt64/time.Second))
		p.keptAge = time.Duration(seconds) * time.Second
	}
	const fetchRDDs = "spark.shuffle.service.fetch.rdd.enabled"
	p.spark.KeepFiles = strings.EqualFold(s.Get("spark.storage.cleanupFilesAfterExecutorExit"), "false")
	p.spark.KeepRDDs = strings.EqualFold(s.Get(fetchRDDs), "true") ||
		strings.Contains(s.Get("SPARK_SHUFFLE_OPTS"), "-D"+fetchRDDs+"=true")
	const (
		rolling      = "spark.executor.logs.rolling."
		sparkMaxSize = 1 << 20                       // Spark's default
		maxOlder     = supervisor.MaxRotateFiles - 1 // Spark does not count the current file
	)
	if s.Get(rolling+"strategy") == "size" {
		p.spark.Rotation = supervisor.Rotation{
			MaxBytes:  number(rolling+"maxSize", sparkMaxSize, supervisor.MinRotateBytes, math.MaxInt64),
			KeepFiles: 1 + int(number(rolling+"maxRetainedFiles", maxOlder, 1, maxOlder)),
		}
	}
}

// equivalents returns, for settings of Spark Standalone that Hearth does not read, the value that Hearth's own
// configuration amounts to. A setting that agrees with it needs no warning.
func (w *Worker) equivalents(env map[string]string) standalone.Equivalents {
	c := w.cfg
	passwords := false
	for name := range env {
		passwords = passwords || strings.HasPrefix(name, "_SPARK_SSL_RPC_")
	}
	return standalone.Equivalents{
		"SPARK_LOCAL_IP":                c.Bind,
		"SPARK_LOCAL_HOSTNAME":          c.Advertise,
		"SPARK_WORKER_DIR":              c.WorkDir,
		"SPARK_WORKER_PORT":             strconv.Itoa(c.GRPCPort),
		"SPARK_WORKER_WEBUI_PORT":       strconv.Itoa(c.HTTPPort),
		"spark.authenticate":            standalone.AnyIf(c.Spark.SecretFile != ""),
		"spark.ssl.*":                   standalone.AnyIf(w.deps.ServerTLS != nil),
		"spark.ssl.rpc.*Password":       standalone.AnyIf(passwords),
		"spark.worker.idPattern":        standalone.AnyIf(c.Name != ""),
		"spark.worker.resource*":        standalone.AnyIf(len(c.Resources)+len(c.Discovery) > 0),
		"spark.shuffle.service.enabled": standalone.AnyIf(c.Spark.ShuffleService),
	}
}
