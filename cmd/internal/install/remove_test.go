package install

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/security/ca"
)

func TestRemove_LeavesNoTraceInBundles(t *testing.T) {
	const second, third = "127.77.0.3", "127.77.0.4"
	h := newHost(t)
	must(h.cluster.Add([]string{second, third}, true))
	check(h.cluster.Renew()) // the host now has several certificates for each role
	authority := must(ca.Open(filepath.Join(h.cluster.Dir(), bundle.CADir)))
	issued := append(must(authority.Find("master/"+third)), must(authority.Find("worker/"+third))...)
	for range 2 {
		check(must(bundle.Open(h.cluster.Dir())).Remove(third))
	}
	h.cluster = must(bundle.Open(h.cluster.Dir()))
	h.renew()
	h.run(t, succeeds)

	if diff := cmp.Diff([]string{masterHost, second, workerHost}, h.cluster.Hosts()); diff != "" {
		t.Errorf("hosts (-want +got):\n%s", diff)
	}
	if _, err := os.Stat(h.cluster.BundlePath(third)); err == nil {
		t.Error("the removed host has a bundle")
	}
	if text := read(h.Layout.path("master.hcl")); !strings.Contains(text, "bootstrap_expect = 2") || strings.Contains(text, third) {
		t.Errorf("got the settings\n%s", text)
	}
	login := must(h.cluster.Login())
	if len(login.Masters) != 2 {
		t.Errorf("the login has the masters %v", login.Masters)
	}
	trusted := parsePEM(login.CA, x509.ParseCertificate)
	for where, list := range map[string]string{"login": login.Revoked, "host": read(h.Layout.path("worker-tls/revoked.pem"))} {
		revoked := revokedSerials(list, trusted)
		for _, cert := range issued {
			if !revoked[cert.Serial] || len(revoked) != len(issued) {
				t.Errorf("the %s has the revocations %v, want %+v", where, revoked, issued)
			}
		}
	}
}
