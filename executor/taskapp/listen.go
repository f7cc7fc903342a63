package taskapp

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
)

// Hosts returns the host a driver should listen on and the host it should advertise, which is empty
// if they are the same. Explicit arguments take precedence, then the variables that a worker sets
// in env for a cluster-mode driver, then ReachableHost.
func Hosts(ctx context.Context, bind, advertise string, env, masters []string) (serve, announce string, err error) {
	if bind != "" {
		return bind, advertise, nil
	}
	for _, kv := range env { // the last entry wins
		if v, ok := strings.CutPrefix(kv, config.EnvDriverBind+"="); ok {
			bind = v
		}
		if v, ok := strings.CutPrefix(kv, config.EnvDriverAdvertise+"="); ok && advertise == "" {
			announce = v
		}
	}
	if advertise != "" {
		announce = advertise
	}
	if bind != "" && announce != "" {
		return bind, announce, nil
	}
	serve, err = ReachableHost(ctx, masters)
	return serve, advertise, err
}

// ReachableHost returns the default listen host: loopback if all masters are on loopback, and
// otherwise the local address that routes to the first remote master. It may block on DNS. The
// error wraps model.ErrInvalid for a malformed or unroutable master.
func ReachableHost(ctx context.Context, masters []string) (string, error) {
	outside := ""
	for _, m := range masters {
		host, _, err := net.SplitHostPort(m)
		if err != nil {
			return "", fmt.Errorf("master %q: %w: want host:port", m, model.ErrInvalid)
		}
		if !loopback.Host(host) && outside == "" {
			outside = m
		}
	}
	if outside == "" {
		return "127.0.0.1", nil
	}
	// Connecting UDP sends nothing; it asks the kernel for the route.
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "udp", outside)
	if err != nil {
		return "", fmt.Errorf("detect local address: %w: %w; set --bind", model.ErrInvalid, err)
	}
	defer conn.Close()
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	if err != nil {
		return "", fmt.Errorf("detect local address: %w", err)
	}
	return host, nil
}
