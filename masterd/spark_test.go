package masterd_test

import (
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/support/testtier"
)

func startWithSpark(t *testing.T, secret model.Secret) *masterd.Master {
	t.Helper()
	open := masterd.SparkPort{Open: true}
	return startMaster(t, masterd.Config{Spark: masterd.SparkConfig{RPC: open, REST: open, Secret: secret}})
}

// restStatus returns the status of a request that needs no leader, or 0 without a response.
func restStatus(t *testing.T, addr, host string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addr+"/v1/submissions/clear", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host, req.Close = host, true
	resp, err := (&http.Client{Timeout: testTimeout}).Do(req)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestSparkPort_RequiresSecret(t *testing.T) {
	testtier.Real(t)
	m := startWithSpark(t, "correct-horse-battery-staple")
	conn, err := net.Dial("tcp", m.SparkAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	ask := message.Envelope{Endpoint: message.EndpointVerifier, Content: sparktest.CheckExistence(message.EndpointMaster)}
	_ = frame.Write(conn, frame.Frame{Type: frame.Request, Body: ask.Marshal()}) // Read fails too
	if f, err := frame.Read(conn, 1<<20); err != nil || !strings.Contains(string(f.Body), "requires authentication") {
		t.Errorf("RPC without the secret: got %q, %v; want a refusal", f.Body, err)
	}
	// REST cannot carry the secret, and this cluster requires no token.
	if got := restStatus(t, m.SparkAddr(), "localhost"); got == http.StatusOK {
		t.Error("the RPC port served a REST request without any credential")
	}
}

func TestSparkAddr_HasHostThatSparkAccepts(t *testing.T) {
	testtier.Real(t)
	m := startMaster(t, masterd.Config{Advertise: "spark_master-", Spark: masterd.SparkConfig{RPC: masterd.SparkPort{Open: true}}})
	if got := m.SparkAddr(); !strings.HasPrefix(got, "127.0.0.1:") {
		t.Errorf("got %s, want the bind address", got)
	}
}

func TestSparkREST_RejectsDNSRebinding(t *testing.T) {
	testtier.Real(t)
	m := startWithSpark(t, "")
	for _, addr := range []string{m.SparkRESTAddr(), m.SparkAddr()} {
		for host, want := range map[string]int{"localhost": http.StatusOK, "evil.example": http.StatusMisdirectedRequest} {
			if got := restStatus(t, addr, host); got != want {
				t.Errorf("host %s at %s: got status %d, want %d", host, addr, got, want)
			}
		}
	}
}
