//go:build linux

package hungfile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// File is a program that every user may run, once it is released.
type File struct {
	Path string
	f    *os.File
}

// New creates a file that is released when the test ends.
func New(t testing.TB, content string) *File {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "program")
	// A concurrent fork would inherit the writable descriptor, and an open file cannot be leased.
	syscall.ForkLock.RLock()
	err := os.WriteFile(path, []byte(content), 0o600)
	syscall.ForkLock.RUnlock()
	for _, name := range []string{path, dir, filepath.Dir(dir)} {
		err = errors.Join(err, os.Chmod(name, 0o755)) //nolint:gosec // for other users
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatalf("lease %s: %v", path, err)
	}
	return &File{Path: path, f: f}
}

// Blocking reports whether a process has tried to open the file.
func (h *File) Blocking() bool {
	lease, err := unix.FcntlInt(h.f.Fd(), unix.F_GETLEASE, 0)
	return err == nil && lease != unix.F_WRLCK
}

// Release lets blocked and later calls proceed.
func (h *File) Release() { _, _ = unix.FcntlInt(h.f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) }
