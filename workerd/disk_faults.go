//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// diskCheckInterval is the time between checks while idle. Each launch checks too.
	diskCheckInterval = 5 * time.Second

	// diskCheckTimeout is how long a check may take before that counts as a disk fault. It is longer on a busy host:
	// see hang.WithTimeout.
	diskCheckTimeout = 10 * time.Second
	// diskRecoveryWait is how long a launch then waits for the check to return. It is below model.LaunchingMs.
	diskRecoveryWait = 30 * time.Second
	// workDirTimeout is how long the agent or the session waits for optional work directory access.
	workDirTimeout = 2 * time.Second

	// ballastFile takes up space in the data directory, and is deleted when the identity or the fence must be saved
	// on a full volume. Without it, a worker whose jobs have filled the volume could not start or rejoin, and so
	// could not remove them.
	ballastFile  = "ballast"
	ballastBytes = 1 << 20
)

// errUnresponsive is only a suspicion. Unlike other disk faults, it may end without a repair.
var errUnresponsive = errors.New("unresponsive")

// diskCheck checks one directory.
type diskCheck func(dir string) error

func checkSpace(dir string) error { return datadir.CheckSpace(dir, 0) }

func checkWritable(dir string) error {
	if err := checkSpace(dir); err != nil {
		return err
	}
	return datadir.CheckWrite(dir)
}

func checkRecovered(dir string) error { return datadir.CheckRecovered(dir, 0) }

// diskChecker returns the function that the agent uses to check its disks. That function repairs the work directory
// and applies a check to it and to the data directory. If the work volume is full, it wakes the cleaner. A check that
// hangs for diskCheckTimeout fails.
func (w *Worker) diskChecker(p *parts) func(diskCheck) error {
	var hasBallast atomic.Bool
	checkWorkDir := w.guardDisk(p.dir.Path(), func(check diskCheck) error {
		err := w.repairWorkDir(p)
		if err == nil {
			err = check(p.dir.Path())
		}
		if datadir.IsFull(err) {
			p.cleaner.Reclaim()
		}
		return err
	})
	checkDataDir := w.guardDisk(w.cfg.DataDir, func(check diskCheck) error {
		err := check(w.cfg.DataDir)
		if err == nil && w.deps.Disk != nil {
			err = w.deps.Disk()
		}
		if err == nil && !hasBallast.Load() {
			createBallast(w.log, w.cfg.DataDir)
		}
		return err
	})
	return func(check diskCheck) error {
		err := checkWorkDir(check)
		if err == nil {
			err = checkDataDir(check)
		}
		hasBallast.Store(err == nil) // persist may use it up during a fault
		return err
	}
}

// guardDisk returns a function like run that fails with errUnresponsive if the volume of dir hangs.
func (w *Worker) guardDisk(dir string, run func(diskCheck) error) func(diskCheck) error {
	var busy hang.Busy
	if w.deps.Disk == nil { // the real host's load says nothing about a simulated disk
		busy = hang.VolumeBusy(dir)
	}
	guard := hang.NewDetector(diskCheckTimeout, busy)
	return func(check diskCheck) error {
		if err, ok := hang.Call(guard, func() error { return run(check) }); ok {
			return err
		}
		return fmt.Errorf("%s is %w: a check has been blocked for over %s", dir, errUnresponsive, diskCheckTimeout)
	}
}

// repairWorkDir recreates the work directory and its download cache if an operator has removed or emptied them. It
// checks owners and permissions as the worker does when it starts.
func (w *Worker) repairWorkDir(p *parts) error {
	if p.dir.Removed() {
		if err := w.prepareForAccounts(p); err != nil {
			return err
		}
		if err := p.dir.Reopen(); err != nil {
			return err
		}
		w.log.Warn("work directory was removed; created it again", "work_dir", p.dir.Path())
	}
	_ = p.dir.LinkTemps() // a failure was already logged at startup
	artifacts := filepath.Join(p.dir.Path(), workdir.ArtifactsDir)
	if _, err := os.Lstat(artifacts); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Mkdir(artifacts, datadir.Mode); err != nil {
		return err
	}
	return admitAccounts(p)
}

// createBallast creates ballastFile, with as much of ballastBytes as fits.
func createBallast(log hclog.Logger, dataDir string) {
	f, err := os.OpenFile(filepath.Join(dataDir, ballastFile), os.O_WRONLY|os.O_CREATE, datadir.FileMode)
	if err == nil {
		for size := int64(ballastBytes); size > 0; size /= 2 {
			if err = unix.Fallocate(int(f.Fd()), 0, 0, size); !datadir.IsFull(err) {
				break
			}
		}
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		log.Debug("failed to allocate spare space in the data directory", "err", err)
	}
}

// persist calls save, which writes the identity or the fence. If the volume is full, it deletes ballastFile to make
// room and tries again. A system call that still fails is a disk fault.
func (a *agent) persist(save func() error) error {
	err := save()
	if datadir.IsFull(err) && os.Remove(filepath.Join(a.dataDir, ballastFile)) == nil {
		err = save()
		createBallast(a.log, a.dataDir)
	}
	if _, failed := errors.AsType[unix.Errno](err); failed {
		a.setDiskFault(err)
	}
	return err
}

// checkDisks returns the reason why the worker cannot launch processes, if any. During a disk fault it applies
// checkRecovered instead of check. It blocks while a disk hangs, so only run's first check, which precedes
// the event loop, and other goroutines may call it.
func (a *agent) checkDisks(check diskCheck) error {
	if a.diskFaulty.Load() {
		check = checkRecovered
	}
	return a.runDiskCheck(check)
}

// setDiskFault records that the worker's disks have failed with err, or have recovered if err is nil. The fault is
// part of the offer, so the leader places nothing here while it lasts.
func (a *agent) setDiskFault(err error) {
	fault := ""
	if err != nil {
		fault = diskFaultError(err.Error()).Error()
	}
	switch {
	case fault == a.health.disk: // unchanged, so log nothing
	case err != nil:
		a.log.Error("disk fault; accepting no launches until it is repaired", "err", err)
	default:
		a.log.Info("disk fault cleared")
		a.journalStale = true // appends may have failed, so compactJournal rewrites it
	}
	a.health.disk = fault
	a.diskFaulty.Store(err != nil)
	a.announceOffer()
}

// watchDisks checks the disks periodically until ctx is canceled.
func (a *agent) watchDisks(ctx context.Context) {
	tick := time.NewTicker(diskCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			err := a.checkDisks(checkSpace)
			_ = a.do(ctx, func() { a.setDiskFault(err) })
		}
	}
}

func diskFaultError(fault string) error { return fmt.Errorf("disk fault: %s", fault) }

// guardedReader returns a function like read that returns the zero value if the work volume hangs.
func guardedReader[T any](guard *hang.Guard, read func(model.ExecutorRef) T) func(model.ExecutorRef) T {
	return func(ref model.ExecutorRef) T {
		out, _ := hang.Call(guard, func() T { return read(ref) })
		return out
	}
}
