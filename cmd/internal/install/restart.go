package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// quorumTimeout bounds the wait for the other masters. It covers an election, and the promotion of a new master.
	quorumTimeout = 30 * time.Second
	leaderTimeout = 5 * time.Second
)

// runsOldBinary reports whether the program of a process has been replaced, as it is by an upgrade of the package.
func runsOldBinary(pid int) bool {
	path, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // a process that has exited needs no restart
	return strings.HasSuffix(path, " (deleted)")
}

// hasJoined reports whether a running master has ever been a member of a cluster. Unlike /readyz, that does not
// depend on a leader at this moment.
func (in *installer) hasJoined(pid int) bool {
	_, err := endpointfile.Read(in.Layout.dataDir(tlsconf.RoleMaster), endpointfile.Ready, pid)
	return err == nil
}

// restartMaster restarts the master's unit once the other masters have a quorum without it. It then waits until the
// master is ready again, so that the caller may go on to the next host.
func (in *installer) restartMaster(ctx context.Context, self string, e endpointfile.Endpoints) error {
	const role = tlsconf.RoleMaster
	member := in.hasJoined(e.PID)
	if member {
		if err := poll(ctx, quorumTimeout, func() error { return in.checkQuorum(ctx, e) }); err != nil {
			return fmt.Errorf("the master on %s needs a restart, but was left running: %w", in.Bundle.Host, err)
		}
	}
	in.report("start", string(role), "again, with its new binary or settings")
	if in.DryRun {
		return nil
	}
	if _, err := command(ctx, "systemctl", "restart", unit(role)); err != nil {
		return err
	}
	if err := in.launch(ctx, self, role); err != nil || !member {
		return err
	}
	if err := poll(ctx, startTimeout, func() error { return in.joined(ctx, role) }); err != nil {
		return in.withLog(ctx, role, fmt.Errorf("is not ready after its restart (%w)", err))
	}
	return nil
}

// reloadWorker restarts the worker in place. A worker that has executors refuses that while it has no leader, as
// it may just after the start of a master, so a second attempt follows once the worker is ready.
func (in *installer) reloadWorker(ctx context.Context, self string) error {
	argv := append([]string{self, "worker", "restart"}, in.Layout.daemonFlags(tlsconf.RoleWorker)...)
	_, err := command(ctx, argv...)
	if err != nil && poll(ctx, quorumTimeout, func() error { return in.joined(ctx, tlsconf.RoleWorker) }) == nil {
		_, err = command(ctx, argv...)
	}
	return err
}

// errTooFewMasters is a refusal that waiting cannot change.
var errTooFewMasters = errors.New("with fewer than three masters, the quorum needs every master: " +
	"to pause the cluster for the restart, run systemctl restart hearth-master")

// poll calls check until it returns nil or errTooFewMasters, or the timeout has passed. It returns the last result.
func poll(ctx context.Context, timeout time.Duration, check func() error) error {
	for deadline := time.Now().Add(timeout); ; {
		err := check()
		if err == nil || errors.Is(err, errTooFewMasters) || time.Now().After(deadline) {
			return err
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// checkQuorum returns nil if the cluster keeps its quorum without this host's master. It asks the leader for the
// voters, because the bundle may be out of date. The master's certificate authenticates that request.
func (in *installer) checkQuorum(ctx context.Context, e endpointfile.Endpoints) error {
	conf := config.ClientConfig{Masters: []string{e.GRPC}, TLS: in.master.TLS}
	c, err := client.Open(conf, nil, hclog.NewNullLogger(), nil) //nolint:contextcheck // the client lasts until Close
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	listCtx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	masters, err := c.RaftServers(listCtx)
	if err != nil {
		return fmt.Errorf("no leader has responded, so first start the other masters: %w", err)
	}
	// The leader's view of a master's health is some seconds old, so each master is asked itself.
	return checkSpare(model.MasterID(e.ID), masters, func(m api.MasterView) bool {
		_, err := in.get(ctx, m.HTTPAddr, "/readyz")
		return err == nil
	})
}

// checkSpare returns nil if a majority of the voters is ready without the master self.
func checkSpare(self model.MasterID, masters []api.MasterView, ready func(api.MasterView) bool) error {
	var q api.Quorum
	votes := false
	for _, m := range masters {
		if !m.Voter {
			continue
		}
		q.Voters++
		switch {
		case m.ID == self:
			votes = true
		case ready(m):
			q.Reachable++
		default:
			q.Unreachable = append(q.Unreachable, fmt.Sprintf("%s at %s", m.Name, m.RaftAddr))
		}
	}
	switch {
	case !votes || q.Reachable >= q.Needed():
		return nil
	case len(masters) < 3:
		return errTooFewMasters
	case len(q.Unreachable) == 0:
		return errors.New("the new masters do not vote yet: wait until hearth status shows that they do")
	}
	return fmt.Errorf("the quorum needs %d of the %d masters: first start or remove %s",
		q.Needed(), q.Voters, strings.Join(q.Unreachable, " and "))
}
