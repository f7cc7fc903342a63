package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/cmd/localcluster"
)

// masterNice matches the priority of `hearth master`, to keep the comparison fair.
const masterNice = -10

// etcd is a three-member etcd cluster and its client process.
type etcd struct {
	procs     []*localcluster.Process
	client    *helper
	responses *bufio.Scanner
}

// startEtcd starts the cluster from the peers/etcd binary. The caller must stop the result even on
// error.
func startEtcd(ctx context.Context, binary string, rig Rig, dir string) (*etcd, error) {
	e, env := &etcd{}, rig.Env
	ports, err := freePorts(ctx, 2*masters)
	if err != nil {
		return e, err
	}
	clients, peers := ports[:masters], ports[masters:]
	var names []string
	for n := range masters {
		names = append(names, fmt.Sprintf("m%d=http://%s", n, peers[n]))
	}
	for n := range masters {
		p, err := localcluster.Start(dir, fmt.Sprintf("etcd-%d", n+1), command(env, slices.Concat(rig.wrapper, []string{
			binary, "serve", "-name", fmt.Sprintf("m%d", n), "-dir", filepath.Join(dir, fmt.Sprintf("etcd-%d", n+1)),
			"-client", "http://" + clients[n], "-peer", "http://" + peers[n], "-cluster", strings.Join(names, ","),
			"-heartbeat", "100", "-election", "1000", // etcd's defaults
		})))
		if err != nil {
			return e, err
		}
		e.procs = append(e.procs, p)
		// If this is not permitted, it also fails for the masters.
		_ = unix.Setpriority(unix.PRIO_PROCESS, p.ID.PID, masterNice)
	}
	c, err := startHelper(dir, "etcd-client", env, []string{binary, "client", "-endpoints", strings.Join(clients, ",")})
	if err != nil {
		return e, err
	}
	e.client, e.responses = c, bufio.NewScanner(c.stdout)
	return e, e.connect(ctx)
}

// connect waits until the members agree on a leader.
func (e *etcd) connect(ctx context.Context) error {
	tick := time.NewTicker(10 * pollInterval)
	defer tick.Stop()
	deadline := time.Now().Add(startLimit)
	for {
		response, err := e.send("connect")
		if err == nil && response == "connected" {
			return nil
		}
		if err != nil || time.Now().After(deadline) {
			return fmt.Errorf("etcd is not ready: %s: %w", response, errors.Join(err, ctx.Err()))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func (e *etcd) send(line string) (string, error) {
	if _, err := fmt.Fprintln(e.client.stdin, line); err != nil {
		return "", fmt.Errorf("send %s to etcd client: %w", line, err)
	}
	if !e.responses.Scan() {
		return "", fmt.Errorf("etcd client exited; log tail:\n%s", e.client.LogTail())
	}
	return e.responses.Text(), nil
}

// putRate writes total keys, one per request, and returns puts per second.
func (e *etcd) putRate(total int) (float64, error) {
	return e.rate(fmt.Sprintf("load %d 1 %d %d", inFlight, total, payloadBytes), total)
}

// rate sends a command that writes total keys, and returns puts per second.
func (e *etcd) rate(line string, total int) (float64, error) {
	response, err := e.send(line)
	if err != nil {
		return 0, err
	}
	var seconds float64
	if _, err := fmt.Sscan(response, &seconds); err != nil {
		return 0, fmt.Errorf("etcd client failed: %s", response)
	}
	return float64(total) / seconds, nil
}

func (e *etcd) stop() {
	if e == nil {
		return
	}
	if e.client != nil {
		e.client.close()
	}
	stopAll(e.procs)
}

// freePorts returns n currently unused addresses. etcd needs its ports before it starts.
func freePorts(ctx context.Context, n int) ([]string, error) {
	var out []string
	var open []net.Listener
	defer func() {
		for _, l := range open {
			_ = l.Close()
		}
	}()
	for range n {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		open, out = append(open, l), append(out, l.Addr().String())
	}
	return out, nil
}
