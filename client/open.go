package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os/user"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Open returns a client configured from conf and env (NAME=value pairs). It reads the token and TLS
// files, and reloads the TLS files until Close because a driver can outlive its certificate. log
// and dial may be nil. Open does not connect, so any error is a configuration error.
func Open(
	conf config.ClientConfig, env []string, log hclog.Logger,
	dial func(ctx context.Context, addr string) (net.Conn, error),
) (*Client, error) {
	return OpenWithToken(conf, "", env, log, dial)
}

// OpenWithToken is like Open, but presents fallback if conf has no token file.
func OpenWithToken(
	conf config.ClientConfig, fallback model.Secret, env []string, log hclog.Logger,
	dial func(ctx context.Context, addr string) (net.Conn, error),
) (*Client, error) {
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = conf.TLS.Paths()
	source, err := tlsconf.Load(files)
	if err != nil {
		return nil, fmt.Errorf("load TLS files: %w", err)
	}
	token, err := config.ReadToken(conf.TokenFile)
	if err != nil {
		return nil, err
	}
	// The masters ignore a token beside a driver's certificate, so a driver with a token file is an ordinary client.
	driver, attempt := DriverFromEnv(env)
	if token != "" && source.Identity().Role == tlsconf.RoleDriver {
		driver, attempt = "", 0
		source, err = tlsconf.Load(tlsconf.Files{CAFile: files.CAFile})
		if err != nil {
			return nil, fmt.Errorf("load TLS files: %w", err)
		}
	}
	cfg := Config{
		Masters:   conf.Masters,
		TLS:       source.Client(),
		Principal: UserName(),
		Token:     cmp.Or(token, fallback),
		Logger:    log,
		Dialer:    dial,
		Driver:    driver,
		Attempt:   attempt,
	}
	c, err := New(cfg)
	if err != nil || source == nil || conf.Cluster != "" { // after a logout, the name may mean another cluster
		return c, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watch sync.WaitGroup
	watch.Go(func() { source.Watch(ctx, c.log) })
	c.unwatch = func() {
		cancel()
		watch.Wait()
	}
	return c, nil
}

// UserName returns the current OS user name, or "" if it is unavailable.
func UserName() string {
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}
