package run

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// transfer holds the files to copy to and from task directories.
type transfer struct {
	shared  []model.File // the same for every task; read once
	each    []Template   // expanded and read per task
	returns []Template
}

// newTransfer parses the file names and reads the files that are the same for every task.
func newTransfer(send, returns []string) (transfer, error) {
	var t transfer
	var errs []error
	for _, name := range send {
		if !placeholders.MatchString(name) {
			f, err := readFile(name)
			t.shared, errs = append(t.shared, f), append(errs, err)
			continue
		}
		tmpl, err := parsePlaceholders(name)
		t.each, errs = append(t.each, tmpl), append(errs, err)
	}
	for _, name := range returns {
		tmpl, err := parsePlaceholders(name)
		t.returns, errs = append(t.returns, tmpl), append(errs, err)
	}
	if n := fileBytes(t.shared); n > tasksched.MaxTaskFileBytes {
		errs = append(errs, fmt.Errorf("transfer: %w: %d bytes for each task, the limit is %d",
			model.ErrInvalid, n, tasksched.MaxTaskFileBytes))
	}
	return t, errors.Join(errs...)
}

// files returns the shared files followed by the task's own.
func (t *transfer) files(inputs []string, seq int, slot string) ([]model.File, error) {
	out := slices.Clip(t.shared)
	for _, tmpl := range t.each {
		f, err := readFile(tmpl.Expand(inputs, seq, slot))
		if err != nil {
			return nil, err
		}
		out = append(out, f)
	}
	return out, nil
}

// returnNames returns the names of the files that a task must send back.
func (t *transfer) returnNames(inputs []string, seq int, slot string) ([]string, error) {
	var names []string
	for _, tmpl := range t.returns {
		name := tmpl.Expand(inputs, seq, slot)
		if !filepath.IsLocal(name) {
			return nil, fmt.Errorf("return %q: %w: must be a relative path below the current directory",
				name, model.ErrInvalid)
		}
		names = append(names, filepath.Clean(name))
	}
	return names, nil
}

// storeReturned writes the named files below the current directory and ignores any others that the
// worker sent. It returns the first error.
func storeReturned(names []string, files []model.File) (first error) {
	for _, name := range names {
		err := errors.New("not sent by the worker, which may run an older version of Hearth")
		if i := slices.IndexFunc(files, func(f model.File) bool { return f.Name == name }); i >= 0 {
			err = storeFile(&files[i])
		}
		if err != nil && first == nil {
			first = fmt.Errorf("return %q: %w", name, err)
		}
	}
	return first
}

// storeFile replaces a file atomically. Symlinks cannot lead it out of the current directory.
func storeFile(f *model.File) error {
	root, err := os.OpenRoot(".")
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // a directory handle
	if err := root.MkdirAll(filepath.Dir(f.Name), 0o777); err != nil {
		return err
	}
	temp := filepath.Join(filepath.Dir(f.Name), ".hearth-run-"+rand.Text())
	if err = root.WriteFile(temp, f.Data, fs.FileMode(f.Mode).Perm()); err == nil {
		err = root.Rename(temp, f.Name)
	}
	if err != nil {
		_ = root.Remove(temp) // it may not exist
	}
	return err
}

// ownBytes returns the size of a task's files, excluding the shared ones.
func (t *transfer) ownBytes(files []model.File) int { return fileBytes(files[len(t.shared):]) }

func fileBytes(files []model.File) int {
	n := 0
	for i := range files {
		n += len(files[i].Data)
	}
	return n
}

// readFile reads a file to transfer. As with rsync, it keeps its relative path, or the part after
// "/./". Errors wrap model.ErrInvalid.
func readFile(name string) (model.File, error) {
	fail := func(err error) (model.File, error) {
		return model.File{}, fmt.Errorf("transfer %q: %w: %w", name, model.ErrInvalid, err)
	}
	into := name
	if _, after, ok := strings.Cut(name, "/./"); ok {
		into = after
	}
	if !filepath.IsLocal(into) {
		return fail(errors.New("must be below the current directory; write /dir/./file to copy /dir/file as file"))
	}
	f, err := os.Open(name)
	if err != nil {
		return fail(err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return fail(err)
	}
	if !st.Mode().IsRegular() {
		return fail(errors.New("not a regular file"))
	}
	data, err := io.ReadAll(io.LimitReader(f, wire.MaxTransferBytes+1))
	if err != nil {
		return fail(err)
	}
	if len(data) > wire.MaxTransferBytes {
		return fail(fmt.Errorf("file exceeds %d bytes", wire.MaxTransferBytes))
	}
	return model.File{Name: filepath.Clean(into), Mode: uint32(st.Mode().Perm()), Data: data}, nil
}
