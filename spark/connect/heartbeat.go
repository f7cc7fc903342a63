package connect

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// heartbeatInterval is how often a master calls each server. A server closes a silent connection, and HTTP/2
// pings cannot keep it open: Spark's listener disconnects a client that sends them regularly.
const heartbeatInterval = time.Second

// Notice is what a heartbeat asks of a server. Each field is a reason for its user, or empty. A server does not
// remember a notice, so canceling a drain needs no other.
type Notice struct {
	// Leave makes the server exit unless it is in use.
	Leave string
	// FailJobs cancels the server's Spark jobs. Its sessions remain.
	FailJobs string
}

// sendHeartbeats runs until ctx is done. A server that does not respond delays no other.
func (p *Proxy) sendHeartbeats(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	var inFlight sync.Map
	for retry.Sleep(ctx, heartbeatInterval) == nil {
		for id, notice := range p.cfg.Cluster.Notices() {
			if _, busy := inFlight.LoadOrStore(id, true); !busy {
				calls.Go(func() {
					defer inFlight.Delete(id)
					if err := p.heartbeat(ctx, id, notice); err != nil {
						p.cfg.Log.Debug("heartbeat failed", "driver", id, "err", err)
					}
				})
			}
		}
	}
}

// heartbeat makes a call that ConnectServer.java intercepts. gRPC intercepts only methods that exist.
func (p *Proxy) heartbeat(ctx context.Context, id model.DriverID, n Notice) error {
	server := p.cfg.Cluster.Server(id)
	if server.Addr == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	call, err := http.NewRequestWithContext(ctx, http.MethodPost, servicePath+"Config", http.NoBody)
	if err != nil {
		return err
	}
	call.Header = http.Header{
		"Content-Type": {contentType}, "Te": {"trailers"}, "Hearth-Heartbeat": {"true"},
		"Hearth-Leave": {url.QueryEscape(n.Leave)}, "Hearth-Fail-Jobs": {url.QueryEscape(n.FailJobs)},
	}
	resp, err := p.roundTrip(call, server)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
