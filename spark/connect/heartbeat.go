package connect

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// heartbeatInterval is how often a master calls each server. A server closes a silent connection, and HTTP/2
// pings cannot keep it open: Spark's listener disconnects a client that sends them regularly.
const heartbeatInterval = time.Second

// Notice is what a heartbeat asks of a server. Each string is a reason for its user, or empty. A server does not
// remember a notice, so canceling a drain needs no other.
type Notice struct {
	// Leave makes the server exit unless it is in use.
	Leave string
	// FailJobs cancels the server's Spark jobs. Its sessions remain.
	FailJobs string
	Yield    Yield
}

// Yield asks a server to give up resources, if it is still idle.
type Yield struct {
	Reason string
	// After is how long the server must have been idle if it has sessions.
	After time.Duration
	// Executors are those to release. Without any, the server itself yields.
	Executors []model.ExecutorID
}

// Activity is a server's response to a heartbeat. It covers the calls of all masters.
type Activity struct {
	// Idle is the time since the last call, query or streaming query. It is 0 for the first three seconds, and
	// while a new server expects its first call.
	Idle time.Duration
	// Sessions counts the open sessions.
	Sessions int
	// Yielded is the Reason of the Yield since which the server refuses all calls and waits to be killed.
	Yielded string
}

// activityOf parses a response, which has only headers and the status ABORTED. The user's code can forge it.
func activityOf(h http.Header) Activity {
	idle, _ := time.ParseDuration(h.Get("Hearth-Idle"))
	sessions, err := strconv.Atoi(h.Get("Hearth-Sessions"))
	if err != nil {
		sessions = 1 // the server may be in use
	}
	return Activity{
		Idle:     idle,
		Sessions: sessions,
		Yielded:  model.TrimReason(safetext.ASCII(h.Get("Hearth-Yielded"))),
	}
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

// heartbeat makes a call that Calls.java intercepts. gRPC intercepts only methods that exist.
func (p *Proxy) heartbeat(ctx context.Context, id model.JobID, n Notice) error {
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
	if y := n.Yield; y.Reason != "" {
		call.Header.Set("Hearth-Yield", url.QueryEscape(y.Reason))
		call.Header.Set("Hearth-Yield-After-Ms", milliseconds(y.After))
		var ids []string
		for _, executor := range y.Executors {
			ids = append(ids, strconv.Itoa(int(executor)))
		}
		call.Header.Set("Hearth-Yield-Executors", strings.Join(ids, ","))
	}
	resp, err := p.roundTrip(call, server)
	if err != nil {
		return err
	}
	p.cfg.Cluster.Report(id, activityOf(resp.Header))
	return resp.Body.Close()
}
