package daemon

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestReloader_LogLevel(t *testing.T) {
	var out bytes.Buffer
	log := newLogger("hearth", config.Log{Level: "info"}, &out)
	part := log.Named("raft")
	level, levelErr := "debug", error(nil)
	r := reloader{log: log, level: func() (string, error) { return level, levelErr }}
	r.reload()
	if !part.IsDebug() {
		t.Error("sub-logger did not switch to debug")
	}
	level, levelErr = "", errors.New("no such file")
	r.reload()
	if !part.IsDebug() || !strings.Contains(out.String(), "no such file") {
		t.Errorf("failed reload changed the level or was not logged:\n%s", out.String())
	}
}

func TestReadyFile_Lifecycle(t *testing.T) {
	testtier.Real(t)
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	ready := make(chan struct{})
	endpoints := func() endpointfile.Endpoints { return endpointfile.Endpoints{ID: "w", PID: os.Getpid()} }
	want := errors.New("daemon failed")
	err := runWithReadyFile(ctx, hclog.NewNullLogger(), dir, ready, endpoints, func(ctx context.Context) error {
		close(ready)
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			if e, err := endpointfile.Read(dir, endpointfile.Ready, os.Getpid()); err == nil {
				if e.ID != "w" {
					t.Errorf("got id %q, want w", e.ID)
				}
				return want
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	if !errors.Is(err, want) {
		t.Errorf("got error %v, want %v", err, want)
	}
	if _, err := os.Stat(filepath.Join(dir, endpointfile.Ready)); !os.IsNotExist(err) {
		t.Errorf("ready file was not removed: %v", err)
	}
	if err := runWithReadyFile(ctx, hclog.NewNullLogger(), dir, make(chan struct{}), endpoints, func(context.Context) error { return nil }); err != nil {
		t.Errorf("daemon that never became ready: %v", err)
	}
}

func TestTLSSource_MissingFiles(t *testing.T) {
	if src, err := tlsSource(config.TLS{}); src != nil || err != nil {
		t.Errorf("no files: got %v, %v, want nothing", src, err)
	}
	_, err := tlsSource(config.TLS{CAFile: "ca", CertFile: "cert", KeyFile: "key"})
	if err == nil || cmdutil.ExitCode(err) != cmdutil.ExitUsage {
		t.Errorf("got error %v, want a usage error", err)
	}
}

func TestMaster_AccessMode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		dir, tokens, want string
	}{
		{"", config.TokensOptional, "authentication is disabled; all clients have operator access"},
		{"", config.TokensRequired, "token required; TLS is disabled"},
		{"tls", config.TokensOptional, "client certificate required; all certificate holders have operator access"},
		{"tls", config.TokensRequired, "TLS and token required"},
	} {
		conf := config.MasterConfig{}
		conf.TLS.Dir, conf.Access.Tokens = c.dir, c.tokens
		if got := accessMode(conf); got != c.want {
			t.Errorf("tls %q and tokens %s: got %q, want %q", c.dir, c.tokens, got, c.want)
		}
	}
}
