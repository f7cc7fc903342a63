//go:build linux

package localoutput

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
	"github.com/hearthd/hearth/workerd/workdir"
)

// ShareDriversTemps gives a sandboxed Spark executor the /tmp and /var/tmp that its driver sees. The driver
// listens at addr, on this host. It commits the files that executors write, and finds none in another directory.
//
// This reveals nothing new: any job can see an entry of the host's /tmp by choosing it as its working directory.
// It changes nothing if it cannot tell what the driver sees.
func ShareDriversTemps(req *supervisor.StartRequest, addr netip.AddrPort) {
	if req.RunAs == nil || req.RunAs.Mounts.Tmp == "" {
		return
	}
	driverMounts := proc.ListenerMounts(addr)
	if driverMounts != nil {
		matchDriverMounts(&req.RunAs.Mounts, driverMounts)
	}
}

// matchDriverMounts makes m show the host's /tmp if the driver has no sandbox. Otherwise the owner's /tmp stays, with
// the host's entries that the driver has mounted in it. The same goes for /var/tmp.
func matchDriverMounts(m *shim.Mounts, driverMounts []*proc.Mount) {
	for path, source := range map[string]*string{"/tmp": &m.Tmp, "/var/tmp": &m.VarTmp} {
		hostDir, err := filepath.EvalSymlinks(path)
		if err != nil {
			continue // the shim skips it too
		}
		private := slices.IndexFunc(driverMounts, func(d *proc.Mount) bool {
			return d.MountPoint == hostDir && strings.Contains(d.Root, "/"+workdir.UserTempsDir+"/")
		})
		if private < 0 { // the driver has no sandbox, as in client mode
			*source = hostDir
			continue
		}
		for _, d := range driverMounts {
			if d.ParentID == driverMounts[private].MountID && filepath.Dir(d.MountPoint) == hostDir {
				m.Keep = append(m.Keep, unescapeMountPoint(d.MountPoint))
			}
		}
	}
}

// unescapeMountPoint undoes the escapes of /proc/PID/mountinfo.
func unescapeMountPoint(path string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(path)
}
