//go:build linux

package supervisor

import (
	"os"
	"slices"
	"syscall"

	"github.com/hearthd/hearth/internal/proc"
)

// Flags returns the arguments that tell a supervisor its state directory and its worker.
func Flags(stateDir, workerID string) []string {
	return []string{"--state-dir", stateDir, "--worker-id", workerID}
}

// FindTwin returns the state directory of a running supervisor that has this worker ID but another directory, or "" if
// there is none. One of the two directories is then a copy, and KillOrphans would kill the processes of the twin.
func FindTwin(stateDir, workerID string) (string, error) {
	own, err := os.Stat(stateDir)
	if err != nil {
		return "", nil //nolint:nilerr // a copy of a worker that has ever run has the directory
	}
	pids, err := proc.PIDs()
	if err != nil {
		return "", err
	}
	for _, pid := range pids {
		args := proc.Cmdline(pid)
		args = args[max(0, len(args)-len(Flags("", ""))):]
		if len(args) < 2 || !slices.Equal(args, Flags(args[1], workerID)) {
			continue
		}
		// A job can choose its arguments, and must not keep the worker from starting. So both the process and its
		// socket must belong to the worker's user.
		for _, uid := range []uint32{ownerOf(own), uint32(os.Geteuid())} { //nolint:gosec // ids have 32 bits
			if proc.RunsAs(pid, uid) && hasSocketOf(args[1], uid) && !isSameDir(args[1], own) {
				return args[1], nil
			}
		}
	}
	return "", nil
}

func ownerOf(file os.FileInfo) uint32 { return file.Sys().(*syscall.Stat_t).Uid }

func hasSocketOf(stateDir string, uid uint32) bool {
	socket, err := os.Lstat(SocketPath(stateDir))
	return err == nil && socket.Mode().Type() == os.ModeSocket && ownerOf(socket) == uid
}

func isSameDir(path string, dir os.FileInfo) bool {
	other, err := os.Stat(path)
	return err == nil && os.SameFile(other, dir)
}
