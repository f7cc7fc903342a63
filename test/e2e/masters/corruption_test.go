//go:build e2e

package masters

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestMaster_CorruptLogIsRejectedAndRepaired(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	app := c.Run(t, "submit", "--detach", "--", "echo", "payload-A").WantCode(t, 0).App(t)
	c.AwaitEnded(t, app, e2e.SettleWithin)
	c.SameState(t)
	victim := c.Standbys(t)[0]
	victim.Proc.Kill9(t)
	e2e.NewReservation(t).Keep(t, victim)

	dir := c.DataDir(victim)
	database := filepath.Join(dir, "raft", "raft.db")
	data, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(database, bytes.ReplaceAll(data, []byte("payload-A"), []byte("payload-B")), 0o600); err != nil {
		t.Fatal(err)
	}
	e2e.Hearth(t, "master", "--data-dir", dir, "--grpc-port", "0", "--raft-port", "0", "--serf-port", "0", "--http-port", "0").
		WantCode(t, 1).WantStderr(t, database, "checksum mismatch", "move the whole data directory aside")

	if err := os.Rename(dir, dir+".corrupt"); err != nil {
		t.Fatal(err)
	}
	repaired := rejoinEmpty(t, c, victim)
	c.SameState(t)
	c.Via(t, repaired, "job", "show", string(app)).WantCode(t, 0)
}
