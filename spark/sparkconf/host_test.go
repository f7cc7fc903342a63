package sparkconf

import (
	"context"
	"net/netip"
	"strings"
	"testing"
)

func TestURLHost_ReplacesWhatJavaRejects(t *testing.T) {
	check := func(advertise, bind, resolved, want string) {
		t.Helper()
		lookup := func(context.Context, string, string) (ips []netip.Addr, _ error) {
			for ip := range strings.FieldsSeq(resolved) {
				ips = append(ips, netip.MustParseAddr(ip))
			}
			return ips, nil
		}
		if got := URLHost(t.Context(), lookup, advertise, bind); got != want {
			t.Errorf("%s (%s) on %s: got %s, want %s", advertise, resolved, bind, got, want)
		}
	}
	for _, host := range []string{"w", "Node-1.example.com.", "3f2a9c", "1.a--b", "10.0.0.1", "::1"} {
		check(host, "0.0.0.0", "10.0.0.7", host)
	}
	for _, host := range []string{"spark_worker_1", "w.my_net", "w-", "-w", "w-.a", "worker.1", "w.1.3f2a"} {
		check(host, "0.0.0.0", "127.0.1.1 fd00::7 ::ffff:10.0.0.7", "10.0.0.7")
	}
	check("w_1", "10.0.0.8", "10.0.0.7 10.0.0.8", "10.0.0.8")
	check("w_1", "10.0.0.8", "127.0.1.1", "10.0.0.8")
	check("w_1", "10.0.0.8", "192.0.2.1", "192.0.2.1") // NAT
	check("w_1", "0.0.0.0", "", "w_1")
}
