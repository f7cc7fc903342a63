package dirid

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// CheckMounted fails if dir is a mount point in /etc/fstab on which nothing is mounted. A job would find it empty, and
// write to the host's own disk.
func CheckMounted(dir string) error { return checkMounted(dir, "/etc/fstab", "/proc/self/mounts") }

func checkMounted(dir, fstab, mounts string) error {
	expected, _ := listsMountPoint(fstab, dir)
	if !expected || filepath.Clean(dir) == "/" { // in a chroot, no mount has that path
		return nil
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil //nolint:nilerr // the start of the process reports it
	}
	if mounted, known := listsMountPoint(mounts, resolved); mounted || !known {
		return nil
	}
	return fmt.Errorf("working directory %s: it is a mount point in the worker's %s, but nothing is mounted there "+
		"(ask an operator to mount it)", dir, fstab)
}

// listsMountPoint reads a file in the format of fstab(5). known is false if it cannot.
func listsMountPoint(file, dir string) (listed, known bool) {
	table, err := os.ReadFile(file)
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`)
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		isEntry := len(fields) > 2 && !strings.HasPrefix(fields[0], "#")
		if isEntry && filepath.Clean(unescape.Replace(fields[1])) == filepath.Clean(dir) {
			return true, true
		}
	}
	return false, err == nil
}
