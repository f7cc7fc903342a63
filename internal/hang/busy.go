package hang

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// overloadedRunQueue is the number of runnable threads for each CPU above which a host is overloaded. A host whose
// cores are all in use has one or two.
const overloadedRunQueue = 4

var (
	cpuLine      = regexp.MustCompile(`(?m)^cpu\d`)
	runnableLine = regexp.MustCompile(`(?m)^procs_running (\d+)`)
)

// CPUBusy is the Busy of work that needs other threads to run, such as a child process or the holder of a lock in
// the kernel. It reports whether many more threads want to run than the host has CPUs.
func CPUBusy() bool {
	stat, _ := os.ReadFile("/proc/stat") // without it, nothing shows that the host is busy
	return overloaded(string(stat))
}

func overloaded(procStat string) bool {
	line := runnableLine.FindStringSubmatch(procStat)
	if line == nil {
		return false
	}
	runnable, _ := strconv.Atoi(line[1]) // it consists of digits
	return runnable > overloadedRunQueue*len(cpuLine.FindAllString(procStat, -1))
}

// VolumeBusy returns the Busy of calls to the volume of dir. That reports CPUBusy, or that the volume's block device
// has completed a write since the previous call, which a hung one does not. NFS, FUSE, Btrfs and ZFS show no such
// device. The result is not safe for concurrent use.
func VolumeBusy(dir string) Busy {
	var device atomic.Uint64
	go func() { // the volume may already hang
		var st unix.Stat_t
		if unix.Stat(dir, &st) == nil {
			device.Store(uint64(st.Dev)) //nolint:unconvert // its type depends on the platform
		}
	}()
	writing := writeProgress(func() string {
		dev := device.Load()
		stat, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(dev), unix.Minor(dev)))
		return string(stat)
	})
	return func() bool { return writing() || CPUBusy() }
}

// writeProgress reports whether a block device has completed writes since the previous call. readStat returns the
// device's counters, as in the kernel's Documentation/block/stat.rst, or "".
func writeProgress(readStat func() string) Busy {
	const completedWrites = 4 // the index of that counter
	previous := ""
	return func() bool {
		counters := strings.Fields(readStat())
		if len(counters) <= completedWrites {
			return false
		}
		progress := previous != "" && counters[completedWrites] != previous
		previous = counters[completedWrites]
		return progress
	}
}
