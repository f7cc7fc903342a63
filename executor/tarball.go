package executor

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// tarOverhead exceeds the headers, padding and trailer of a tarball with one file.
const tarOverhead = 16 << 10

// returnFiles writes the named files to a tarball, skipping those that it cannot return. That
// fails a successful task. A failed task keeps its own exit status as the explanation.
func returnFiles(tarball *capture, dir string, names []string, res *wire.TaskResult) {
	w := tar.NewWriter(tarball)
	var failure error
	for _, name := range names {
		if err := addToTarball(w, dir, name, wire.MaxReturnBytes-tarOverhead-tarball.total); err != nil {
			failure = cmp.Or(failure, fmt.Errorf("return %q: %w", name, err))
		}
	}
	if err := errors.Join(w.Close(), tarball.err); err != nil {
		failure = cmp.Or(failure, fmt.Errorf("return files: %w", err))
	} else {
		res.TarballBytes = tarball.total
	}
	if failure != nil && res.ExitCode == 0 {
		res.Outcome, res.Error = wire.TaskFailed, failure.Error()
	}
}

// addToTarball adds a regular file of at most room bytes. Symlinks cannot escape dir.
func addToTarball(w *tar.Writer, dir, name string, room int64) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // a directory handle
	// Without O_NONBLOCK, opening a FIFO would block forever.
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	defer f.Close()
	st, err := f.Stat()
	switch {
	case err != nil:
		return err
	case !st.Mode().IsRegular():
		return errors.New("not a regular file; pack directories with tar")
	case st.Size() > room:
		return fmt.Errorf("%w: %d bytes, and a task can return %d MiB in total; write large files to shared storage",
			model.ErrTooLarge, st.Size(), wire.MaxReturnBytes>>20)
	}
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: int64(st.Mode().Perm()), Size: st.Size()}); err != nil {
		return err
	}
	_, err = io.CopyN(w, f, st.Size())
	return err
}
