//go:build linux

package workerd

import (
	"os"
	"testing"

	"github.com/hearthd/hearth/config"
)

func TestFromConfig_OwnerAccountsRequireRootAndTLS(t *testing.T) {
	for _, tc := range []struct {
		tlsDir       string
		shared, want bool
	}{{"", false, false}, {"/tls", true, false}, {"/tls", false, os.Geteuid() == 0}} {
		c := config.DefaultWorker()
		c.Worker.RunAs, c.Worker.SharedAccount, c.TLS.Dir = "hearth-jobs", tc.shared, tc.tlsDir
		if got := FromConfig(c, "").OwnerAccounts; got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
