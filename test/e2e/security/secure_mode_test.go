//go:build e2e

package security

import (
	"net/http"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/e2e"
)

// The secure suite is only meaningful if SecureVariable really enables every protection.
func TestHarness_SecureMode(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 1})
	c.Run(t, "run", "true", ":::", "1").WantCode(t, 0)
	var keys api.GossipKeysView
	c.Run(t, "operator", "gossip", "keys", "list", "-o", "json").WantCode(t, 0).Decode(t, &keys)
	if len(keys.Keys) == 0 {
		t.Errorf("gossip has no key: %+v", keys)
	}
	for _, tc := range []struct {
		who  string
		with e2e.Access
		want int
	}{
		{"without TLS", e2e.Access{}, http.StatusBadRequest},
		{"without a token", e2e.Access{TLS: c.Access.TLS}, http.StatusUnauthorized},
		{"with both", c.Access, http.StatusOK},
	} {
		resp, err := tc.with.Get(t.Context(), c.Masters[0].HTTP, "/json")
		if err != nil {
			t.Fatalf("%s: %v", tc.who, err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != tc.want {
			t.Errorf("%s: status %d, want %d", tc.who, resp.StatusCode, tc.want)
		}
	}
}
