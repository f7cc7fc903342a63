package devweb

import (
	"bufio"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

// The tests with a browser and a second account are in test/e2e/security.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// FuzzHTTP checks that nothing in a request replaces the owner's socket.
func FuzzHTTP(f *testing.F) {
	f.Add("GET / HTTP/1.1\r\nHost: name.localhost\r\nX-Forwarded-For: 127.0.0.1\r\n\r\n")
	f.Add("POST http://spark.name.localhost:1/proxy/a/ HTTP/1.0\r\nSec-Fetch-Site: same-origin\r\n\r\n")
	handler := (&Server{host: "name.localhost"}).handler(Cluster{Web: []string{"127.0.0.1:1"}}, nil)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(text)))
		if err != nil {
			return
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusForbidden || strings.Contains(w.Body.String(), "name.localhost") {
			t.Errorf("got %d %q, want a refusal without the link", w.Code, w.Body)
		}
	})
}
