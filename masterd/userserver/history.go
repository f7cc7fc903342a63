package userserver

import (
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

const (
	// historyReadingTime is how long a History Server counts as busy after a request.
	historyReadingTime = 30 * time.Second
	historyCallTimeout = 3 * time.Second
	// historyStdoutBytes is how much of the end of a server's stdout is searched for its port.
	historyStdoutBytes = 1 << 20
)

// historyServers is what one master knows of the History Servers.
type historyServers struct {
	// clients maps the model.ExecutorRef of a running server to its *connect.HistoryClient.
	clients sync.Map
	// awaited maps an application's ID to the ID of the driver that the last request for its UI found or started.
	awaited sync.Map
}

// HistorySpec returns the driver of a finished application's History Server. The error wraps
// model.ErrInvalid if this master starts none.
func (m *Manager) HistorySpec(rec *model.HistoryRecord) (model.JobSpec, error) {
	if !m.cfg.ServesHistory {
		return model.JobSpec{}, fmt.Errorf("%w: the leader at %s starts no History Servers: "+
			"set spark.port and spark.reverse_proxy on all masters", model.ErrInvalid, m.deps.Addr)
	}
	return m.cfg.History.Spec(rec, m.deps.Site())
}

// HistoryUI returns a transport to the History Server of app, which it starts if necessary. Until the server
// is ready it returns a web.WaitingError, and the viewer's page retries. It implements web.Config.History.
func (m *Manager) HistoryUI(ctx context.Context, who api.Reader, app model.JobID) (http.RoundTripper, error) {
	rec, err := m.deps.Source.SparkHistory(who, app)
	if err != nil {
		return nil, err
	}
	v := m.deps.View()
	owner := model.QualifiedName(rec.Principal, rec.Verified)
	d, ok := serverDriver(v, model.HistoryServerKey(owner, app))
	if !ok {
		return nil, m.startHistoryServer(ctx, v, who, app)
	}
	m.history.awaited.Store(app, d.ID)
	if d.Queued() {
		why, _ := m.deps.Why(v, who, string(d.ID)) // empty on error
		return nil, web.WaitingError("Its History Server is waiting for a worker: " + why.Text)
	}
	if client := m.historyClient(ctx, v, d); client != nil {
		return client, nil
	}
	return nil, web.WaitingError("Its History Server is starting and reading the event log.")
}

// startHistoryServer returns a web.WaitingError unless the server cannot start. It reports the failure of the
// previous server once, so that a waiting page does not restart it forever.
func (m *Manager) startHistoryServer(ctx context.Context, v *fsm.View, who api.Reader, app model.JobID) error {
	if id, ok := m.history.awaited.LoadAndDelete(app); ok {
		if d, ok := v.Job(id.(model.JobID)); ok && failedOrKilled(d) {
			return fmt.Errorf(
				"%w: the History Server of %s has stopped: %s (see `hearth logs %s`; reload to start another)",
				model.ErrEnded, app, stopReason(v, d), d.ID)
		}
	}
	conn, err := m.deps.Conn(m.deps.Addr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	id, err := rpc.UserServerClient(conn).StartHistoryServer(ctx, app, who.Principal)
	switch {
	case err == nil:
		_ = m.deps.Access.CatchUp(ctx) // prune would forget a driver that the local replica lacks
		m.history.awaited.Store(app, id)
		return web.WaitingError("Its History Server is starting.")
	case errors.Is(err, model.ErrInvalid), errors.Is(err, model.ErrNotFound):
		return err
	default:
		return web.WaitingError("Its History Server cannot start yet: " + err.Error())
	}
}

// historyClient returns the client of a History Server, or nil until the server has printed its port.
func (m *Manager) historyClient(ctx context.Context, v *fsm.View, d *model.Job) *connect.HistoryClient {
	if client, ok := m.history.clients.Load(d.Ref()); ok {
		return client.(*connect.HistoryClient)
	}
	attempt, placed := v.Attempt(d)
	worker, known := v.Worker(d.Worker)
	if !placed || !known {
		return nil
	}
	port := connect.HistoryPort(m.stdoutTail(ctx, d))
	if port == "" {
		return nil
	}
	server := connect.Server{Addr: model.SparkHost(worker.Offer.GRPCAddr) + ":" + port, Secret: attempt.Secret}
	client, _ := m.history.clients.LoadOrStore(d.Ref(), connect.NewHistoryClient(server, m.cfg.TLS, m.deps.Dial))
	return client.(*connect.HistoryClient)
}

// stdoutTail returns the end of a server's stdout. After an error it returns what it has read, because its
// callers poll.
func (m *Manager) stdoutTail(ctx context.Context, d *model.Job) (stdout []byte) {
	ctx, cancel := context.WithTimeout(ctx, historyCallTimeout)
	defer cancel()
	req := api.LogRequest{Ref: d.Ref(), Stream: api.LogStdout, Offset: -historyStdoutBytes}
	_ = m.deps.Source.ReadLog(ctx, api.Reader{Role: model.RoleOperator}, req, func(c api.LogChunk) error {
		stdout = append(stdout, c.Data...)
		if len(stdout) > historyStdoutBytes {
			return model.ErrTooLarge
		}
		return nil
	})
	return stdout
}

// WatchHistoryServers asks the History Servers how long they have been idle, and closes the clients of those
// that have ended. It returns nil when ctx is canceled.
func (m *Manager) WatchHistoryServers(ctx context.Context) error {
	for m.cfg.ServesHistory && retry.Sleep(ctx, checkInterval) == nil {
		v := m.deps.View()
		m.history.prune(v)
		if !m.cfg.ServesConnect {
			m.activity.nextRound() // drops old reports, as the Spark Connect proxy's heartbeats would
		}
		var calls sync.WaitGroup
		for _, d := range serverDrivers(v) {
			if isHistoryServer(d) {
				calls.Go(func() { m.activity.report(d.ID, m.historyActivity(ctx, v, d)) })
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

// historyActivity asks a History Server how long it has been idle. One that does not respond counts as busy.
func (m *Manager) historyActivity(ctx context.Context, v *fsm.View, d *model.Job) connect.Activity {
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
		if e, ok := v.Executor(ref.(model.ExecutorRef)); !ok || e.State.Terminal() {
			h.clients.Delete(ref)
			client.(*connect.HistoryClient).Close()
		}
	}
	for app, id := range h.awaited.Range {
		if _, ok := v.Job(id.(model.JobID)); !ok {
			h.awaited.CompareAndDelete(app, id)
		}
	}
}
