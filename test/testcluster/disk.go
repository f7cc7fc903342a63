package testcluster

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// diskFaults holds the error of each broken disk, by host. It is safe for concurrent use.
type diskFaults struct{ byHost sync.Map }

func (d *diskFaults) access(host string) error {
	fault, _ := d.byHost.Load(host)
	if repaired, ok := fault.(chan struct{}); ok {
		<-repaired
	}
	err, _ := fault.(error)
	return err
}

func (d *diskFaults) repairAll() { d.byHost.Clear() }

// BreakDisk makes a master's Raft writes, or a worker's disk checks, fail with err until repair or
// Quiesce is called. The fault outlasts restarts.
func (c *Cluster) BreakDisk(host string, err error) (repair func()) {
	c.Logf("disk of %s fails: %v", host, err)
	c.disks.byHost.Store(host, err)
	return func() {
		c.Logf("disk of %s is repaired", host)
		c.disks.byHost.Delete(host)
	}
}

// HangDisk is like BreakDisk, but the calls block. The test must call repair, which is idempotent.
func (c *Cluster) HangDisk(host string) (repair func()) {
	c.Logf("disk of %s hangs", host)
	repaired := make(chan struct{})
	c.disks.byHost.Store(host, repaired)
	return sync.OnceFunc(func() { close(repaired) })
}

// copyDir snapshots a data directory and returns the copy's path. Unlike a real process, a killed
// daemon can still write to the original.
func (c *Cluster) copyDir(host, from string) string {
	c.t.Helper()
	to := c.dataDir(host)
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		target := filepath.Join(to, rel)
		if d.IsDir() {
			return os.Mkdir(target, 0o700)
		}
		return copyFile(path, target)
	})
	if err != nil {
		c.t.Fatalf("copy the data directory of %s: %v", host, err)
	}
	return to
}

// copyFile copies a regular file and preserves holes, since stores preallocate space.
func copyFile(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return nil // sockets
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if err := out.Truncate(info.Size()); err != nil {
		return err
	}
	for at := int64(0); at < info.Size(); {
		data, err := unix.Seek(int(in.Fd()), at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil // only a hole is left
		}
		if err != nil {
			return fmt.Errorf("find data in %s: %w", from, err)
		}
		hole, err := unix.Seek(int(in.Fd()), data, unix.SEEK_HOLE)
		if err != nil {
			return fmt.Errorf("find a hole in %s: %w", from, err)
		}
		if _, err := io.Copy(io.NewOffsetWriter(out, data), io.NewSectionReader(in, data, hole-data)); err != nil {
			return err
		}
		at = hole
	}
	return nil
}
