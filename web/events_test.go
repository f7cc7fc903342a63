package web

import (
	"bufio"
	"cmp"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/test/support/testtier"
)

// viewer opens an in-memory event stream.
func viewer(ctx context.Context, t *testing.T, h http.Handler) (events <-chan string) {
	t.Helper()
	out := make(chan string, 1000)
	w := &eventWriter{ResponseRecorder: httptest.NewRecorder(), out: out}
	r := httptest.NewRequest(http.MethodGet, "/events", http.NoBody).WithContext(ctx)
	go h.ServeHTTP(w, r)
	return out
}

type eventWriter struct {
	*httptest.ResponseRecorder
	out chan string
}

func (w *eventWriter) Write(p []byte) (int, error) {
	w.out <- string(p)
	return len(p), nil
}

func drain(events <-chan string) (all string) {
	for {
		select {
		case e := <-events:
			all += e
		default:
			return all
		}
	}
}

func TestEvents_CoalescesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFake()
		ctx, cancel := context.WithCancel(t.Context())
		events := viewer(ctx, t, handlerOf(s))
		time.Sleep(2 * time.Second)
		if got := drain(events); strings.Count(got, "event: change") != 1 || !strings.Contains(got, "retry:") {
			t.Errorf("at first: %q, want one change", got)
		}
		time.Sleep(20 * time.Second)
		if got := drain(events); strings.Contains(got, "change") || !strings.Contains(got, ": ping") {
			t.Errorf("while idle: %q, want only pings", got)
		}
		for range 1000 { // in one second
			s.change(func(*Snapshot) {})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		if n := strings.Count(drain(events), "event: change"); n < 2 || n > 4 {
			t.Errorf("1,000 changes within a second made %d events, want two to four", n)
		}
		// Neither samples nor the loss of the leader change the applied index.
		s.mu.Lock()
		s.snap.StatsVersion++
		s.mu.Unlock()
		time.Sleep(2 * time.Second)
		if n := strings.Count(drain(events), "event: change"); n != 1 {
			t.Errorf("new samples made %d events within 2 s, want one", n)
		}
		s.mu.Lock()
		s.snap.Cluster.Staleness.Leader, s.snap.Cluster.Staleness.LeaderlessFor = "", 1
		s.mu.Unlock()
		time.Sleep(2 * time.Second)
		if n := strings.Count(drain(events), "event: change"); n != 1 {
			t.Errorf("a lost leader made %d events within 2 s, want one", n)
		}
		cancel()
		synctest.Wait()
	})
}

// expiringGate admits all requests until a deadline.
type expiringGate struct {
	tokenGate
	until time.Time
}

func (g expiringGate) Admit(r *http.Request, _ string) (api.Reader, error) {
	if time.Now().Before(g.until) {
		return g.tokenGate.Admit(r, "right")
	}
	return g.tokenGate.Admit(r, "expired")
}

func TestEvents_ClosedOnTokenExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := handlerOf(newFake(), func(c *Config) { c.Gate = expiringGate{until: time.Now().Add(time.Minute)} })
		viewer(t.Context(), t, h)
		time.Sleep(59 * time.Second)
		before := h.viewers.Held(limit.Unverified)
		time.Sleep(3 * time.Second)
		if after := h.viewers.Held(limit.Unverified); before != 1 || after != 0 {
			t.Errorf("%d viewers before token expiry and %d after, want 1 and 0", before, after)
		}
	})
}

func TestEvents_ViewerLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := handlerOf(newFake())
		ctx, cancel := context.WithCancel(t.Context())
		for range maxViewers {
			viewer(ctx, t, h)
		}
		synctest.Wait()
		w := request(h, http.MethodGet, "/events")
		if w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" {
			t.Errorf("one too many: status %d", w.Code)
		}
		if page := request(h, http.MethodGet, "/"); page.Code != http.StatusOK {
			t.Errorf("page at the viewer limit: status %d", page.Code)
		}
		cancel()
		synctest.Wait()
	})
}

func TestSnapshotCache_LimitsRefreshRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFake()
		takes := 0
		cache := NewSnapshotCache(func() (Snapshot, error) {
			takes++
			time.Sleep(40 * time.Millisecond) // a large cluster
			return s.Snapshot()
		})
		for range 10_000 {
			if _, err := cache.Snapshot(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if takes < 8 || takes > 20 {
			t.Errorf("%d refreshes in ten seconds, want about one per 0.8s", takes)
		}
	})
}

func TestEvents_DisconnectFreesSlot(t *testing.T) {
	testtier.Real(t)
	s := newFake()
	h := handlerOf(s)
	srv := httptest.NewServer(h)
	defer srv.Close()
	var d net.Dialer
	c, err := d.DialContext(t.Context(), "tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write([]byte("GET /events HTTP/1.1\r\nHost: x\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	if err != nil || !strings.Contains(line, "200") {
		t.Fatalf("%q, %v", line, err)
	}
	if h.viewers.Held(limit.Operator) != 1 {
		t.Errorf("%d viewers, want one", h.viewers.Held(limit.Operator))
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	deadline := time.After(30 * time.Second)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for h.viewers.Held(limit.Operator) > 0 {
		s.change(func(*Snapshot) {})
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatal("slot was not released after disconnect")
		}
	}
}

// nameGate admits each token as a viewer of that name, and requests without one as bob.
type nameGate struct{ tokenGate }

func (nameGate) Admit(_ *http.Request, token string) (api.Reader, error) {
	return api.Reader{Principal: cmp.Or(token, "bob"), Credential: "token", Role: model.RoleViewer}, nil
}

func TestEvents_OneUserCannotTakeAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := handlerOf(newFake(), func(c *Config) { c.Gate = nameGate{} })
		for range maxViewers {
			viewer(t.Context(), t, h)
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w := request(h, http.MethodGet, "/events", header("Authorization", "Bearer ann"), func(r *http.Request) { *r = *r.WithContext(ctx) })
		if w.Code != http.StatusOK {
			t.Errorf("another user got %d %q", w.Code, w.Body)
		}
	})
}
