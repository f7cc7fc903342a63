package masterd_test

import (
	"crypto/rand"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
)

// The web UI of this master needs a client certificate.
func TestThrift_OnlyATokenAdmits(t *testing.T) {
	testtier.Real(t)
	ca := testca.New(t)
	master, alice := ca.Source(t, tlsconf.RoleMaster, "m1"), ca.Source(t, tlsconf.RoleClient, "alice").Client()
	cfg := masterd.Config{BootstrapExpect: 1, ThriftCertOptional: true}
	cfg.Spark.RPC.Open, cfg.Spark.Connect.Port.Open = true, true
	m := startMaster(t, cfg, func(d *masterd.Deps) { d.ServerTLS, d.ClientTLS = master.Server(), master.Client() })
	operator, err := client.New(client.Config{Masters: []string{m.GRPCAddr()}, TLS: alice})
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Close()
	token := func(name string, role model.Role) string {
		secret, err := model.NewBearer(rand.Reader)
		if err == nil {
			err = operator.CreateToken(t.Context(), api.CreateTokenRequest{Name: name, Role: role, Hash: model.HashBearer(secret)})
		}
		if err != nil {
			t.Fatal(err)
		}
		return secret.Reveal()
	}
	submitter, anonymous := token("bob", model.RoleSubmitter), &tls.Config{InsecureSkipVerify: true}
	for _, tc := range []struct {
		name           string
		tls            *tls.Config
		path, password string
		want           string
	}{
		{"a token without a certificate", anonymous, "/cliservice", submitter, "open a new connection"},
		{"a viewer's token", anonymous, "/cliservice", token("vic", model.RoleViewer), "submitter"},
		{"no credential", anonymous, "/cliservice/", "anonymous", "must be a Hearth token"},
		{"an operator's certificate", alice, "/cliservice", "", "must be a Hearth token"},
		{"another path", anonymous, "/cliservice/../v1/jobs", submitter, "client certificate required"},
	} {
		const getInfo = "\x80\x01\x00\x01\x00\x00\x00\x07GetInfo\x00\x00\x00\x01\x00"
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+m.HTTPAddr()+tc.path, strings.NewReader(getInfo))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/x-thrift")
		req.SetBasicAuth("alice", tc.password)
		resp, err := (&http.Transport{TLSClientConfig: tlsconf.ForHost(tc.tls, "127.0.0.1"), DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if !strings.Contains(string(body), tc.want) {
			t.Errorf("%s: got %s %q, want %q", tc.name, resp.Status, body, tc.want)
		}
	}
}
