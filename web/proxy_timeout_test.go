package web

import (
	"context"
	"io"
	"math/rand"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
)

// slowUI is a Spark UI that responds after a delay.
type slowUI time.Duration

func (delay slowUI) RoundTrip(r *http.Request) (*http.Response, error) {
	if retry.Sleep(r.Context(), time.Duration(delay)) != nil {
		return nil, context.Cause(r.Context())
	}
	return noticeServer("").RoundTrip(r)
}

// This needs a real server, because a recorder has no write deadline.
func TestProxy_SlowUIGetsItsPageOrAnErrorPage(t *testing.T) {
	for delay, want := range map[time.Duration]string{time.Minute: "jobs", time.Hour: "has not responded within 2m0s"} {
		synctest.Test(t, func(t *testing.T) {
			h := handlerOf(newFake())
			h.cfg.History = func(context.Context, api.Reader, model.JobID) (http.RoundTripper, error) { return slowUI(delay), nil }
			host := simnet.New(rand.New(rand.NewSource(1))).Host("master")
			listener, err := host.Listen(":443")
			if err != nil {
				t.Fatal(err)
			}
			server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: h, ReadTimeout: time.Second}}
			server.StartTLS()
			defer server.Close()
			server.Client().Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
				return host.Dial(ctx, "master:443")
			}
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://127.0.0.1/proxy/x1/api/v1/version", nil)
			resp, err := server.Client().Do(req)
			if err != nil {
				t.Fatalf("with a delay of %s: %v", delay, err)
			}
			defer resp.Body.Close()
			if page, _ := io.ReadAll(resp.Body); !strings.Contains(string(page), want) {
				t.Errorf("with a delay of %s: got %q, want %q", delay, page, want)
			}
		})
	}
}
