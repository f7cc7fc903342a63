package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/logline"
	"github.com/hearthd/hearth/security/tlsconf"
)

// newLogger creates the root logger of a process. It truncates long lines.
func newLogger(name string, c config.Log, w io.Writer) hclog.Logger {
	asJSON := c.Format == config.LogFormatJSON
	return hclog.New(&hclog.LoggerOptions{
		Name: name, Level: hclog.LevelFromString(c.Level), JSONFormat: asJSON, Output: logline.NewWriter(w, asJSON),
	})
}

// logFatal explains the error that a daemon exits with. With JSON logging it logs the error and
// returns only the exit code, because a plain-text line would break log parsers.
func logFatal(log hclog.Logger, c config.Log, err error) error {
	err = explainPath(err)
	if err == nil || c.Format != config.LogFormatJSON {
		return err
	}
	log.Error("exiting with error", "err", err)
	return cmdutil.Exit(cmdutil.ExitCode(err))
}

func warn(log hclog.Logger, warnings []string) {
	for _, w := range warnings {
		log.Warn(w)
	}
}

// tlsSource loads the TLS files. It returns nil if TLS is not configured.
func tlsSource(c config.TLS) (*tlsconf.Source, error) {
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = c.Paths()
	src, err := tlsconf.Load(files)
	if err != nil {
		return nil, &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: fmt.Errorf("load TLS files: %w", err)}
	}
	return src, nil
}

// daemonTLS loads the TLS files and checks that the certificate has the given role. A
// certificate that is not for the advertised host is only a warning, because clients may dial
// another name.
func daemonTLS(log hclog.Logger, c config.TLS, role tlsconf.Role, host string) (*tlsconf.Source, error) {
	src, err := tlsSource(c)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w\ncheck --tls-dir, or create the files with hearth operator ca issue %s/NAME",
			err, role)
	}
	if err != nil {
		return nil, err
	}
	if err := src.Require(role); err != nil {
		return nil, &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: fmt.Errorf("load TLS files: %w", err)}
	}
	if cert := tlsconf.LocalCert(src.Server()); cert != nil {
		if err := cert.VerifyHostname(host); err != nil {
			log.Warn("peers will reject this certificate; issue it with --san "+host+" or change --advertise",
				"err", err)
		}
	}
	return src, nil
}

// gossipKeys reads the gossip encryption keys. It returns nil if path is empty.
func gossipKeys(path string) ([][]byte, error) {
	if path == "" {
		return nil, nil
	}
	keys, err := gossip.ReadKeyFile(path)
	if err != nil {
		return nil, &cmdutil.ExitError{
			Code: cmdutil.ExitUsage,
			Err:  fmt.Errorf("%w; create a key with hearth operator gossip keys generate", err),
		}
	}
	return keys, nil
}

// reloader reloads a daemon's TLS files and log level.
type reloader struct {
	log hclog.Logger
	tls *tlsconf.Source
	// level rereads the configuration and returns its log level.
	level func() (string, error)
}

// watch reloads on SIGHUP until stop is called or ctx is done. Changed TLS files are also picked up
// without a signal. A failed reload is logged and changes nothing.
func (r *reloader) watch(ctx context.Context) (stop func()) {
	hups := make(chan os.Signal, 1)
	signal.Notify(hups, syscall.SIGHUP)
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		r.tls.Watch(ctx, r.log.Named("tls"))
	}()
	go func() {
		defer close(done)
		for {
			select {
			case <-hups:
				r.reload()
			case <-ctx.Done():
				return
			}
		}
	}()
	return func() {
		signal.Stop(hups)
		cancel()
		<-done
		<-watched
	}
}

func (r *reloader) reload() {
	if err := r.tls.Reload(); err != nil {
		r.log.Error("failed to reload TLS files", "err", err)
	}
	level, err := r.level()
	if err != nil {
		r.log.Error("failed to reload log level", "err", err)
		return
	}
	r.log.SetLevel(hclog.LevelFromString(level))
	r.log.Info("reloaded configuration", "log_level", level)
}

// getenv is os.Getenv for an explicit environment.
func getenv(env []string, name string) string {
	for _, kv := range env {
		if v, ok := strings.CutPrefix(kv, name+"="); ok {
			return v
		}
	}
	return ""
}

// runWithReadyFile runs a daemon and keeps ready.json in its data directory from the time ready is
// closed until the daemon exits. A failure to write the file is only logged.
func runWithReadyFile(
	ctx context.Context, log hclog.Logger, dataDir string, ready <-chan struct{},
	endpoints func() endpointfile.Endpoints, run func(context.Context) error,
) error {
	ended := make(chan struct{})
	written := make(chan struct{})
	go func() {
		defer close(written)
		select {
		case <-ready:
			if err := endpointfile.Write(dataDir, endpointfile.Ready, endpoints()); err != nil {
				log.Warn("failed to write ready file", "err", err)
			}
		case <-ended:
		}
	}()
	err := run(ctx)
	close(ended)
	<-written
	endpointfile.Remove(dataDir)
	return err
}

// setGCPercent sets the GC target unless GOGC is set.
func setGCPercent(env []string, percent int) {
	if getenv(env, "GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}
