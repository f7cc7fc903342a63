//go:build linux

package launcher

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/workdir"
)

// blocksRecord tells RemoveBlocks what to remove.
type blocksRecord struct {
	Ref      model.ExecutorRef `json:"ref"`
	KeepRDDs bool              `json:"keep_rdds"`
}

// blocksDir returns the subdirectory of a Spark process in each scratch directory. Without it, the randomly named
// directories of different processes could not be told apart. The worker leaves it to Spark to create it, because
// the user controls its parent.
func blocksDir(ref model.ExecutorRef) string { return "executor-" + strconv.Itoa(int(ref.Executor)) }

// RecordBlocks makes RemoveBlocks clean up after lr, if that is a Spark process. It must follow CreateTemp.
func (l *Launcher) RecordBlocks(lr *wire.LaunchRequest) error {
	if !lr.Spec.UsesSpark() || l.Spark.KeepFiles {
		return nil
	}
	data, err := statefile.Marshal(blocksRecord{Ref: lr.Ref, KeepRDDs: l.Spark.KeepRDDs})
	if err == nil {
		err = l.Dir.Root().WriteFile(workdir.LaunchOf(lr.Ref.String()).BlocksRecord(), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the local directories of %s: %w", lr.Ref, err)
	}
	return nil
}

// RemoveBlocks removes the local files of a terminated Spark process that no shuffle service can serve, like
// Spark's ExternalShuffleBlockResolver.executorRemoved. After a corrupt record, they stay until the application ends.
func RemoveBlocks(w *workdir.Dir, id workdir.LaunchID) error {
	path := id.BlocksRecord()
	data, err := w.Root().ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if r := new(blocksRecord); err == nil && statefile.Unmarshal(data, r) == nil && workdir.CheckApp(r.Ref.Job) == nil {
		blocks := filepath.Join(workdir.ScratchDir, blocksDir(r.Ref))
		// The root is the work directory, so that a foreign directory is set aside where pruning does not reach it.
		err = r.remove(w.Root(), filepath.Join(string(r.Ref.Job), blocks))
		for _, dir := range w.LinkedDirs(r.Ref.Job) {
			err = errors.Join(err, w.InAppDir(dir, func(root dirtree.Root) error { return r.remove(root, blocks) }))
		}
	}
	if err != nil {
		return err
	}
	return w.Root().RemoveAll(path)
}

func (r *blocksRecord) remove(root dirtree.Root, blocks string) error {
	err := dirtree.RemoveExcept(root, blocks, r.served)
	_ = root.Remove(blocks) // fails unless it is empty
	return err
}

// served reports whether the shuffle service may still serve a file.
func (r *blocksRecord) served(name string, _ *unix.Stat_t) bool {
	ext := filepath.Ext(name)
	shuffleOutput := ext == ".index" || ext == ".data"
	keptRDD := r.KeepRDDs && strings.HasPrefix(name, "rdd_")
	return shuffleOutput || keptRDD
}
