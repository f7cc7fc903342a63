//go:build linux

package proc

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// readBytes is enough to read /proc/meminfo or a cgroup's memory.stat in one call.
const readBytes = 2 << 10

// ReadFile reads a file that the kernel generates, in /proc or in a cgroup. A small one takes four system calls.
// os.ReadFile takes ten, because it also asks for the size and tries to add the file to Go's poller.
func ReadFile(name string) ([]byte, error) {
	for {
		content, err := readFileOnce(name)
		if !errors.Is(err, unix.EINTR) { // a signal interrupts a read from FUSE, such as lxcfs's /proc/meminfo
			return content, err
		}
	}
}

func readFileOnce(name string) ([]byte, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer func() { _ = unix.Close(fd) }()
	var buf [readBytes]byte
	var content []byte
	for {
		n, err := unix.Read(fd, buf[:])
		if err != nil {
			return nil, &fs.PathError{Op: "read", Path: name, Err: err}
		}
		if n == 0 {
			return content, nil
		}
		content = append(content, buf[:n]...)
	}
}
