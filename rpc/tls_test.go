package rpc

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
)

// The TLS alert has no details, so the client must add them.
func TestTLS_ErrorNamesRejectedCertificate(t *testing.T) {
	testtier.Real(t)
	ours := testca.New(t)
	s, _ := serve(t, ServerConfig{TLS: tlsconf.Only(ours.Source(t, tlsconf.RoleMaster, "m1").Server(), tlsconf.RoleMaster)}, allServices(&fakeServices{}))
	client := ours.Source(t, tlsconf.RoleClient, "ann").Client()
	_, err := ClusterClient(dial(t, s.Addr().String(), DialConfig{TLS: client})).Staleness(testContext(t))
	if err == nil || !strings.Contains(err.Error(), "rejected our certificate (hearth://prod/client/ann") {
		t.Errorf("got error %v, want one that names the certificate", err)
	}
	_, err = ClusterClient(dial(t, s.Addr().String(), DialConfig{TLS: testca.New(t).Source(t, tlsconf.RoleMaster, "m1").Client()})).Staleness(testContext(t))
	if err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("got error %v, want an unknown CA", err)
	}
}
