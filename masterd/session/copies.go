package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/portprobe"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// This file keeps two workers with one ID apart. A cloned machine has the data directory and the certificate of the
// original, so its Hello looks like that of a worker which has moved or rebooted. If the leader registered it, the
// original's processes would count as lost and start again, although they still run. The leader therefore registers a
// Hello from another address or another boot only if nothing shows that the registered worker is still alive.

// maxHeartbeatWait bounds the wait for a heartbeat of the registered worker. It leaves time for the probes within the
// 8 seconds that the newcomer waits for its Welcome.
const maxHeartbeatWait = 3 * time.Second

// maxKnownCopies bounds the hosts that the leader remembers as copies of one worker.
const maxKnownCopies = 64

// knownCopies records the refused copies of one worker. It outlives the workerState, because a worker that has crashed
// is DEAD within seconds, and a copy that keeps trying must not take its place before it has restarted.
type knownCopies struct {
	original string        // the registered worker's address
	hosts    []string      // of the copies, up to maxKnownCopies
	refused  time.Duration // when a copy was last refused, so the original was alive then
	logged   time.Time     // when the leader last warned of a copy
}

// samePlace reports whether hello has the address and the boot of w, which two running processes cannot share.
func samePlace(hello *wire.WorkerHello, w *model.Worker) bool {
	return hello.Offer.GRPCAddr == w.Offer.GRPCAddr && hello.BootID == w.BootID
}

// displaces reports whether registering hello would replace a live worker w that may be another process.
func displaces(hello *wire.WorkerHello, w *model.Worker) bool {
	return !samePlace(hello, w) && !w.State.Gone()
}

// claimWorker reserves the worker's ID for one Hello. The caller must call release once it has attached its session,
// or has failed to. The error wraps model.ErrRejected for a copy, and model.ErrUnavailable while the leader cannot
// tell. It blocks for a few seconds if the Hello is from a new address or boot.
func (m *Manager) claimWorker(ctx context.Context, hello *wire.WorkerHello) (release func(), err error) {
	checked, known := m.View().Worker(hello.Worker)
	if known && displaces(hello, checked) {
		// This comes before the lock, so that a copy which keeps trying cannot delay the original's Hello.
		if err := m.checkDeparted(ctx, hello, checked); err != nil {
			return nil, err
		}
	}
	if known && m.awaitsOriginal(hello, checked) {
		return nil, errUndecided(checked)
	}
	release, err = m.lockWorkerID(ctx, hello.Worker)
	if err != nil {
		return nil, err
	}
	now, ok := m.View().Worker(hello.Worker)
	unchanged := known && ok && now.ChangeIndex == checked.ChangeIndex
	if ok && displaces(hello, now) && !unchanged {
		release()
		return nil, errUndecided(now)
	}
	return release, nil
}

// lockWorkerID waits until no other Hello with this ID is being registered.
func (m *Manager) lockWorkerID(ctx context.Context, id model.WorkerID) (unlock func(), err error) {
	done := make(chan struct{})
	for {
		other, taken := m.registering.LoadOrStore(id, done)
		if !taken {
			return func() {
				m.registering.Delete(id)
				close(done)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// checkDeparted returns nil if the registered worker w has made way for the sender of hello.
func (m *Manager) checkDeparted(ctx context.Context, hello *wire.WorkerHello, w *model.Worker) error {
	if m.awaitHeartbeat(ctx, w.ID) || m.respondsAsAnother(ctx, hello, w) {
		return m.refuseCopy(hello, w)
	}
	if err := ctx.Err(); err != nil { // the checks above were cut short
		return err
	}
	if hello.Offer.GRPCAddr == w.Offer.GRPCAddr { // the host has rebooted
		return nil
	}
	isRestarting := restarting(w, m.Node.ClusterTick())
	if isRestarting && hello.BootID == w.BootID {
		return nil
	}
	// The registered worker may be looking for a new leader, or be cut off with singletons that still run.
	timeout := max(reconnectGrace, m.cfg.WorkerFailedTimeout, m.cfg.SingletonLease)
	if silence, _ := m.silenceOf(w.ID); silence > timeout {
		return nil
	}
	if isRestarting { // its port is closed, but its processes run
		return errUndecided(w)
	}
	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	if portprobe.Probe(ctx, m.Dial, w.Offer.GRPCAddr) == portprobe.Refused {
		return nil
	}
	return errUndecided(w)
}

// silenceOf returns the time since a worker's last heartbeat, or since this term began, and whether it has a session.
func (m *Manager) silenceOf(id model.WorkerID) (silence time.Duration, connected bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.workerStateLocked(id)
	return m.clock.now() - s.lastHeartbeat, s.session != nil
}

// awaitHeartbeat reports whether the worker's session delivers another heartbeat. An earlier one proves nothing,
// because the session of a host that has lost power stays open.
func (m *Manager) awaitHeartbeat(ctx context.Context, id model.WorkerID) bool {
	began := m.clock.now()
	for waited := time.Duration(0); ; waited = m.clock.now() - began {
		silence, connected := m.silenceOf(id)
		switch {
		case !connected:
			return false
		case silence < waited:
			return true
		case silence > unreachableHeartbeats*m.cfg.WorkerHeartbeat, waited > maxHeartbeatWait:
			return false
		}
		if watch.Sleep(ctx, livenessTick) != nil {
			return false
		}
	}
}

// respondsAsAnother reports whether a process with w's ID listens at w's address, and is not the sender of hello. The
// sender may listen there too, if only its advertised name has changed. Every start of a worker raises its incarnation,
// so a sender with the registered incarnation is not the registered process.
func (m *Manager) respondsAsAnother(ctx context.Context, hello *wire.WorkerHello, w *model.Worker) bool {
	conn, err := m.Conn(w.Offer.GRPCAddr)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	id, err := rpc.WorkerClient(conn).Identify(ctx)
	if err != nil || id.Worker != w.ID {
		return false
	}
	return id.Incarnation != hello.Incarnation || id.Incarnation == w.Incarnation
}

// refuseCopy returns the error for a copy of w. The copy keeps trying, so the leader logs it only once a minute.
func (m *Manager) refuseCopy(hello *wire.WorkerHello, w *model.Worker) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	copies := m.copies[w.ID]
	if copies == nil || copies.original != w.Offer.GRPCAddr {
		v := m.View()
		maps.DeleteFunc(m.copies, func(id model.WorkerID, _ *knownCopies) bool {
			_, registered := v.Worker(id)
			return !registered
		})
		copies = &knownCopies{original: w.Offer.GRPCAddr}
		m.copies[w.ID] = copies
	}
	copies.refused = m.clock.now()
	if host := model.SparkHost(hello.Offer.GRPCAddr); !slices.Contains(copies.hosts, host) {
		copies.hosts = append(copies.hosts[max(0, len(copies.hosts)-maxKnownCopies+1):], host)
	}
	if time.Since(copies.logged) > repeatedWarning {
		copies.logged = time.Now()
		m.Log.Warn("refused a copy of a running worker; give the copy an empty data directory and its own certificate",
			"worker", string(w.ID), "addr", w.Offer.GRPCAddr, "copy", model.PrintableName(hello.Offer.GRPCAddr))
	}
	return fmt.Errorf("%w: worker %s is already running at %s, and this worker has a copy of its data directory; "+
		"if this host is a clone, stop this worker, empty its data directory and give it a certificate of its own; "+
		"if the worker is moving here, stop the old one", model.ErrRejected, w.ID, w.Offer.GRPCAddr)
}

// awaitsOriginal reports whether this leader has refused the sender of hello as a copy of w, and w may still return.
// The original has WorkerUnreachableTimeout for that, or the whole window of a planned restart.
func (m *Manager) awaitsOriginal(hello *wire.WorkerHello, w *model.Worker) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	copies, addr := m.copies[w.ID], hello.Offer.GRPCAddr
	if copies == nil || copies.original != w.Offer.GRPCAddr || addr == copies.original {
		return false
	}
	mayReturn := restarting(w, m.Node.ClusterTick()) || m.clock.now()-copies.refused <= m.cfg.WorkerUnreachableTimeout
	return mayReturn && slices.Contains(copies.hosts, model.SparkHost(addr))
}

func errUndecided(w *model.Worker) error {
	return fmt.Errorf("%w: worker %s may still be running at %s; it can register from another host once that one "+
		"has stayed silent", model.ErrUnavailable, w.ID, w.Offer.GRPCAddr)
}
