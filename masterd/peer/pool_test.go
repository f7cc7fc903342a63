package peer

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestPool_ForgetsPeersThatHaveGone(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		p := NewPool(rpc.DialConfig{}, hclog.NewNullLogger())
		defer p.Close()
		get := func(addr string) {
			if _, err := p.Get(addr); err != nil {
				t.Fatal(err)
			}
		}
		get("gone:1")
		get("leader:1")
		time.Sleep(forgetAfter)
		get("leader:1")
		time.Sleep(time.Minute)
		get("new:1")
		if diff := cmp.Diff([]string{"leader:1", "new:1"}, slices.Sorted(maps.Keys(p.conns))); diff != "" {
			t.Errorf("connections (-want +got):\n%s", diff)
		}
	})
}
