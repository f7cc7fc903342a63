package session

import (
	"context"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// This file handles the evidence that stands in for Serf's: another worker has taken a silent
// worker's place, or an operator declares it dead. Serf knows nothing about the workers in a restored
// snapshot, and is ignored when many fail together. See ADR 0013.

// suspect reports whether something besides its silence suggests that the worker has failed.
func (s *workerState) suspect(w *model.Worker) bool { return s.serfFailed(w) || s.successor != "" }

// startIdentifying reports whether a dial-back should ask who is listening. Unless the worker is
// suspect, that is rare, because a new leader probes thousands of workers.
func (m *Manager) startIdentifying(s *workerState, w *model.Worker) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.now()
	if !s.suspect(w) && now-max(s.lastHeartbeat, s.identified) <= reconnectGrace {
		return false
	}
	s.identified = now
	return true
}

// identify asks who is listening at w's address. It reports whether that is w, or describes the other
// worker. Without a response it does neither. A higher incarnation is the same worker after a
// restart; its Hello will list the executors that survived.
func (m *Manager) identify(ctx context.Context, w *model.Worker) (same bool, other string) {
	conn, err := m.Conn(w.Offer.GRPCAddr)
	if err != nil {
		return false, ""
	}
	id, err := rpc.WorkerClient(conn).Identify(ctx)
	switch {
	case err != nil:
		return false, ""
	case id.Worker != w.ID:
		return false, fmt.Sprintf("%s responds at its address", id.Worker)
	case id.Incarnation < w.Incarnation:
		return false, "an older copy of its data directory is in use at its address"
	}
	return true, ""
}

// recordCertificateClaim notes that a worker was refused because another one holds its certificate.
// That has no effect on a holder that sends heartbeats or accepts dial-backs.
func (m *Manager) recordCertificateClaim(claimant wire.WorkerHello, certificate string) {
	for w := range m.View().Workers {
		if w.Certificate != certificate || w.ID == claimant.Worker || w.State.Gone() {
			continue
		}
		m.mu.Lock()
		m.workerStateLocked(w.ID).successor = fmt.Sprintf("%s has its certificate", claimant.Worker)
		m.mu.Unlock()
	}
}

// DeathOf returns the command with which an operator declares w dead. The error wraps
// model.ErrRejected if w responds. It wraps model.ErrUnavailable while w may still be looking for this
// leader, or may still run a singleton.
func (m *Manager) DeathOf(ctx context.Context, w *model.Worker, reason string) (*replogv1.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	responds, _ := m.identify(ctx, w)
	singletons, _ := countExecutors(m.View(), w.ID)
	tick := m.Node.ClusterTick()

	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.workerStateLocked(w.ID)
	d := m.evidenceLocked(s, w).withState(model.WorkerDead, "%s", reason)
	silence := (m.clock.now() - s.lastHeartbeat).Round(time.Second / 10)
	switch {
	case responds:
		return nil, fmt.Errorf("%w: worker %s is not dead: it responds at %s; stop it, or drain it without --dead",
			model.ErrRejected, w.ID, w.Offer.GRPCAddr)
	case restarting(w, tick):
		return nil, fmt.Errorf("%w: worker %s is restarting, and its processes may run for another %s: wait that long",
			model.ErrRejected, w.ID, model.FormatMs(w.RestartUntil-tick))
	case silence <= m.cfg.WorkerFailedTimeout:
		return nil, fmt.Errorf("%w: worker %s has been silent for only %s, and must be for %s: stop it first",
			model.ErrUnavailable, w.ID, silence, m.cfg.WorkerFailedTimeout)
	case singletons > 0 && !d.leaseExpired:
		return nil, fmt.Errorf("%w: worker %s may run a singleton until its lease of %s expires: try again then",
			model.ErrUnavailable, w.ID, m.cfg.SingletonLease)
	}
	return markCommand(d), nil
}
