//go:build e2e

package masters

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestRestart_RewritesCorruptAddressFiles(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	restart := func(n *e2e.Node, files ...string) *e2e.Node {
		n.Proc.Kill9(t)
		for _, name := range files {
			path := filepath.Join(c.DataDir(n), name)
			b := []byte(e2e.ReadText(t, path))
			b[0] ^= 1
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return c.Restart(t, n) // waits for a valid ready.json
	}
	restart(c.Workers[0], endpointfile.Ready)
	m := restart(c.Masters[0], endpointfile.Ready, endpointfile.Listening)
	if _, err := endpointfile.Read(c.DataDir(m), endpointfile.Listening, m.Proc.PID); err != nil {
		t.Error(err)
	}
}
