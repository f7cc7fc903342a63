package simtest

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimLogOut_EndsACopiedCookieOnEveryMaster(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, standbys := startWithTokens(c)
		var token model.Secret
		c.Until("initial operator token", 5*time.Second, func() (err error) { token, err = secretIn(leader.DataDir()); return err })
		transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.Net.Host("client").Dial(ctx, addr)
		}}
		send := func(m *testcluster.Master, method, path, cookie string) (status int, setCookie, body string) {
			t.Helper()
			form := strings.NewReader(url.Values{"token": {token.Reveal()}}.Encode())
			req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+m.HTTPAddr()+path, form)
			req.Header = http.Header{"Cookie": {cookie}, "Content-Type": {"application/x-www-form-urlencoded"}}
			resp, err := transport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			setCookie, _, _ = strings.Cut(resp.Header.Get("Set-Cookie"), ";")
			return resp.StatusCode, setCookie, string(text)
		}
		wantStatus := func(cookie string, want int) {
			t.Helper()
			time.Sleep(time.Second)
			for _, m := range c.Masters() {
				if got, _, body := send(m, http.MethodGet, "/jobs", cookie); got != want {
					t.Fatalf("%s: status %d, want %d: %.200s", m.HTTPAddr(), got, want, body)
				}
			}
		}
		_, first, _ := send(leader, http.MethodPost, "/login", "")
		wantStatus(first, http.StatusOK)
		send(standbys[0], http.MethodPost, "/logout", first)
		_, second, _ := send(standbys[0], http.MethodPost, "/login", "")
		wantStatus(first, http.StatusUnauthorized)
		wantStatus(second, http.StatusOK)

		c.KillMaster(leader)
		c.KillMaster(standbys[1])
		began := time.Now()
		_, cleared, page := send(standbys[0], http.MethodPost, "/logout", second)
		if cleared != "hearth_session=" || !strings.Contains(page, "has not confirmed") || time.Since(began) > 6*time.Second {
			t.Errorf("without a quorum: got the cookie %q after %s, and the page %s", cleared, time.Since(began), page)
		}
		c.RestartMaster(leader)
		c.RestartMaster(standbys[1])
	})
}
