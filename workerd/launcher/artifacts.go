//go:build linux

package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/workdir"
)

// copyChunk is the number of bytes that are copied between two checks for cancellation.
const copyChunk = 32 << 20

// ErrReclaimed fails a launch whose staged artifact is gone. The application is not at fault.
var ErrReclaimed = errors.New("the worker removed its copy to free disk space")

// Stager brings artifacts from the download cache into the directories of processes. It is safe for concurrent use.
type Stager struct {
	dir     *workdir.Dir
	staging sync.Map // for each copy that StageArtifact works on, a channel that it closes afterwards
	// stagedAt is the mtime of an intact staged copy. A write changes a copy's mtime. A restart changes
	// stagedAt, so copies need no fsync.
	stagedAt time.Time
}

// NewStager returns a Stager that trusts none of the copies that are already in dir.
func NewStager(dir *workdir.Dir) *Stager {
	return &Stager{dir: dir, stagedAt: time.Unix(time.Now().Unix()-1, 0)}
}

// placed records the artifacts in a process's directory.
type placed struct {
	Dir   string   `json:"dir"`
	Names []string `json:"names"`
}

// stagedCopy returns the path and mode of o's copy of x. A workload with a single process has nothing
// to share, so only its copy is writable.
func stagedCopy(o *wire.LaunchRequest, x model.Artifact) (path string, mode fs.FileMode, shared bool) {
	mode, shared = 0o400, o.Spec.Kind != model.KindDriver && o.Spec.Completions != 1
	if !shared {
		mode = 0o600
	}
	if x.Executable {
		mode |= 0o100
	}
	return filepath.Join(string(o.Ref.App), workdir.StagedDir, workdir.ShortName(x.SHA256+x.Name)), mode, shared
}

// StageArtifact copies x from the file cached into the application's directory, unless an intact copy
// is there. Concurrent calls for one copy take turns.
func (s *Stager) StageArtifact(ctx context.Context, o *wire.LaunchRequest, x model.Artifact, cached string) error {
	path, mode, _ := stagedCopy(o, x)
	done := make(chan struct{})
	for other, busy := s.staging.LoadOrStore(path, done); busy; other, busy = s.staging.LoadOrStore(path, done) {
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer close(done)
	defer s.staging.Delete(path)
	root, part := s.dir.Root(), path+".part"
	// Spark adds read and execute permissions, which does no harm.
	info, err := root.Lstat(path)
	intact := err == nil && info.ModTime().Equal(s.stagedAt) && info.Mode()&(mode|0o200) == mode
	if intact {
		return nil
	}
	if err := s.dir.CreateApp(string(o.Ref.App), o.Owner); err != nil {
		return err
	}
	defer func() { _ = root.Remove(part) }() // otherwise it goes with the application
	if err := copyFile(ctx, cached, root.Root, part); err != nil {
		return err
	}
	if err := root.Rename(part, path); err != nil {
		return err
	}
	return errors.Join(root.Chmod(path, mode), root.Chtimes(path, s.stagedAt, s.stagedAt))
}

func copyFile(ctx context.Context, from string, root *os.Root, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := root.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	out, err := root.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	for n := int64(copyChunk); n == copyChunk && err == nil; {
		if err = context.Cause(ctx); err == nil {
			n, err = io.Copy(out, io.LimitReader(in, copyChunk))
		}
	}
	return errors.Join(err, out.Close())
}

// PlaceArtifacts links the staged artifacts of o into its directory. It must follow CreateTemp and Prepare.
func (s *Stager) PlaceArtifacts(o *wire.LaunchRequest) error {
	dir, err := workdir.RefPath(o.Ref)
	if err != nil || len(o.Spec.Artifacts) == 0 {
		return err
	}
	root, record := s.dir.Root(), placed{Dir: dir}
	for _, x := range o.Spec.Artifacts {
		if x.Name == "stdout" || x.Name == "stderr" || !filepath.IsLocal(x.Name) {
			return fmt.Errorf("place artifact %s: %w: name is taken by the output or outside the process's directory",
				x.Name, model.ErrInvalid)
		}
		record.Names = append(record.Names, x.Name)
	}
	data, err := statefile.Marshal(record)
	if err == nil { // before the links, so that a crash cannot leak one
		err = root.WriteFile(workdir.LaunchOf(o.Ref.String()).ArtifactsRecord(), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the artifacts of %s: %w", o.Ref, err)
	}
	for _, x := range o.Spec.Artifacts {
		staged, _, shared := stagedCopy(o, x)
		link := filepath.Join(dir, x.Name)
		if err = errors.Join(root.MkdirAll(filepath.Dir(link), 0o700), root.Link(staged, link)); err == nil && !shared {
			err = root.Remove(staged)
		} else if errors.Is(err, fs.ErrNotExist) {
			err = ErrReclaimed
		}
		if err != nil {
			return fmt.Errorf("place artifact %s: %w", x.Name, err)
		}
	}
	return nil
}

// RemoveArtifacts undoes PlaceArtifacts. What the process has moved or protected, or a corrupt record
// has lost, stays until the directory is pruned.
func RemoveArtifacts(w *workdir.Dir, id workdir.LaunchID) error {
	path := id.ArtifactsRecord()
	data, err := w.Root().ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if record := new(placed); statefile.Unmarshal(data, record) == nil {
		for _, name := range record.Names {
			_ = w.Root().Unlink(filepath.Join(record.Dir, name))
		}
	}
	return w.Root().RemoveAll(path)
}
