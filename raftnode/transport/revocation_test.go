package transport

import (
	"io"
	"math/rand"
	"net"
	"testing"
	"time"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testca"
)

// A compromised master does not close its own end, whichever end dialed.
func TestSimStream_ClosesConnectionsOfRevokedMaster(t *testing.T) {
	for _, revokedDials := range []bool{true, false} {
		leaktest.Bubble(t, func(t *testing.T) {
			ca, network := testca.New(t), simnet.New(rand.New(rand.NewSource(1)))
			open := func(name string) (s StreamLayer, dir string, source *tlsconf.Source) {
				host := network.Host(name)
				dir = ca.Issue(t, tlsconf.RoleMaster, name, time.Hour, host.IP().String())
				source = testca.Load(t, dir)
				l, err := host.Listen(net.JoinHostPort(host.IP().String(), "7071"))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = l.Close() })
				return NewStream(l, host.Dial, "", ends(source)), dir, source
			}
			dialer, dir, source := open("m1")
			listener, _, _ := open("m2")
			if revokedDials {
				dialer, listener = listener, dialer
			}
			go func() {
				if conn, err := listener.Accept(); err == nil {
					_, _ = io.Copy(io.Discard, conn)
					_ = conn.Close()
				}
			}()
			conn, err := dialer.Dial(t.Context(), listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			time.Sleep(time.Minute)
			ca.RevokeAt(t, "master/m2", dir, source)
			revoked := time.Now()
			_ = conn.SetReadDeadline(revoked.Add(time.Minute))
			_, err = conn.Read(make([]byte, 1))
			if after := time.Since(revoked); after == 0 || after > 10*time.Second {
				t.Errorf("revoked master dials: %t: the read ended %s after the revocation (%v), want within 10s", revokedDials, after, err)
			}
			time.Sleep(time.Second) // the listener's end closes
		})
	}
}
