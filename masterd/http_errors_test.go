package masterd

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/support/testtier"
)

func TestNoBareErrors_OnlyHandlersRespond(t *testing.T) {
	testtier.Real(t)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Listener, server.Config.MaxHeaderBytes = noBareErrors{server.Listener}, 1
	server.Start()
	defer server.Close()
	for path, want := range map[string]string{"/": "HTTP/1.1 404", "/%zz": "", "/" + strings.Repeat("a", 8<<10): ""} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", path)
		got, _ := io.ReadAll(io.LimitReader(conn, int64(len("HTTP/1.1 404")))) // the server may reset the connection
		_ = conn.Close()
		if string(got) != want {
			t.Errorf("%.16s: got %q, want %q", path, got, want)
		}
	}
}
