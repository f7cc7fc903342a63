//go:build e2e

package e2e

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/powercut"
)

// host is the simulated machine of one daemon.
type host struct {
	disk       *powercut.Disk // holds the data directory
	bootIDFile string         // empty before the first reboot
}

// wrapper returns the prefix of a command line that runs on h, which may be nil. It replaces the
// kernel's boot ID, from which the leader learns that a worker may have lost the end of its journal.
func (h *host) wrapper() []string {
	if h == nil || h.bootIDFile == "" {
		return nil
	}
	const script = `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`
	return []string{"unshare", "--mount", "--propagation", "slave", "sh", "-c", script, h.bootIDFile}
}

// NewClusterOnDisks is NewCluster with each data directory on its own disk, for PowerOff. The cluster
// is bootstrapped on those disks, so only the daemons have synced their files. It skips the test as
// powercut.New does.
func NewClusterOnDisks(t *testing.T, s Size) *Cluster {
	t.Helper()
	s = s.withDefaults()
	// The disks come first, so that test cleanup stops the cluster before it unmounts them.
	var disks []*powercut.Disk
	for range s.Masters + s.Workers {
		disks = append(disks, powercut.New(t))
	}
	// hearth demo refuses a directory with mount points. Keep only its ports and credentials.
	c := NewCluster(t, s)
	c.hosts = map[string]*host{}
	ports := NewReservation(t)
	for i, n := range c.Nodes() {
		n.killWithChildren(t)
		ports.Keep(t, n)
		disks[i].MoveTo(t, c.DataDir(n))
		c.hosts[n.Name] = &host{disk: disks[i]}
	}
	c.WorkerArgs = []string{Key("worker.shared_secrets", "true")}
	for _, m := range c.Masters {
		m.Flags = []string{Key("secrets.key_file", filepath.Join(c.Dir, "secrets.key"))}
		c.LaunchOnSamePorts(t, m)
	}
	for _, m := range c.Masters {
		c.awaitNew(t, m)
	}
	c.RefreshClient(t)
	c.TakeToken(t)
	for _, old := range c.Workers {
		w := c.LaunchOnSamePorts(t, old)
		c.awaitNew(t, w)
		c.Markers["HEARTH_WORKER_ID="+w.ID] = true
		c.AwaitWorker(t, w, model.WorkerAlive)
	}
	return c
}

// PowerOff cuts the power of nodes together. They lose all writes that they have not synced. The
// cluster must be from NewClusterOnDisks.
func (c *Cluster) PowerOff(t testing.TB, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		n.Stop(t)
	}
	for _, n := range nodes { // a running daemon would react to the I/O errors
		n.awaitStopped(t)
	}
	for _, n := range nodes {
		c.hosts[n.Name].disk.Cut(t)
	}
	ports := NewReservation(t)
	for _, n := range nodes {
		n.killWithChildren(t)
		ports.Keep(t, n)
	}
}

// awaitStopped waits until SIGSTOP has taken effect.
func (n *Node) awaitStopped(t testing.TB) {
	t.Helper()
	Eventually(t, SettleWithin, n.Name+" is stopped", func() string {
		if state, _ := ProcStat(n.Proc.PID); state != "T" {
			return "its state is " + state
		}
		return ""
	})
}

// Boot starts a node on its old ports after PowerOff. It does not wait for the daemon.
func (c *Cluster) Boot(t testing.TB, old *Node) *Node {
	t.Helper()
	h := c.hosts[old.Name]
	h.disk.Restore(t)
	if slices.Contains(c.Workers, old) {
		h.bootIDFile = filepath.Join(t.TempDir(), "boot_id")
		if err := os.WriteFile(h.bootIDFile, []byte(rand.Text()+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c.LaunchOnSamePorts(t, old)
}

// PowerOn boots nodes and waits until they are ready. It fails the test if one has lost its ID.
func (c *Cluster) PowerOn(t testing.TB, nodes ...*Node) {
	t.Helper()
	var booted []*Node
	for _, n := range nodes {
		booted = append(booted, c.Boot(t, n))
	}
	for _, n := range booted {
		c.AwaitReady(t, n)
	}
}
