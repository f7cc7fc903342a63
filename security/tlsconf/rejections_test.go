package tlsconf

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestRejectionLog_LimitsWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := NewRejectionLog(hclog.New(&hclog.LoggerOptions{Output: &out}))
		peer := func(host byte, port int) net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, host), Port: port} }
		wantWarnings := func(after string, want int) {
			t.Helper()
			if got := strings.Count(out.String(), "[WARN]"); got != want {
				t.Errorf("%s: got %d warnings, want %d:\n%s", after, got, want, &out)
			}
			out.Reset()
		}

		l.Add(peer(1, 1), io.EOF)
		l.Add(peer(1, 2), &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded})
		wantWarnings("port probes", 0)

		l.Add(peer(1, 3), ErrExpired)
		l.Add(peer(1, 4), ErrExpired)
		l.Add(peer(1, 5), ErrRevoked)
		wantWarnings("two reasons", 2)

		for host := range byte(200) {
			l.Add(peer(host, 1), ErrUnknownAuthority)
		}
		wantWarnings("a flood", maxRejectionWarnings-2)

		time.Sleep(rejectionInterval)
		l.Add(peer(1, 6), ErrExpired)
		wantWarnings("the next interval", 1)
	})
}
