//go:build linux

package powercut

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	diskBytes = 128 << 20 // sparse

	// By default ext4 hides missing syncs: it flushes a file that is renamed over another, and commits
	// its journal every 5 s.
	mountOptions = "noauto_da_alloc,commit=3600,noinit_itable"

	// noLogFlush is EXT4_GOING_FLAGS_NOLOGFLUSH: write neither data nor the journal.
	noLogFlush = 2
	// shutdownRequest is EXT4_IOC_SHUTDOWN, which xfstests uses to simulate crashes.
	shutdownRequest = 0x8004587d
)

// Disk is a file system whose power can be cut. It is not safe for concurrent use.
type Disk struct {
	Dir string // the mount point

	image   *os.File
	release func() error // unmounts Dir; nil unless it is mounted
}

// New mounts an empty disk on a temporary directory. It skips the test without root, loop devices or
// mkfs.ext4. Test cleanup unmounts the disk, even if processes still use it.
func New(t testing.TB) *Disk {
	t.Helper()
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		t.Skipf("a power cut needs e2fsprogs: %v", err)
	}
	d := &Disk{Dir: t.TempDir(), image: newImage(t)}
	t.Cleanup(func() {
		if err := errors.Join(d.unmount(), d.image.Close()); err != nil {
			t.Error(err)
		}
	})
	mkfs := exec.CommandContext(t.Context(), "mkfs.ext4", "-q", "-F", "-b", "4096", "-m", "0",
		"-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard", "/proc/self/fd/3")
	mkfs.ExtraFiles = []*os.File{d.image}
	if out, err := mkfs.CombinedOutput(); err != nil {
		t.Fatalf("mkfs.ext4: %v: %s", err, out)
	}
	err := d.mount(d.Dir)
	if errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) {
		t.Skipf("a power cut needs root and loop devices: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(d.Dir, 0o700); err != nil { //nolint:gosec // a directory needs its x bit
		t.Fatal(err)
	}
	d.sync(t)
	return d
}

// sync makes all writes durable.
func (d *Disk) sync(t testing.TB) {
	t.Helper()
	d.onRoot(t, "sync", unix.Syncfs)
}

// MoveTo mounts the disk on an existing directory instead of Dir.
func (d *Disk) MoveTo(t testing.TB, dir string) {
	t.Helper()
	d.sync(t)
	d.Dir = dir
	d.Restore(t)
}

// Cut discards all unsynced writes. Access to the disk then fails with EIO until Restore.
func (d *Disk) Cut(t testing.TB) {
	t.Helper()
	d.onRoot(t, "shut down", func(fd int) error {
		return unix.IoctlSetPointerInt(fd, shutdownRequest, noLogFlush)
	})
}

// Restore mounts the disk again after Cut, which replays the journal of ext4. Files that are still
// open stay unusable.
func (d *Disk) Restore(t testing.TB) {
	t.Helper()
	if err := d.unmount(); err != nil {
		t.Fatal(err)
	}
	// An open file, or another test's mount namespace, can keep the old file system alive. With a
	// copy of the image, it cannot write to the new one.
	old := d.image
	defer func() { _ = old.Close() }()
	d.image = newImage(t)
	if err := copySparse(d.image, old); err != nil {
		t.Fatalf("copy the image of %s: %v", d.Dir, err)
	}
	if err := d.mount(d.Dir); err != nil {
		t.Fatal(err)
	}
}

// Cycle is Cut followed by Restore.
func (d *Disk) Cycle(t testing.TB) {
	t.Helper()
	d.Cut(t)
	d.Restore(t)
}

func (d *Disk) onRoot(t testing.TB, what string, call func(fd int) error) {
	t.Helper()
	fd, err := unix.Open(d.Dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		err = errors.Join(call(fd), unix.Close(fd))
	}
	if err != nil {
		t.Fatalf("%s %s: %v", what, d.Dir, err)
	}
}

// mount also starts a process that unmounts dir once its stdin is closed. That releases the mount
// and its loop device even if the test process is killed.
func (d *Disk) mount(dir string) error {
	loop, err := attach(d.image)
	if err != nil {
		return fmt.Errorf("attach a loop device: %w", err)
	}
	defer func() { _ = loop.Close() }()
	if err := unix.Mount(loop.Name(), dir, "ext4", 0, mountOptions); err != nil {
		return fmt.Errorf("mount %s on %s: %w", loop.Name(), dir, err)
	}
	const script = `read -r _; exec umount --lazy --no-canonicalize "$0"`
	unmounter := exec.Command("sh", "-c", script, dir) //nolint:noctx // it must outlive the test
	unmounter.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	stdin, err := unmounter.StdinPipe()
	if err == nil {
		err = unmounter.Start()
	}
	if err != nil {
		return errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH))
	}
	d.release = func() error {
		if err := errors.Join(stdin.Close(), unmounter.Wait()); err != nil {
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
		return nil
	}
	return nil
}

func (d *Disk) unmount() error {
	release := d.release
	if release == nil {
		return nil
	}
	d.release = nil
	return release()
}

// attach opens a new loop device for image. The kernel frees it once it is closed and unmounted.
func attach(image *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = control.Close() }()
	config := unix.LoopConfig{
		Fd:   uint32(image.Fd()), //nolint:gosec // a descriptor
		Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR},
	}
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE) //nolint:gosec // a descriptor
		if err != nil {
			return nil, err
		}
		loop, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
		if errors.Is(err, unix.ENXIO) { // another process has taken it, and is already releasing it
			continue
		}
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &config) //nolint:gosec // a descriptor
		if err == nil {
			return loop, nil
		}
		_ = loop.Close()
		if !errors.Is(err, unix.EBUSY) { // otherwise another process was faster
			return nil, err
		}
	}
}

// newImage returns a file of zeros in memory.
func newImage(t testing.TB) *os.File {
	t.Helper()
	fd, err := unix.MemfdCreate("powercut", unix.MFD_CLOEXEC)
	if err == nil {
		err = unix.Ftruncate(fd, diskBytes)
	}
	if err != nil {
		t.Fatalf("create a disk image: %v", err)
	}
	return os.NewFile(uintptr(fd), "powercut") //nolint:gosec // a descriptor
}

// copySparse copies everything except the holes.
func copySparse(to, from *os.File) error {
	for end := int64(0); ; {
		start, err := from.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // no more data
			return nil
		}
		if err != nil {
			return err
		}
		end, err = from.Seek(start, unix.SEEK_HOLE)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.NewOffsetWriter(to, start), io.NewSectionReader(from, start, end-start))
		if err != nil {
			return err
		}
	}
}
