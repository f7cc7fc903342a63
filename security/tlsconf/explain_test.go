package tlsconf_test

import (
	"crypto/tls"
	"testing"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
)

func TestRejects_OnlyOnCertificateAlert(t *testing.T) {
	authority := testca.New(t)
	server := tlsconf.Only(authority.Source(t, tlsconf.RoleMaster, "m", "127.0.0.1").Server(), tlsconf.RoleWorker)
	for name, c := range map[string]struct {
		role     tlsconf.Role
		response string
		want     bool
	}{
		"accepted":                {tlsconf.RoleWorker, "settings", false},
		"closed without an alert": {tlsconf.RoleWorker, "", false},
		"rejected":                {tlsconf.RoleClient, "settings", true},
	} {
		t.Run(name, func(t *testing.T) {
			lis, err := tls.Listen("tcp", "127.0.0.1:0", server)
			if err != nil {
				t.Fatal(err)
			}
			defer lis.Close()
			go func() {
				if conn, err := lis.Accept(); err == nil {
					_, _ = conn.Write([]byte(c.response)) // this runs the handshake
					_ = conn.Close()
				}
			}()
			client := authority.Source(t, c.role, "w").Client()
			if got := tlsconf.Rejects(t.Context(), client, lis.Addr().String()); got != c.want {
				t.Errorf("got %t, want %t", got, c.want)
			}
		})
	}
}
