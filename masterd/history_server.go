package masterd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/spark/connect"
	"github.com/hearthd/hearth/web"
)

// This file starts and finds the History Servers of finished applications. They are recorded, retired and made
// to yield with the Spark Connect servers.

const (
	// historyReadingTime is how long a server counts as busy after a request.
	historyReadingTime = 30 * time.Second
	// historyQueueTimeout retires a server that is not placed. A page that still waits starts another.
	historyQueueTimeout = 30 * time.Minute
	historyCallTimeout  = 3 * time.Second
	// historyStdoutBytes is how much of the end of a server's stdout is searched for its port.
	historyStdoutBytes = 1 << 20
)

// historyServers is what one master knows of the History Servers.
type historyServers struct {
	clients sync.Map // *connect.HistoryClient by model.ExecutorRef
	awaited sync.Map // by model.AppID, the model.DriverID that the last request found
}

// servesHistory reports whether this master starts History Servers. If viewers have credentials to protect,
// that needs the reverse proxy's own port.
func (m *Master) servesHistory() bool {
	return m.cfg.Spark.RPC.Open && m.cfg.Spark.History.IdleTimeout > 0 &&
		(m.cfg.SparkProxy.Open || m.deps.ServerTLS == nil && !m.cfg.TokensRequired)
}

func (m *Master) historySpec(rec *model.HistoryRecord) (model.DriverSpec, error) {
	if !m.servesHistory() {
		return model.DriverSpec{}, fmt.Errorf("%w: the leader at %s starts no History Servers: set spark.port and spark.reverse_proxy on all masters",
			model.ErrInvalid, m.GRPCAddr())
	}
	return m.cfg.Spark.History.Spec(rec, m.sparkSite())
}

// historyUI implements web.Config.History.
func (m *Master) historyUI(ctx context.Context, who api.Reader, app model.AppID) (http.RoundTripper, error) {
	rec, err := m.webSource.SparkHistory(who, app)
	if err != nil {
		return nil, err
	}
	v := m.fsm.View()
	var d *model.Driver
	if s, ok := v.UserServer(model.ServerKey(model.QualifiedName(rec.Principal, rec.Verified), app)); ok {
		d, _ = v.Driver(s.Driver)
	}
	if d == nil || d.State == model.DriverKilling {
		return nil, m.startHistoryServer(ctx, v, who, app)
	}
	m.history.awaited.Store(app, d.ID)
	if d.State.Queued() {
		why, _ := m.views.Why(v, who, string(d.ID)) // empty on error
		return nil, web.WaitingError("Its History Server is waiting for a worker: " + why.Text)
	}
	if client := m.historyClient(ctx, v, d); client != nil {
		return client, nil
	}
	return nil, web.WaitingError("Its History Server is starting and reading the event log.")
}

// startHistoryServer returns a web.WaitingError unless the server cannot start. It reports the failure of the
// previous server once, so that a waiting page does not restart it forever.
func (m *Master) startHistoryServer(ctx context.Context, v *fsm.View, who api.Reader, app model.AppID) error {
	if id, ok := m.history.awaited.LoadAndDelete(app); ok {
		if d, ok := v.Driver(id.(model.DriverID)); ok && failedOrKilled(d) {
			return fmt.Errorf("%w: the History Server of %s has stopped: %s (see `hearth logs %s`; reload to start another)",
				model.ErrEnded, app, cmp.Or(d.Reason, string(d.State)), d.ID)
		}
	}
	conn, err := m.conns.Get(m.GRPCAddr())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, connectSubmitTimeout)
	defer cancel()
	switch id, err := rpc.DriversClient(conn).StartHistoryServer(ctx, app, who.Principal); {
	case err == nil:
		_ = m.access.CatchUp(ctx) // or watchHistoryServers would forget it
		m.history.awaited.Store(app, id)
		return web.WaitingError("Its History Server is starting.")
	case errors.Is(err, model.ErrInvalid), errors.Is(err, model.ErrNotFound):
		return err
	default:
		return web.WaitingError("Its History Server cannot start yet: " + err.Error())
	}
}

// historyClient returns nil until the server is ready.
func (m *Master) historyClient(ctx context.Context, v *fsm.View, d *model.Driver) *connect.HistoryClient {
	if client, ok := m.history.clients.Load(d.Ref()); ok {
		return client.(*connect.HistoryClient)
	}
	attempt, placed := v.Attempt(d)
	worker, known := v.Worker(d.Worker)
	if !placed || !known {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, historyCallTimeout)
	defer cancel()
	var stdout []byte
	req := api.LogRequest{Ref: d.Ref(), Stream: api.LogStdout, Offset: -historyStdoutBytes}
	_ = m.webSource.ReadLog(ctx, api.Reader{Role: model.RoleOperator}, req, func(c api.LogChunk) error { // the caller polls
		if stdout = append(stdout, c.Data...); len(stdout) > historyStdoutBytes {
			return model.ErrTooLarge
		}
		return nil
	})
	port := connect.HistoryPort(stdout)
	if port == "" {
		return nil
	}
	server := connect.Server{Addr: model.SparkHost(worker.Offer.GRPCAddr) + ":" + port, Secret: attempt.Secret}
	client, _ := m.history.clients.LoadOrStore(d.Ref(), connect.NewHistoryClient(server, m.deps.ServerTLS != nil, m.deps.dial))
	return client.(*connect.HistoryClient)
}

// watchHistoryServers collects the servers' activity until ctx is canceled.
func (m *Master) watchHistoryServers(ctx context.Context) error {
	for m.servesHistory() && retry.Sleep(ctx, connectCheckInterval) == nil {
		v := m.fsm.View()
		m.history.prune(v)
		if m.connectLis == nil {
			m.activity.nextRound()
		}
		var calls sync.WaitGroup
		for _, d := range connectDrivers(v) {
			if d.HistoryOf != "" {
				calls.Go(func() { connectCluster{m}.Report(d.ID, m.historyActivity(ctx, v, d)) })
			}
		}
		calls.Wait()
	}
	<-ctx.Done()
	for _, client := range m.history.clients.Range {
		client.(*connect.HistoryClient).Close()
	}
	return nil
}

func (m *Master) historyActivity(ctx context.Context, v *fsm.View, d *model.Driver) connect.Activity {
	ctx, cancel := context.WithTimeout(ctx, historyCallTimeout)
	defer cancel()
	if client := m.historyClient(ctx, v, d); client != nil {
		if idle, err := client.Idle(ctx); err == nil && idle >= historyReadingTime {
			return connect.Activity{Idle: idle}
		}
	}
	return connect.Activity{}
}

// prune forgets the servers that have ended.
func (h *historyServers) prune(v *fsm.View) {
	for ref, client := range h.clients.Range {
		if e, ok := v.AttemptAt(ref.(model.ExecutorRef)); !ok || e.State.Terminal() {
			h.clients.Delete(ref)
			client.(*connect.HistoryClient).Close()
		}
	}
	for app, id := range h.awaited.Range {
		if _, ok := v.Driver(id.(model.DriverID)); !ok {
			h.awaited.CompareAndDelete(app, id)
		}
	}
}

// historyStranded is connectStranded for a History Server, which has no state to lose.
func (m *Master) historyStranded(v *fsm.View, d *model.Driver) string {
	switch {
	case d.State.Queued() && m.node.ClusterTick()-d.WaitingSince() > historyQueueTimeout.Milliseconds():
		return "it was not placed within " + historyQueueTimeout.String()
	case d.State.Queued() && !offered(v, d.Spec.Require):
		return reasonNoRelease
	case d.State.Queued():
		return ""
	case m.activity.of(d.ID).Idle > 0 && v.CountHistoryServers(model.QualifiedName(d.Principal, d.Verified)) >= model.MaxHistoryServers:
		return "it was idle, and its owner can have no more History Servers"
	}
	return leaveReason(v, d, nil)
}
