package masterd

import (
	"testing"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
)

func TestPublicAddr_UsesOnlyNamesInTheCertificate(t *testing.T) {
	const own, public = "10.0.0.1:15002", "https://hearth.example.org:8080"
	server := testca.New(t).Source(t, tlsconf.RoleMaster, "m1", "hearth.example.org").Server()
	for _, c := range []struct{ name, got, want string }{
		{"name of the masters", publicAddr(own, public, server), "hearth.example.org:15002"},
		{"name of a proxy", publicAddr(own, "https://proxy.example.org", server), own},
		{"no public URL", publicAddr(own, "", server), own},
		{"no TLS", publicAddr(own, public, nil), own},
		{"closed port", publicAddr("", public, server), ""},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, c.got, c.want)
		}
	}
}
