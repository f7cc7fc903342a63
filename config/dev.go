package config

import (
	"crypto/sha256"
	"encoding/hex"
	"os"

	"github.com/gofrs/flock"
)

// DevCluster is the name of the login that `hearth dev` stores.
const DevCluster = "dev"

// DevLockFile returns the file that `hearth dev` locks while it runs, or "" for the zero value.
func (l Logins) DevLockFile() string { return l.path("dev-" + machineTag() + ".lock") }

// machineTag identifies this machine. Unlike the host name, it does not change when a laptop joins another network.
// It is a hash, because machine-id(5) asks programs not to reveal the ID.
func machineTag() string {
	id, _ := os.ReadFile("/etc/machine-id")
	if len(id) == 0 { // as in most containers
		id, _ = os.ReadFile("/proc/sys/kernel/random/boot_id") // macOS has neither, but also no `hearth dev`
		host, _ := os.Hostname()                               // the containers of one host share its boot ID
		id = append(id, host...)
	}
	sum := sha256.Sum256(append(id, "hearth dev"...))
	return hex.EncodeToString(sum[:4])
}

// DevRunning reports whether `hearth dev` holds its lock. It holds a shared lock for a moment itself. The result is
// for messages, and must never choose a cluster.
func (l Logins) DevRunning() bool {
	lock := flock.New(l.DevLockFile(), flock.SetFlag(os.O_RDONLY))
	defer func() { _ = lock.Close() }()
	free, err := lock.TryRLock()
	return err == nil && !free
}
