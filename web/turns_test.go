package web

import (
	"cmp"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
)

func TestTurns_CostlyPagesAreRefusedOnlyForTheirUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := rateLimitedHandlerOf(newFake(), func(c *Config) { c.Gate = nameGate{} })
		costly := h.admit(h.bounded(func(http.ResponseWriter, *http.Request) error {
			time.Sleep(900 * time.Millisecond)
			return nil
		}))
		w := request(costly, http.MethodGet, "/")
		for i := 0; i < 10 && w.Code == http.StatusOK; i++ {
			w = request(costly, http.MethodGet, "/")
		}
		after, err := strconv.Atoi(w.Header().Get("Retry-After"))
		if w.Code != http.StatusTooManyRequests || err != nil {
			t.Fatalf("got status %d with headers %v, want 429 with Retry-After", w.Code, w.Header())
		}
		began := time.Now()
		w = request(h, http.MethodGet, "/", func(r *http.Request) { r.Header.Set("Authorization", "Bearer ann") })
		if w.Code != http.StatusOK || time.Since(began) > 0 {
			t.Errorf("another user got status %d after %s, want 200 immediately", w.Code, time.Since(began))
		}
		time.Sleep(time.Duration(after) * time.Second)
		if w = request(h, http.MethodGet, "/"); w.Code != http.StatusOK {
			t.Errorf("after Retry-After: got status %d, want 200", w.Code)
		}
	})
}

func TestTurns_FailedAuthenticationIsPaced(t *testing.T) {
	for method, path := range map[string]string{http.MethodGet: "/", http.MethodPost: "/login"} {
		synctest.Test(t, func(t *testing.T) {
			h := rateLimitedHandlerOf(newFake(), func(c *Config) { c.Gate = tokenGate{} })
			_ = h.turns.Pace(t.Context(), limit.Stranger("192.0.2.1"), time.Minute) // the host of httptest
			began := time.Now()
			request(h, method, path)
			if took := time.Since(began); took != limit.MaxWait {
				t.Errorf("%s %s was denied after %s, want %s", method, path, took, limit.MaxWait)
			}
		})
	}
}

// nameGate admits each token as a viewer of that name, and requests without one as bob.
type nameGate struct{ tokenGate }

func (nameGate) Admit(_ *http.Request, token string) (api.Reader, error) {
	return api.Reader{Principal: cmp.Or(token, "bob"), Credential: "token", Role: model.RoleViewer}, nil
}
