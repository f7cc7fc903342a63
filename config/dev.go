package config

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

// DevLogin locates the login to the cluster of `hearth dev`. That login lies beside the stored one, and commands
// prefer it only while a process holds the lock. So a crash of `hearth dev` leaves nothing to clean up.
type DevLogin struct {
	// Dir is like LoginDir. Both paths are empty if that is.
	Dir, LockFile string
}

// FindDevLogin returns the paths for a user's environment.
func FindDevLogin(env []string) DevLogin {
	stored := LoginDir(env)
	if stored == "" {
		return DevLogin{}
	}
	parent := filepath.Dir(stored)
	name := "dev-" + machineTag() // hosts may share a home directory, but not a loopback address
	return DevLogin{Dir: filepath.Join(parent, name), LockFile: filepath.Join(parent, name+".lock")}
}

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

// Running reports whether `hearth dev` holds the lock. It holds a shared lock for a moment itself.
func (d DevLogin) Running() bool {
	lock := flock.New(d.LockFile, flock.SetFlag(os.O_RDONLY))
	defer func() { _ = lock.Close() }()
	free, err := lock.TryRLock()
	return err == nil && !free
}
