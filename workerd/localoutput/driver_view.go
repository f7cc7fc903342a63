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
// This reveals nothing new, because any job can ask for the host's entries with its working directory. It returns
// false if it cannot tell what the driver sees.
func ShareDriversTemps(req *supervisor.StartRequest, addr netip.AddrPort) bool {
	if req.RunAs == nil || req.RunAs.Mounts.Tmp == "" {
		return true
	}
	drivers := proc.ListenerMounts(addr)
	if drivers == nil {
		return false
	}
	copyTemps(&req.RunAs.Mounts, drivers)
	return true
}

func copyTemps(m *shim.Mounts, drivers []*proc.Mount) {
	for path, source := range map[string]*string{"/tmp": &m.Tmp, "/var/tmp": &m.VarTmp} {
		hosts, err := filepath.EvalSymlinks(path)
		if err != nil {
			continue // the shim skips it too
		}
		i := slices.IndexFunc(drivers, func(d *proc.Mount) bool {
			return d.MountPoint == hosts && strings.Contains(d.Root, "/"+workdir.UserTempsDir+"/")
		})
		if i < 0 { // as in client mode
			*source = hosts
			continue
		}
		for _, d := range drivers {
			if d.ParentID == drivers[i].MountID && filepath.Dir(d.MountPoint) == hosts {
				m.Keep = append(m.Keep, unescapeMountPoint(d.MountPoint))
			}
		}
	}
}

// unescapeMountPoint undoes the escapes of /proc/PID/mountinfo.
func unescapeMountPoint(path string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(path)
}
