package connect

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
)

// thriftMessage returns a call with the sequence number 7.
func thriftMessage(method, arguments string) string {
	start := binary.BigEndian.AppendUint32([]byte{0x80, 1, 0, 1}, uint32(len(method)))
	return string(start) + method + "\x00\x00\x00\x07" + arguments
}

var testToken = func() string {
	token, _ := model.NewBearer(strings.NewReader(strings.Repeat("x", 32)))
	return token.Reveal()
}()

func thriftRequest(message string) *http.Request {
	req := httptest.NewRequest(http.MethodPost, "/cliservice/", strings.NewReader(message))
	req.Header.Set("Content-Type", thriftContentType)
	req.SetBasicAuth("bob", testToken)
	return req
}

func (r *rig) wantThrift(req *http.Request, code int, text string) {
	r.t.Helper()
	w := httptest.NewRecorder()
	r.proxy.WithThrift(http.NotFoundHandler()).ServeHTTP(w, req.WithContext(r.t.Context()))
	if got := w.Body.String(); w.Code != code || !strings.Contains(got, text) {
		r.t.Errorf("got %d %.200q, want %d with %.200q", w.Code, got, code, text)
	}
}

func echo(s grpc.ServerStream) error {
	var wrapped emptypb.Empty
	if err := s.RecvMsg(&wrapped); err != nil {
		return err
	}
	return s.SendMsg(&wrapped)
}

func TestThrift_OnlyANewSessionStartsAServer(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.serve(testSecret, func(s grpc.ServerStream) error {
			md, _ := metadata.FromIncomingContext(s.Context())
			got := strings.Join(md["authorization"], ",") + strings.Join(md["hearth-heartbeat"], ",")
			if want := "Bearer " + guard.ServerToken(testSecret); got != want {
				t.Errorf("the server got the headers %v, want only its own token", md)
			}
			return echo(s)
		})
		r.wantThrift(thriftRequest(thriftMessage("GetInfo", "")), http.StatusOK, "open a new connection")
		if r.cluster.started.Load() {
			t.Error("a pool's check has started a server")
		}
		message := thriftMessage(openSession, strings.Repeat("x", 3*copyBytes))
		req := thriftRequest(message)
		req.Header.Set("Hearth-Heartbeat", "true")
		r.wantThrift(req, http.StatusOK, message)
	})
}

func TestThrift_RepeatsNoStatement(t *testing.T) {
	for method, want := range map[string]string{openSession: "echoed", "ExecuteStatement": "stopping"} {
		withRig(t, func(_ *testing.T, r *rig) {
			var calls atomic.Int32
			r.cluster.started.Store(true)
			r.serve(testSecret, func(s grpc.ServerStream) error {
				if calls.Add(1) == 1 {
					return status.Error(codes.Unavailable, "stopping")
				}
				return echo(s)
			})
			r.wantThrift(thriftRequest(thriftMessage(method, "echoed")), http.StatusOK, want)
		})
	}
}

func TestThrift_RevocationEndsACall(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.serve(testSecret, func(s grpc.ServerStream) error {
			r.cluster.revoked.Store(true)
			<-s.Context().Done()
			return nil
		})
		began := time.Now()
		for range 2 { // the second is refused before it is sent
			r.wantThrift(thriftRequest(thriftMessage(openSession, "")), http.StatusUnauthorized, "must be a Hearth token")
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the token worked for %s", took)
		}
	})
}

func TestThrift_OutlastsTheConnectPort(t *testing.T) {
	withRig(t, func(_ *testing.T, r *rig) {
		r.serve(testSecret, echo)
		r.stop()
		synctest.Wait()
		r.wantThrift(thriftRequest(thriftMessage(openSession, "echoed")), http.StatusOK, "echoed")
	})
}

func TestThrift_RefusesOtherRequests(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		form := thriftRequest(thriftMessage(openSession, ""))
		form.Header.Set("Content-Type", "text/plain; application/x-thrift")
		r.wantThrift(form, http.StatusUnsupportedMediaType, "for BI tools")
		page := thriftRequest(thriftMessage(openSession, ""))
		page.Header.Set("Origin", "http://example.com")
		r.wantThrift(page, http.StatusUnsupportedMediaType, "for BI tools")
		for _, message := range []string{"", "SELECT 1 FROM t", thriftMessage("A\nB", ""), thriftMessage(strings.Repeat("A", 65), "")} {
			r.wantThrift(thriftRequest(message), http.StatusBadRequest, "binary protocol")
		}
		r.wantThrift(thriftRequest(thriftMessage(openSession, strings.Repeat("x", maxThriftBytes))), http.StatusOK, "at most 16 MiB")
		if r.cluster.started.Load() {
			t.Error("a server has started")
		}
	})
}

func TestOnlyToken_DropsOtherCredentials(t *testing.T) {
	for password, want := range map[string]string{testToken + "\n": "Bearer " + testToken, "anonymous": ""} {
		req := thriftRequest("")
		req.SetBasicAuth("bob", password)
		req.Header.Set("Cookie", "session=1")
		req.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
		got := onlyToken(req)
		if got.Header.Get("Authorization") != want || len(got.Cookies())+len(got.TLS.PeerCertificates) > 0 {
			t.Errorf("password %q: got %v and %d certificates, want only %q", password, got.Header, len(got.TLS.PeerCertificates), want)
		}
	}
}
