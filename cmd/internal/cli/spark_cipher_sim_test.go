//go:build linux

package cli

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimSettings_NewClusterStartsWithGCM(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.InitialGCM = true }
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		s.match("settings get", 0, `authEngineVersion\s+2`, `cipher\s+AES/GCM/NoPadding`)
	})
}
