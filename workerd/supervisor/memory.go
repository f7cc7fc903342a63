//go:build linux

package supervisor

import (
	"errors"
	"io/fs"
	"net"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/workerd/supervisor/memlimit"
)

// setUpCgroups enables memory limits if the supervisor runs in a delegated cgroup, and records
// the result in s.info.
func (s *Server) setUpCgroups() {
	base, err := memlimit.Delegated()
	if err == nil {
		s.cgroup, err = memlimit.Prepare(base, s.cfg.WorkerID)
	}
	if err != nil {
		s.info.MemoryLimitsWhy = err.Error()
		return
	}
	s.info.MemoryLimits, s.info.MemoryLimitsWhy = true, "cgroup v2 with the memory controller at "+string(base)
}

// resumeLimits restores memory limits that were lost during an agent restart. The caller holds mu.
func (s *Server) resumeLimits(a *agentConn) error {
	conn, ok := a.c.(*net.UnixConn)
	if s.cgroup == nil || !ok {
		return nil
	}
	peer, err := unixsocket.Peer(conn)
	if err != nil {
		return err
	}
	lost, err := s.cgroup.Resume(int(peer.Pid))
	if err != nil || !lost {
		return err
	}
	for _, e := range s.entries {
		if err := s.cgroup.Group(e.key).SetLimit(e.limit); err != nil && !errors.Is(err, fs.ErrNotExist) { // an exited entry has no cgroup
			s.log.Warn("failed to restore memory limit; process is unlimited", "key", e.key, "err", err)
		}
	}
	return nil
}
