//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// blocksSuffix ends the name of a blocksRecord in tempsDir.
const blocksSuffix = ".blocks"

// blocksRecord tells RemoveBlocks what to remove.
type blocksRecord struct {
	Ref      model.ExecutorRef `json:"ref"`
	KeepRDDs bool              `json:"keep_rdds"`
}

// blocksDir returns the subdirectory of a Spark process in each scratch directory. Spark names its own
// directories randomly, so they could not be told apart. Spark also creates this one: the user controls its parent.
func blocksDir(ref model.ExecutorRef) string { return "executor-" + strconv.Itoa(int(ref.Executor)) }

// RecordBlocks makes RemoveBlocks clean up after o, if that is a Spark process. It must follow CreateTemp.
func (l *Launcher) RecordBlocks(o *wire.LaunchRequest) error {
	if !o.Spec.UsesSpark() || l.Spark.KeepFiles {
		return nil
	}
	data, err := statefile.Marshal(blocksRecord{Ref: o.Ref, KeepRDDs: l.Spark.KeepRDDs})
	if err == nil {
		err = l.Dir.root().WriteFile(filepath.Join(tempsDir, shortName(o.Ref.String())+blocksSuffix), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the local directories of %s: %w", o.Ref, err)
	}
	return nil
}

// RemoveBlocks removes the local files of a terminated Spark process that no shuffle service can serve, like
// Spark's ExternalShuffleBlockResolver.executorRemoved. After a corrupt record, they stay until the application ends.
func (w *Dir) RemoveBlocks(id LaunchID) error {
	path := filepath.Join(tempsDir, string(id)+blocksSuffix)
	data, err := w.root().ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if r := new(blocksRecord); err == nil && statefile.Unmarshal(data, r) == nil && checkApp(r.Ref.App) == nil {
		blocks := filepath.Join(scratchDir, blocksDir(r.Ref))
		// The root is the work directory, so that a foreign directory is set aside where pruning does not reach it.
		err = r.remove(w.root(), filepath.Join(string(r.Ref.App), blocks))
		for _, dir := range w.linkedDirs(r.Ref.App) {
			err = errors.Join(err, w.inAppDir(dir, func(root dirtree.Root) error { return r.remove(root, blocks) }))
		}
	}
	if err != nil {
		return err
	}
	return w.root().RemoveAll(path)
}

func (r *blocksRecord) remove(root dirtree.Root, blocks string) error {
	err := dirtree.RemoveExcept(root, blocks, r.served)
	_ = root.Remove(blocks) // fails unless it is empty
	return err
}

func (r *blocksRecord) served(name string, _ *unix.Stat_t) bool {
	ext := filepath.Ext(name)
	return ext == ".index" || ext == ".data" || r.KeepRDDs && strings.HasPrefix(name, "rdd_")
}

// inAppDir calls f with one of an application's directories, if it exists. It fails if the volume hangs.
func (w *Dir) inAppDir(dir string, f func(dirtree.Root) error) error {
	var root *os.Root
	var checked fs.FileInfo
	err := w.onLocalRoot(filepath.Dir(dir), func() error {
		// localDirs may have failed to create it, and others may be able to write to its parent.
		info, err := os.Lstat(dir)
		if err != nil || !info.IsDir() || owner(info) != os.Geteuid() {
			return fs.ErrNotExist
		}
		if w.switchesUsers() && info.Mode()&0o022 != 0 { // a job can have moved it here
			return fs.ErrNotExist
		}
		checked = info
		return nil
	})
	if err == nil {
		root, err = os.OpenRoot(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	opened, err := root.Stat(".")
	if err == nil && os.SameFile(checked, opened) {
		err = f(w.below(root))
	}
	return errors.Join(err, root.Close())
}
