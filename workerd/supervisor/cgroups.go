//go:build linux

package supervisor

import (
	"net"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
)

// setUpCgroups creates the worker's cgroups if it can.
func (s *Server) setUpCgroups() {
	var err error
	s.cgroup, err = limits.Open(s.cfg.WorkerID + s.cfg.StateDir)
	if err != nil {
		s.info.LimitsError = err.Error()
	}
}

// resumeLimits writes all cgroup limits again when an agent attaches, because systemd resets them while it restarts
// the worker's unit. It returns s.info with the kinds of limit that are now enforced. The caller holds mu.
func (s *Server) resumeLimits(a *agentConn) Info {
	info := s.info
	conn, ok := a.c.(*net.UnixConn)
	if s.cgroup == nil || !ok {
		return info
	}
	peer, err := unixsocket.Peer(conn)
	if err == nil {
		err = s.cgroup.Resume(int(peer.Pid))
	}
	s.cgroupsEnabled.Store(err == nil)
	if err != nil {
		info.LimitsError = err.Error()
		return info
	}
	info.MemoryLimits = s.cgroup.Has(limits.Memory)
	info.CPUWeights = s.cgroup.Has(limits.CPU)
	info.ProcessLimits = s.cgroup.Has(limits.PIDs)
	return info
}

// recordLimitHit records in x which limit, if any, ended the process: that on processes and threads, its hard memory
// limit, or a shortage of memory on the host. used is what its cgroup has observed.
func (x *Exit) recordLimitHit(used limits.Usage, spec limits.Spec) {
	failed := used.KilledByWatch || x.Code != 0 // a process may cope with a refused fork, and still succeed
	// The OOM killer sends SIGKILL, so a main process that ended in another way was not its victim.
	mainSurvivedOOM := spec.SurvivesOOM && !used.KilledByWatch && x.Signal != int(unix.SIGKILL)
	switch {
	case used.TaskLimitHit > 0 && failed:
		x.TooManyProcesses = used.TaskLimitHit
	case used.BytesAtOOMKill == 0: // nothing was killed for memory
	case mainSurvivedOOM: // the kernel killed only one of its children
	case used.HitHardLimit:
		x.OOMKilled, x.OOMLimitMiB = true, toMiB(spec.HardLimitBytes)
	default: // the host was short of memory
		x.OOMKilled, x.OOMUsedMiB = true, toMiB(used.BytesAtOOMKill)
	}
}

// toMiB rounds up, since 0 means unknown.
func toMiB(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
