package job

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
)

// dirIsOptional reports whether work may run on workers that lack the current directory. It may if no
// worker is expected to have it, as when the user submits from a laptop. If some worker should have it,
// the others must be skipped instead: one missing mount would otherwise lose a part of the results.
func dirIsOptional(ctx context.Context, c *cmdutil.Session) bool {
	if c.Config.Cluster == "" || onSharedStorage() {
		return false
	}
	if user := loginfile.ReadProfile(c.Config.LoginDir()).User; user != "" && user != client.UserName() {
		return true // even on this machine, the work runs under another account
	}
	ctx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
	defer cancel()
	host, _ := os.Hostname()
	list, err := c.Workers(ctx) // the submission reports an error
	onThisHost := func(w api.WorkerView) bool { return w.Hostname == host && !w.State.Gone() }
	return err == nil && !slices.ContainsFunc(list.Workers, onThisHost)
}

// Types of statfs(2) that package unix lacks.
const (
	lustreMagic = 0x0bd00bd0
	gpfsMagic   = 0x47504653
	beegfsMagic = 0x19830326
	panfsMagic  = 0xaad7aaea
	wekaMagic   = 0x18031977
	gfs2Magic   = 0x01161970
)

// onSharedStorage reports whether the current directory is on a network file system, or exported as one.
func onSharedStorage() bool {
	var volume unix.Statfs_t
	dir, err := unix.Getwd() // without symlinks
	if err != nil || unix.Statfs(dir, &volume) != nil {
		return true
	}
	switch uint32(volume.Type) {
	case unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC,
		unix.FUSE_SUPER_MAGIC, unix.AFS_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC,
		lustreMagic, gpfsMagic, beegfsMagic, panfsMagic, wekaMagic, gfs2Magic:
		return true
	}
	exports, _ := os.ReadFile("/var/lib/nfs/etab")
	return isExported(dir, string(exports))
}

// isExported looks for dir or a parent in the NFS server's export table.
func isExported(dir, table string) bool {
	for line := range strings.Lines(table) {
		export, _, _ := strings.Cut(line, "\t")
		if rel, err := filepath.Rel(strings.ReplaceAll(export, `\040`, " "), dir); err == nil && filepath.IsLocal(rel) {
			return true
		}
	}
	return false
}
