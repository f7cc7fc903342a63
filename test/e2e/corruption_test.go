//go:build e2e

package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestMaster_CorruptLogIsRejectedAndRepaired(t *testing.T) {
	c := newCluster(t, size{workers: 1})
	app := c.run(t, "submit", "--detach", "--", "echo", "payload-A").wantCode(t, 0).app(t)
	c.awaitEnded(t, app, settleWithin)
	c.sameState(t)
	victim := c.standbys(t)[0]
	victim.proc.kill9(t)
	newReservation(t).keep(t, victim)

	dir := c.dataDir(victim)
	database := filepath.Join(dir, "raft", "raft.db")
	data, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(database, bytes.ReplaceAll(data, []byte("payload-A"), []byte("payload-B")), 0o600); err != nil {
		t.Fatal(err)
	}
	hearth(t, "master", "--data-dir", dir, "--grpc-port", "0", "--raft-port", "0", "--serf-port", "0", "--http-port", "0").
		wantCode(t, 1).wantStderr(t, database, "checksum mismatch", "move the whole data directory aside")

	if err := os.Rename(dir, dir+".corrupt"); err != nil {
		t.Fatal(err)
	}
	repaired := c.rejoinEmpty(t, victim)
	c.sameState(t)
	c.via(t, repaired, "app", string(app)).wantCode(t, 0)
}
