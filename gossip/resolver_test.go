package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/memberlist"

	"github.com/hearthd/hearth/test/support/testtier"
)

// knows returns a LookupFunc backed by a map.
func knows(names map[string]string) LookupFunc {
	return func(_ context.Context, host string) ([]netip.Addr, error) {
		if ip, ok := names[host]; ok {
			return []netip.Addr{netip.MustParseAddr(ip)}, nil
		}
		return nil, fmt.Errorf("lookup %s: no such host", host)
	}
}

// A member behind NAT advertises a name that resolves only outside. A peer that cannot resolve it
// must report that within 5 s.
func TestNames_ResolvedByPeers(t *testing.T) {
	testtier.Real(t)
	inside := worker("inside", clusterA)
	inside.AdvertiseHost, inside.Tags.GRPCAddr = "inside.example", "inside.example:7073"
	inside.Lookup = knows(nil)
	b := start(t, inside)

	able := worker("able", clusterA, b.LocalAddr())
	able.Lookup = knows(map[string]string{"inside.example": "127.0.0.7"})
	unable := worker("unable", clusterA, b.LocalAddr())
	unable.Lookup = knows(nil)
	a, c := start(t, able), start(t, unable)

	promptly := func(what string, holds func() bool, state func() any) {
		t.Helper()
		began := time.Now()
		eventually(t, realLimit, what, holds, state)
		if took := time.Since(began); took > 5*time.Second {
			testtier.Timed(t).Errorf("%s: took %s, want at most 5s", what, took)
		}
	}
	want := []Unresolved{{ID: "inside", Role: RoleWorker, Host: "inside.example", Err: "lookup inside.example: no such host"}}
	promptly("the peer that cannot resolve the name reports it",
		func() bool { return cmp.Equal(c.Unresolved(), want) }, func() any { return c.Unresolved() })
	gossiped := memberlist.Address{Name: "inside", Addr: "172.31.0.2:7074"}
	promptly("the peer that can resolve the name sends there",
		func() bool { return a.names.find(gossiped) == "127.0.0.7:7074" }, func() any { return a.names.find(gossiped) })
	if got := a.Unresolved(); len(got) > 0 {
		t.Errorf("the peer that can resolve it reports %v", got)
	}
	if got := c.names.find(gossiped); got != gossiped.Addr {
		t.Errorf("unresolved name: got address %s, want the gossiped %s", got, gossiped.Addr)
	}
	_, port, err := net.SplitHostPort(b.LocalAddr())
	if err != nil {
		t.Fatal(err)
	}
	if want := "inside.example:" + port; b.AdvertiseAddr() != want {
		t.Errorf("it advertises %s, want %s", b.AdvertiseAddr(), want)
	}
	for _, m := range a.Members() {
		if want := "inside.example:" + port; m.ID == "inside" && m.SerfAddr != want {
			t.Errorf("its peers know it at %s, want %s", m.SerfAddr, want)
		}
	}
}

func TestNames_KeepAddressOnLookupFailure(t *testing.T) {
	known := map[string]string{"b.example": "10.9.0.2"}
	n := newResolver(worker("a", clusterA).Logger, knows(known))
	b := located{gossiped: netip.MustParseAddr("10.9.0.2"), Member: Member{ID: "b", Status: StatusAlive, Tags: Tags{GRPCAddr: "b.example:7073"}}}
	gossiped := memberlist.Address{Name: "b", Addr: "10.9.0.2:7074"}
	step := func(what, want string, failing int) {
		t.Helper()
		b.Tags.Incarnation++ // due again
		n.refresh(t.Context(), []located{b})
		if got := n.find(gossiped); got != want || len(n.unresolved()) != failing {
			t.Errorf("%s: it is at %s, want %s; unresolved %v, want %d", what, got, want, n.unresolved(), failing)
		}
	}
	step("the same address", "10.9.0.2:7074", 0)
	known["b.example"] = "10.78.0.2"
	step("another address", "10.78.0.2:7074", 0)
	delete(known, "b.example")
	step("a look-up that fails", "10.78.0.2:7074", 1)
	b.Status = StatusFailed
	step("failed member without a DNS record", "10.78.0.2:7074", 0)
}
