package web

import (
	"fmt"
	"net/http"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/security/limit"
)

// events serves a server-sent event stream with at most one "change" event per liveGap. Events
// carry no content; the browser refetches the page. The stream is closed if the client is too slow
// or its credentials are no longer valid.
func (h *Handler) events(w http.ResponseWriter, r *http.Request) {
	release, err := h.viewers.Take(limit.UserFrom(r.Context()), 1)
	if err != nil {
		writeError(w, r, err)
		return
	}
	defer release()
	wake, stop := h.cfg.Source.Watch()
	defer stop()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	s := stream{w: w, out: http.NewResponseController(w)}
	if s.send("retry: 2000\n\n") != nil {
		return
	}
	tick := time.NewTicker(liveTick)
	defer tick.Stop()
	sent, last := "", time.Now()
	for {
		if snap, err := h.cfg.Cache.Snapshot(); err == nil {
			if now := snap.fingerprint(); now != sent {
				if s.send(fmt.Sprintf("event: change\ndata: %d\n\n", snap.Cluster.Staleness.AppliedIndex)) != nil {
					return
				}
				sent, last = now, time.Now()
			}
		}
		if time.Since(last) >= livePing {
			if s.send(": ping\n\n") != nil {
				return
			}
			last = time.Now()
		}
		if !pause(r, wake, tick.C) {
			return
		}
		if _, err := h.authorize(r); err != nil {
			return
		}
	}
}

// pause sleeps for liveGap and then waits for a wakeup or tick. It returns false if the client has
// disconnected.
func pause(r *http.Request, wake <-chan struct{}, tick <-chan time.Time) bool {
	if retry.Sleep(r.Context(), liveGap) != nil {
		return false
	}
	select {
	case <-r.Context().Done():
		return false
	case <-wake:
	case <-tick:
	}
	return true
}

// stream writes events, each within a deadline.
type stream struct {
	w   http.ResponseWriter
	out *http.ResponseController
}

func (s stream) send(text string) error {
	// Only test recorders lack deadline support, and they never block.
	_ = s.out.SetWriteDeadline(time.Now().Add(eventTimeout))
	if _, err := fmt.Fprint(s.w, text); err != nil {
		return err
	}
	return s.out.Flush()
}
