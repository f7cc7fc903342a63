package loopback

import (
	"net"
	"net/netip"
	"os"
	"testing"
)

func TestSocketOwner_KnowsOnlyOpenConnections(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	client, server := netip.MustParseAddrPort(conn.LocalAddr().String()), netip.MustParseAddrPort(lis.Addr().String())
	if uid, known := socketOwner(client, server); !known || uid != os.Geteuid() {
		t.Errorf("got %d, %t, want %d", uid, known, os.Geteuid())
	}
	_ = conn.Close()
	if uid, known := socketOwner(client, server); known {
		t.Errorf("a closed socket: got %d, want no owner", uid)
	}
	if uid, known := socketOwner(server, netip.MustParseAddrPort("127.0.0.1:1")); known {
		t.Errorf("a listener's port: got %d, want no owner", uid)
	}
}
