package executor

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Config configures an executor.
type Config struct {
	App        model.JobID
	Executor   model.ExecutorID
	DriverAddr string       // host:port of the driver
	Secret     model.Secret // authenticates the executor to its driver
	Cores      int
	MemoryMiB  int64          // for display; enforced by the worker
	Worker     model.WorkerID // for display
	Host       string         // host name, for display
	// KillGrace is the time between a task's SIGTERM and SIGKILL. Zero means DefaultKillGrace.
	KillGrace time.Duration
	// WorkDir is the absolute path under which task directories and spilled output are stored.
	WorkDir string
	// Env is the environment from which tasks inherit PATH, HOME, LANG, TZ, TMPDIR,
	// the GPU selection, OMP_NUM_THREADS, PYTHONUNBUFFERED and non-secret HEARTH_* variables.
	Env []string
	// OwnsProcess means that the executor is the only user of this process. It then becomes a child
	// subreaper and kills the orphans of its tasks. Otherwise only a task's process group is
	// killed.
	OwnsProcess bool
	// TLS verifies the driver; see tlsconf.Pinned. Nil means plaintext.
	TLS    *tls.Config
	Dial   rpc.DialFunc // nil = TCP
	Logger hclog.Logger // nil = no logging

	timing timing // zero = production values
}

// ConfigFromEnv builds a Config from the "NAME=value" environment set by the worker, reading the
// secret from HEARTH_SECRET_FILE. WorkDir is the current directory. It reports all errors together;
// invalid settings wrap model.ErrInvalid.
func ConfigFromEnv(env []string) (Config, error) {
	e := envReader{vars: make(map[string]string, len(env))}
	for _, kv := range env {
		if name, value, ok := strings.Cut(kv, "="); ok {
			e.vars[name] = value
		}
	}
	cfg := Config{
		App:         model.JobID(e.text("HEARTH_APP_ID")),
		Executor:    model.ExecutorID(e.number("HEARTH_EXECUTOR_ID", 0, model.MaxExecutors)),
		Cores:       int(e.number("HEARTH_CORES", 1, model.MaxCores)),
		MemoryMiB:   e.number("HEARTH_MEMORY_MIB", 0, model.MaxMemoryMiB),
		DriverAddr:  e.text("HEARTH_DRIVER_ADDR"),
		Worker:      model.WorkerID(e.text("HEARTH_WORKER_ID")),
		Env:         env,
		OwnsProcess: true,
	}
	if name := "HEARTH_KILL_GRACE_MS"; e.vars[name] != "" {
		cfg.KillGrace = time.Duration(e.number(name, 1, model.MaxKillGraceMs)) * time.Millisecond
	}
	if file := e.text("HEARTH_SECRET_FILE"); file != "" {
		secret, err := readSecret(file)
		if err != nil {
			e.errs = append(e.errs, fmt.Errorf("%w: HEARTH_SECRET_FILE: %w", model.ErrInvalid, err))
		}
		cfg.Secret = model.Secret(secret)
	}
	cfg.TLS = tlsconf.Pinned(e.pin(cfg.DriverAddr))
	var err error
	cfg.WorkDir, err = os.Getwd()
	if err != nil {
		e.errs = append(e.errs, fmt.Errorf("get working directory: %w", err))
	}
	cfg.Host, err = os.Hostname()
	if err != nil {
		e.errs = append(e.errs, fmt.Errorf("get host name: %w", err))
	}
	if len(e.errs) > 0 {
		return Config{}, errors.Join(e.errs...)
	}
	return cfg, cfg.validate()
}

// validate returns all errors, each wrapping model.ErrInvalid.
func (c *Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+format, append([]any{model.ErrInvalid}, args...)...))
	}
	if _, err := c.App.Number(); err != nil {
		bad("%w", err)
	}
	if c.Executor < 0 {
		bad("executor id %d: must not be negative", c.Executor)
	}
	if c.Cores < 1 {
		bad("cores %d: must be at least 1", c.Cores)
	}
	if _, _, err := net.SplitHostPort(c.DriverAddr); err != nil {
		bad("driver address %q: want host:port", c.DriverAddr)
	}
	if c.Secret == "" {
		bad("the secret is empty")
	}
	if !filepath.IsAbs(c.WorkDir) {
		bad("work directory %q: must be absolute", c.WorkDir)
	}
	return errors.Join(errs...)
}

// envReader parses environment variables and accumulates errors.
type envReader struct {
	vars map[string]string
	errs []error
}

func (e *envReader) text(name string) string {
	v := e.vars[name]
	if v == "" {
		e.errs = append(e.errs, fmt.Errorf("%w: %s is not set", model.ErrInvalid, name))
	}
	return v
}

// pin returns the digest of the driver's certificate. Only a loopback driver may omit it.
func (e *envReader) pin(driver string) string {
	pin := e.vars["HEARTH_DRIVER_CERT"]
	if pin != "" {
		if err := model.ValidDigest(pin); err != nil {
			e.errs = append(e.errs, fmt.Errorf("HEARTH_DRIVER_CERT: %w", err))
		}
		return pin
	}
	if driver != "" && !loopback.Addr(driver) {
		e.errs = append(e.errs, fmt.Errorf(
			"%w: HEARTH_DRIVER_CERT is not set: refusing a plaintext connection to the driver at %s",
			model.ErrInvalid, driver))
	}
	return ""
}

func (e *envReader) number(name string, low, high int64) int64 {
	v := e.text(name)
	if v == "" {
		return 0
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < low || n > high {
		e.errs = append(e.errs,
			fmt.Errorf("%w: %s=%q: want a number from %d to %d", model.ErrInvalid, name, v, low, high))
		return 0
	}
	return n
}

func readSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("open the secret: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, MaxSecretBytes+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("read the secret: %w", err)
	case len(b) > MaxSecretBytes:
		return "", fmt.Errorf("%s: %w: secret exceeds %d bytes", path, model.ErrTooLarge, MaxSecretBytes)
	}
	secret := strings.TrimRight(string(b), "\r\n")
	if secret == "" {
		return "", fmt.Errorf("%s: the file is empty", path)
	}
	return secret, nil
}
