package download

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
)

// item is what a download puts in place with one rename: a single file, a dataset, or the part of a dataset that the
// user has named.
type item struct {
	name      string // relative to the destination
	isDataset bool
	files     []File // several processes may have left a file of the same name

	staged  string            // where the transfer writes the item
	digests map[string]digest // of the staged files, by name; nil until the transfer starts
	local   localState
	failed  bool
}

type digest [sha256.Size]byte

// localState says what the destination has under an item's name.
type localState int

const (
	absent localState = iota
	identical
	different
	emptyDirs // a directory tree without files, which a dataset may replace without loss
)

// group divides files into items. paths are the user's selection.
func group(files []File, paths []string) (items []*item, err error) {
	roots := map[string]bool{}
	for _, f := range files {
		roots[selectedRoot(f, paths)] = true
	}
	byName, writer := map[string]*item{}, map[*item]File{}
	for _, f := range files {
		name := f.Name()
		for dir := name; dir != "."; dir = path.Dir(dir) { // the outermost root wins, so that items never overlap
			if roots[dir] {
				name = dir
			}
		}
		it := byName[name]
		if it == nil {
			it = &item{name: name, isDataset: roots[name]}
			byName[name], items = it, append(items, it)
		}
		it.files = append(it.files, f)
		if f.Dataset == "" || !it.isDataset {
			continue
		}
		other, ok := writer[it]
		if ok && other.Process != f.Process {
			return nil, fmt.Errorf("several processes have written the dataset %q; "+
				"select one, as in `hearth job download %s`", name, f.Process)
		}
		writer[it] = f
	}
	return items, nil
}

// selectedRoot returns the directory of f's dataset, or of the part of it that paths select. It returns "" if f is
// outside datasets, or is selected only by its own name.
func selectedRoot(f File, paths []string) string {
	if f.Dataset == "" || len(paths) == 0 {
		return f.Dataset
	}
	widest := f.Name()
	for _, name := range paths {
		if f.Within(name) && len(name) < len(widest) {
			widest = name
		}
	}
	switch {
	case widest == f.Name():
		return ""
	case len(widest) > len(f.Dataset):
		return widest
	}
	return f.Dataset
}

// inspect sets it.local. It returns an error if something is in the way that a download must never replace. Before the
// transfer it can compare only names and sizes, so the state identical is provisional.
func (it *item) inspect(root *os.Root) error {
	if _, err := existingDir(root, path.Dir(it.name)); err != nil {
		return err
	}
	info, err := root.Lstat(it.name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		it.local = absent
	case err != nil:
		return err
	case it.isDataset && info.IsDir():
		return it.inspectDir(root)
	case !info.Mode().IsRegular():
		return errors.New("a local link or directory has this name; move it, or pass another --out")
	case !it.isDataset && it.matches(root, it.files[0], info):
		it.local = identical
	default:
		it.local = different
	}
	return nil
}

// inspectDir is inspect for a local directory. The worker decides what counts as a dataset, so inspectDir refuses the
// directories that are evidently something else.
func (it *item) inspectDir(root *os.Root) error {
	current, err := os.Stat(".")
	if err != nil {
		return err
	}
	wanted := map[string]File{}
	for _, f := range it.files {
		wanted[f.Name()] = f
	}
	const refusal = "the local directory contains %s, so it is never replaced as a dataset; pass another --out"
	var found, matching int
	err = fs.WalkDir(root.FS(), it.name, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := root.Lstat(name)
		switch {
		case err != nil:
			return err
		case strings.EqualFold(entry.Name(), ".git"):
			return fmt.Errorf(refusal, ".git")
		case os.SameFile(info, current):
			return fmt.Errorf(refusal, "the current directory")
		case info.IsDir():
			return nil
		}
		f, ok := wanted[name]
		if ok && matching == found && it.matches(root, f, info) { // one difference makes further hashing pointless
			matching++
		}
		found++
		return nil
	})
	switch {
	case found == 0:
		it.local = emptyDirs
	case matching == found && found == len(wanted):
		it.local = identical
	default:
		it.local = different
	}
	return err
}

// matches reports whether a local file has the size of f and, after the transfer, its content.
func (it *item) matches(root *os.Root, f File, local fs.FileInfo) bool {
	if !local.Mode().IsRegular() || local.Size() != f.Size {
		return false
	}
	if it.digests == nil {
		return true
	}
	file, err := root.Open(f.Name())
	if err != nil {
		return false
	}
	defer file.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return err == nil && digest(hash.Sum(nil)) == it.digests[f.Name()]
}

// existingDir returns dir, or else the deepest directory above it that exists. A link or a file on the way is an
// error, also a link that stays within root.
func existingDir(root *os.Root, dir string) (string, error) {
	deepest := "."
	for part := range strings.SplitSeq(dir, "/") {
		next := path.Join(deepest, part)
		info, err := root.Lstat(next)
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		if err != nil || !info.IsDir() {
			return "", cmp.Or(err, fmt.Errorf("the local %q is a link or a file; move it, or pass another --out", next))
		}
		deepest = next
	}
	return deepest, nil
}

// checkParts refuses to add single part files to a directory that has other part files. Their names differ, so nothing
// would be overwritten, but a reader could get the rows of two runs.
func checkParts(root *os.Root, items []*item) error {
	const prefix = "part-"
	parts, dirs := map[string]bool{}, map[string]bool{}
	for _, it := range items {
		if !it.isDataset && strings.HasPrefix(path.Base(it.name), prefix) {
			parts[it.name], dirs[path.Dir(it.name)] = true, true
		}
	}
	for dir := range dirs {
		entries, _ := fs.ReadDir(root.FS(), dir) // it is usually missing
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), prefix) && !parts[path.Join(dir, e.Name())] {
				return fmt.Errorf("%q has part files that are not in this download, and Spark would read them all; "+
					"omit --out to download into a new directory", path.Join(root.Name(), dir))
			}
		}
	}
	return nil
}
