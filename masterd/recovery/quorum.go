package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/masterd/summary"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/raftnode/store"
)

// Report describes a quorum recovery.
type Report struct {
	Master  model.MasterID   `json:"master"`
	Removed []model.MasterID `json:"removed"`
	// State is what the master held before the recovery. Later writes are lost.
	State    summary.State `json:"state"`
	NewEpoch uint64        `json:"new_epoch"`
	// Copy is the directory that holds the previous files. It is empty after a dry run.
	Copy string `json:"copy"`
}

// DryRun recovers a temporary copy of dataDir and reports the result. The master must be stopped. Unless
// acceptDiverged is set, it fails if this version replays the log to another state than the one that was recorded.
// Recover does not check that again.
func DryRun(dataDir string, now time.Time, acceptDiverged bool) (_ Report, err error) {
	temp, err := os.MkdirTemp(filepath.Clean(os.TempDir()), "hearth-recover-")
	if err != nil {
		return Report{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	if err := copyState(dataDir, temp); err != nil {
		return Report{}, err
	}
	report, err := recoverInPlace(temp, now, !acceptDiverged)
	if errors.Is(err, raftnode.ErrDiverged) {
		err = fmt.Errorf("%w; recover with the version of Hearth that wrote the log, or from another master; "+
			"if neither works, pass --accept-diverged, after which finished jobs may run again", err)
	}
	if errors.Is(err, store.ErrCorrupt) || errors.Is(err, membership.ErrInvalidIdentity) {
		err = fmt.Errorf("%w; recover from another surviving master, "+
			"or start new masters and run `hearth operator snapshot restore`", err)
	}
	// A system error, such as a full disk, concerns the copy. Any other concerns the original.
	if _, system := errors.AsType[syscall.Errno](err); err != nil && !system && strings.Contains(err.Error(), temp) {
		err = errors.New(strings.ReplaceAll(err.Error(), temp, filepath.Clean(dataDir)))
	}
	return report, err
}

// Recover makes the stopped master in dataDir the only voter of its cluster, in a new epoch. It first
// copies the master's state to a subdirectory. It can be repeated if it is interrupted.
func Recover(dataDir string, now time.Time) (Report, error) {
	kept, err := os.MkdirTemp(dataDir, "before-recovery-"+now.UTC().Format("20060102T150405Z")+"-")
	if err != nil {
		return Report{}, err
	}
	if err := copyState(dataDir, kept); err != nil {
		return Report{}, errors.Join(err, os.RemoveAll(kept))
	}
	syscall.Sync() // the copy must be durable before the log is deleted
	report, err := recoverInPlace(dataDir, now, false)
	if err != nil {
		return Report{}, fmt.Errorf("%w; do not start the master before this command has succeeded "+
			"(the previous files are in %s)", err, kept)
	}
	report.Copy = kept
	return report, nil
}

func recoverInPlace(dataDir string, now time.Time, verify bool) (_ Report, err error) {
	id, err := membership.OpenIdentity(dataDir)
	if err != nil {
		return Report{}, err
	}
	defer func() { err = errors.Join(err, id.Close()) }()
	if err := raftnode.Upgrade(dataDir, id.ExcludeBaseLevel, hclog.NewNullLogger()); err != nil {
		return Report{}, err
	}
	if verify {
		if err := raftnode.VerifyReplay(dataDir, fsm.New(), hclog.NewNullLogger()); err != nil {
			return Report{}, err
		}
	}
	report := Report{Master: id.ID()}
	report.Removed, err = raftnode.Recover(dataDir, id.ID(), func(v *fsm.View) (*fsm.Snapshot, error) {
		if v.Cluster().IsZero() {
			return nil, fmt.Errorf("%w: master %s has not received the cluster's state; "+
				"recover from another master, or restore a snapshot", model.ErrRejected, id.ID())
		}
		cluster := id.NextEpoch(v.Cluster())
		report.State = summary.Of(v)
		report.NewEpoch = cluster.Epoch
		rollback := fsm.Rollback{Wall: now.UnixMilli()} // leases expired without a leader
		next, err := v.Recovered(id.ID(), cluster, rollback)
		if err != nil {
			return nil, err
		}
		// The identity comes first, so that neither the old epoch nor an older version serves the new state.
		return next, errors.Join(id.RequireFeatureLevel(next.FeatureLevel()), id.Join(cluster))
	})
	return report, err
}

// copyState copies the identity and the Raft files of a stopped master.
func copyState(dataDir, to string) (err error) {
	identity := filepath.Join(dataDir, membership.IdentityFile)
	info, err := os.Stat(identity)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s has no %s; --data-dir must be the surviving master's data directory",
			model.ErrInvalid, dataDir, membership.IdentityFile)
	}
	if err != nil {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%w: %s belongs to user %d, who must be able to read the new files; "+
			"run this command with sudo -u '#%[3]d'", model.ErrRejected, dataDir, stat.Uid)
	}
	lock, err := datadir.TryLock(filepath.Join(dataDir, membership.LockFile))
	if errors.Is(err, datadir.ErrLocked) {
		return fmt.Errorf("%w: a master is running on %s; stop it first", model.ErrRejected, dataDir)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	data, err := os.ReadFile(identity)
	if err == nil {
		err = atomicfile.Write(filepath.Join(to, membership.IdentityFile), data, datadir.FileMode)
	}
	if err == nil {
		err = os.CopyFS(filepath.Join(to, raftnode.Dir), os.DirFS(filepath.Join(dataDir, raftnode.Dir)))
	}
	if err != nil {
		return fmt.Errorf("copy the state in %s to %s: %w", dataDir, to, err)
	}
	return nil
}
