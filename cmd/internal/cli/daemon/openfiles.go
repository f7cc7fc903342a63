package daemon

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// minOpenFiles is the minimum RLIMIT_NOFILE of a daemon. The leader holds a connection to every
// worker and driver, and a supervisor holds the output of every process.
const minOpenFiles = 4096

// requireOpenFiles fails at startup if the limit is too low, rather than later under load. It checks
// the hard limit, because the Go runtime has already raised the soft limit to at least one below that.
func requireOpenFiles() error {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return fmt.Errorf("read open file limit: %w", err)
	}
	return enoughOpenFiles(l.Max)
}

func enoughOpenFiles(limit uint64) error {
	if limit >= minOpenFiles {
		return nil
	}
	return &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: fmt.Errorf(
		"open file limit is %d, need at least %d; raise it with ulimit -n %d or LimitNOFILE= in the systemd unit",
		limit, minOpenFiles, minOpenFiles)}
}
