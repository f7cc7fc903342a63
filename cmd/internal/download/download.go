package download

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Source is the part of client.Client that a download needs.
type Source interface {
	ReadLog(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error
}

// File is a file of one process.
type File struct {
	api.JobFile
	Process model.ExecutorRef
}

// Within reports whether f is the file with that name, or is below that directory.
func (f File) Within(name string) bool { return strings.HasPrefix(f.Name()+"/", name+"/") }

// HiddenEntry returns the part of f's name by which it could configure the user's tools, such as .envrc or lib/.git,
// or else "".
func (f File) HiddenEntry() string {
	parts := strings.Split(f.Name(), "/")
	if strings.HasPrefix(parts[0], ".") {
		return parts[0]
	}
	git := slices.IndexFunc(parts, func(part string) bool { return strings.EqualFold(part, ".git") })
	return path.Join(parts[:git+1]...)
}

// List returns the files of a process at or below a path, or all of them if that is empty. It never returns a part.
func List(ctx context.Context, c Source, process model.ExecutorRef, below string) ([]File, error) {
	var list []byte
	req := api.LogRequest{Ref: process, Stream: api.LogFileList, Path: below}
	err := c.ReadLog(ctx, req, func(chunk api.LogChunk) error {
		if chunk.Offset == 0 { // also after a failover
			list = nil
		}
		list = append(list, chunk.Data...)
		if chunk.Truncated || len(list) > api.MaxFileList {
			return fmt.Errorf("%s has too many files to list, or a directory that is unreadable or too deep; "+
				"name the paths that you need", process)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	listed, err := api.ParseFileList(list)
	var files []File
	for _, f := range listed {
		files = append(files, File{JobFile: f, Process: process})
	}
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return files, err
}

// maxFailures is the number of files that may fail before Save gives up.
const maxFailures = 10

// Save copies files into dir, which it creates. Each file appears whole or not at all, and is not executable. A local
// file with other content is an error unless force is set. Of several files with one name, the first wins, and the
// others are errors if they differ. Save returns the names that are now up to date.
func Save(ctx context.Context, c Source, files []File, dir string, force bool) (names []string, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	if err := checkParts(root, files); err != nil {
		return nil, err
	}
	var errs []error
	seen := map[string]bool{}
	for _, f := range files {
		if len(errs) == maxFailures || ctx.Err() != nil {
			errs = append(errs, errors.New("the remaining files were not downloaded"))
			break
		}
		var conflict error
		if seen[f.Name()] {
			conflict = fmt.Errorf("several processes have left different files of this name; "+
				"get this one with `hearth job download %s`", f.Process)
		} else if !force {
			conflict = errors.New("a different local file has this name; pass --force to replace it, or --out DIR")
		}
		if err := saveFile(ctx, c, root, f, conflict); err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", f.Name(), err))
		} else if !seen[f.Name()] {
			names = append(names, f.Name())
		}
		seen[f.Name()] = true
	}
	return names, errors.Join(errs...)
}

// checkParts refuses to add Spark's output to a directory that has the parts of another run. Their names differ, so
// nothing would be overwritten, but a reader would get the rows of both runs.
func checkParts(root *os.Root, files []File) error {
	const prefix = "part-"
	parts, dirs := map[string]bool{}, map[string]bool{}
	for _, f := range files {
		if strings.HasPrefix(path.Base(f.Name()), prefix) {
			parts[f.Name()], dirs[path.Dir(f.Name())] = true, true
		}
	}
	for dir := range dirs {
		entries, _ := fs.ReadDir(root.FS(), dir) // it is usually missing
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), prefix) && !parts[path.Join(dir, e.Name())] {
				return fmt.Errorf("%q has part files that are not in this download, and Spark would read them all; "+
					"pass another --out, or remove them if they are outdated", path.Join(root.Name(), dir))
			}
		}
	}
	return nil
}

// saveFile returns conflict if that is not nil and a different local file is in the way.
func saveFile(ctx context.Context, c Source, root *os.Root, f File, conflict error) error {
	name, dir := f.Name(), path.Dir(f.Name())
	if err := makeDirs(root, dir); err != nil {
		return err
	}
	temp := path.Join(dir, ".hearth-download-"+rand.Text())
	out, err := root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	defer func() { _ = root.Remove(temp) }() // fails after the rename
	digest := sha256.New()
	if err := errors.Join(receive(ctx, c, f, io.MultiWriter(out, digest)), out.Close()); err != nil {
		return err
	}
	local, err := root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case !local.Mode().IsRegular():
		return errors.New("a local link or directory has this name; move it, or pass another --out")
	case local.Size() == f.Size && hasDigest(root, name, digest.Sum(nil)):
		return nil
	case conflict != nil:
		return conflict
	default:
		_ = root.Remove(path.Join(dir, "."+path.Base(name)+".crc")) // Spark would take the new file for corrupt
	}
	return root.Rename(temp, name)
}

// makeDirs is like MkdirAll, but also refuses the links that stay within root.
func makeDirs(root *os.Root, dir string) error {
	if dir == "." {
		return nil
	}
	if err := makeDirs(root, path.Dir(dir)); err != nil {
		return err
	}
	info, err := root.Lstat(dir)
	if err != nil {
		return root.Mkdir(dir, 0o777)
	}
	if !info.IsDir() {
		return fmt.Errorf("the local %q is a link or a file; move it, or pass another --out", dir)
	}
	return nil
}

// receive writes exactly f.Size bytes, or fails.
func receive(ctx context.Context, c Source, f File, w io.Writer) error {
	errMismatch := errors.New("the worker has sent other data than it had listed; try again")
	var got int64
	req := api.LogRequest{Ref: f.Process, Stream: api.LogFile, Path: f.Path, Version: f.Version}
	err := c.ReadLog(ctx, req, func(chunk api.LogChunk) error {
		if chunk.Offset != got || int64(len(chunk.Data)) > f.Size-got {
			return errMismatch
		}
		got += int64(len(chunk.Data))
		_, err := w.Write(chunk.Data)
		return err
	})
	if err == nil && got != f.Size {
		return errMismatch
	}
	return err
}

func hasDigest(root *os.Root, name string, want []byte) bool {
	f, err := root.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	digest := sha256.New()
	_, err = io.Copy(digest, f)
	return err == nil && bytes.Equal(digest.Sum(nil), want)
}
