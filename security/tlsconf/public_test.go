package tlsconf_test

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
)

func TestHTTPS_SelectsAndReloadsPublicCertificate(t *testing.T) {
	issue := func(name string) tlsconf.Files {
		return testca.Files(testca.Of(t, "public").Issue(t, tlsconf.RoleMaster, name, time.Hour, "ui.example.org"))
	}
	files := issue("first")
	public, err := tlsconf.LoadPublic(files.CertFile, files.KeyFile, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	server := testca.New(t).Source(t, tlsconf.RoleMaster, "m1").HTTPS(public)
	wantCert := func(host, want string) {
		t.Helper()
		cfg, err := server.GetConfigForClient(&tls.ClientHelloInfo{ServerName: host})
		if err != nil || cfg.ClientCAs == nil {
			t.Fatalf("got %+v, %v; want a config that names the cluster's CA", cfg, err)
		}
		leaf := tlsconf.LocalCert(cfg)
		if leaf == nil {
			leaf = cfg.Certificates[0].Leaf
		}
		if got, _ := tlsconf.IdentityOf(leaf); got.Name != want {
			t.Errorf("%s: got certificate %q, want %q", host, got.Name, want)
		}
	}
	replace := func(from, to string) {
		t.Helper()
		modified := time.Now().Add(time.Hour)
		if err := errors.Join(os.Rename(from, to), os.Chtimes(to, modified, modified)); err != nil {
			t.Fatal(err)
		}
	}
	wantCert("ui.example.org", "first")
	wantCert("m1.internal", "m1")
	renewed := issue("second")
	replace(renewed.CertFile, files.CertFile)
	wantCert("ui.example.org", "first") // the key does not match yet
	replace(renewed.KeyFile, files.KeyFile)
	wantCert("ui.example.org", "second")

	if err := os.Chmod(files.KeyFile, 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err = tlsconf.LoadPublic(files.CertFile, files.KeyFile, nil); err == nil || !strings.Contains(err.Error(), "chmod 600") {
		t.Errorf("key with mode 0640: got %v, want a rejection", err)
	}
	_, err = tlsconf.LoadPublic(files.CertFile, filepath.Join(t.TempDir(), "none"), nil)
	if err == nil || !strings.Contains(err.Error(), "http.key_file") {
		t.Errorf("missing key: got %v, want an error that names the setting", err)
	}
}
