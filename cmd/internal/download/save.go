package download

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Options says where Save puts files, and what it may replace.
type Options struct {
	Dir string // Save creates it if it is missing
	// NewDir makes Save create a directory that did not exist before: Dir, or else Dir-2, Dir-3 and so on.
	NewDir bool
	// Paths are those by which the user has selected the files, if any. A path within a dataset limits the replacement
	// to that part.
	Paths []string
	Force bool // replace local files and datasets that differ
	// LeftOut is from ReadLeftOut or NotSent. Force replaces those paths only if they are among Paths.
	LeftOut LeftOut
	// Incomplete means that a list of files has failed. As after any other failure, Save then replaces nothing.
	Incomplete bool
}

// Result says what Save has done, also if it has failed.
type Result struct {
	Dir      string
	Files    []string // the names that are now up to date, relative to Dir
	Replaced []string // the datasets, or parts of datasets, whose local files were deleted
}

// Save copies files that List has returned into a directory. Each file and each dataset appears whole or not at all,
// and no file is executable. Of several files with one name, the first wins, and the others are errors if they differ.
//
// A local file or dataset with other content is an error unless o.Force is set. If a dataset cannot be put in place for
// that or another local reason, Save changes nothing. After any other failure, it adds the files and datasets that are
// complete and new, but replaces none.
func Save(ctx context.Context, c Source, files []File, o Options) (Result, error) {
	result := Result{Dir: o.Dir}
	items, err := group(files, o.Paths)
	if err != nil {
		return result, err
	}
	if o.NewDir {
		result.Dir, err = makeNewDir(o.Dir)
	} else {
		err = os.MkdirAll(o.Dir, 0o700)
	}
	if err != nil {
		return result, err
	}
	if o.NewDir {
		defer func() { _ = os.Remove(result.Dir) }() // succeeds only if nothing was saved
	}
	root, err := os.OpenRoot(result.Dir)
	if err != nil {
		return result, err
	}
	defer func() { _ = root.Close() }()
	s := saver{Options: o, receiver: receiver{source: c}, root: root, id: rand.Text(), stagingDirs: map[string]bool{}}
	saved, err := s.save(ctx, items)
	for _, it := range saved {
		if it.isDataset && it.local == different {
			result.Replaced = append(result.Replaced, it.name)
		}
		result.Files = append(result.Files, slices.Sorted(maps.Keys(it.digests))...)
	}
	return result, errors.Join(err, s.removeStagingDirs())
}

// UnusedName returns the directory that Save would create for Options.NewDir.
func UnusedName(base string) string {
	name := base
	for n := 2; ; n++ {
		if _, err := os.Lstat(name); err != nil {
			return name
		}
		name = fmt.Sprintf("%s-%d", base, n)
	}
}

func makeNewDir(base string) (string, error) {
	for {
		name := UnusedName(base)
		if err := os.Mkdir(name, 0o700); !errors.Is(err, fs.ErrExist) { // another download may be faster
			return name, err
		}
	}
}

// maxFailures is the number of items that may fail before Save gives up.
const maxFailures = 10

var errChanged = errors.New("the dataset has changed during the download; " +
	"try again when the job has finished writing it, or stop the stream that writes it")

// saver is the state of one call of Save.
type saver struct {
	Options
	receiver
	root        *os.Root
	id          string // makes the names of the staging directories unique
	stagingDirs map[string]bool
	errs        []error // of the items that have failed
}

// save returns the items that are now up to date.
func (s *saver) save(ctx context.Context, items []*item) (saved []*item, err error) {
	// The first check spares the user a long transfer that would end in a conflict.
	if err := s.checkLocal(items); err != nil {
		return nil, err
	}
	s.transferAll(ctx, items)
	s.checkUnchanged(ctx, items)
	if err := s.checkLocal(items); err != nil {
		return nil, errors.Join(append(s.errs, err)...)
	}
	mayReplace := len(s.errs) == 0 && !s.Incomplete && ctx.Err() == nil
	var kept int
	for _, it := range items {
		switch {
		case it.failed:
		case it.local == different && !mayReplace:
			kept++
		default:
			saved = append(saved, it)
		}
	}
	if len(s.errs) > maxFailures {
		s.errs = append(s.errs[:maxFailures], errors.New("other files were not downloaded either"))
	}
	if kept > 0 {
		s.errs = append(s.errs, errors.New("no local file was replaced, because the download is incomplete"))
	}
	if err := s.commit(saved); err != nil {
		return nil, errors.Join(append(s.errs, err)...)
	}
	return saved, errors.Join(s.errs...)
}

func (s *saver) fail(it *item, err error) {
	it.failed = true
	s.errs = append(s.errs, fmt.Errorf("%q: %w", it.name, err))
}

// checkLocal inspects the destination. A single file that is in the way fails only its item. The errors that checkLocal
// returns end the download.
func (s *saver) checkLocal(items []*item) error {
	var errs []error
	for _, it := range items {
		if it.failed {
			continue
		}
		err := it.inspect(s.root)
		differs := err == nil && it.local == different
		conflict := differs && !s.Force
		switch {
		case differs && s.Force && s.LeftOut.overlaps(it.name) && !slices.Contains(s.Paths, it.name):
			errs = append(errs, fmt.Errorf("%q was not sent with the job, so the job's version lacks your data; "+
				"to replace it anyway, name it after the job, or omit --out to download into a new directory", it.name))
		case conflict && it.isDataset:
			errs = append(errs, fmt.Errorf("%q: a different local dataset has this name; omit --out to download "+
				"into a new directory, or pass --force to delete the local dataset and replace it", it.name))
		case conflict:
			s.fail(it, errors.New("a different local file has this name; pass --force to replace it, or another --out"))
		case err != nil && it.isDataset:
			errs = append(errs, fmt.Errorf("%q: %w", it.name, err))
		case err != nil:
			s.fail(it, err)
		}
	}
	return errors.Join(append(errs[:min(len(errs), maxFailures)], checkParts(s.root, items))...)
}

func (s *saver) transferAll(ctx context.Context, items []*item) {
	var queue []File
	for _, it := range items {
		if !it.failed {
			queue = append(queue, it.files...)
		}
	}
	gaveUp := false
	for i, it := range items {
		if !gaveUp && ctx.Err() != nil {
			gaveUp = true
			s.errs = append(s.errs, fmt.Errorf("the remaining files were not downloaded: %w", ctx.Err()))
		}
		if gaveUp || len(s.errs) > maxFailures {
			it.failed = true
		}
		if it.failed {
			continue
		}
		if err := s.transfer(ctx, it, i, queue); err != nil {
			s.fail(it, err)
		}
		queue = queue[len(it.files):]
	}
}

// transfer writes an item into a staging directory. That is as close as possible to the item's place, because a rename
// cannot cross a mount point. queue has the files of this item and of all that are still to be transferred.
func (s *saver) transfer(ctx context.Context, it *item, index int, queue []File) error {
	parent, err := existingDir(s.root, path.Dir(it.name))
	if err != nil {
		return err
	}
	staging := path.Join(parent, ".hearth-download-"+s.id)
	if !s.stagingDirs[staging] {
		if err := s.root.Mkdir(staging, 0o700); err != nil {
			return err
		}
		s.stagingDirs[staging] = true
	}
	it.staged, it.digests = path.Join(staging, strconv.Itoa(index)), map[string]digest{}
	for i, f := range it.files {
		hash, next := sha256.New(), queue[i+1:]
		first, isDuplicate := it.digests[f.Name()]
		if isDuplicate {
			err = s.receive(ctx, f, next, hash)
		} else {
			err = s.stageFile(ctx, it, f, next, hash)
		}
		switch {
		case err != nil && it.isDataset:
			return fmt.Errorf("%q: %w", strings.TrimPrefix(f.Name(), it.name+"/"), err)
		case err != nil:
			return err
		case !isDuplicate:
			it.digests[f.Name()] = digest(hash.Sum(nil))
		case first != digest(hash.Sum(nil)) && len(s.errs) <= maxFailures:
			s.errs = append(s.errs, fmt.Errorf("%q: several processes have left different files of this name; "+
				"get this one with `hearth job download %s`", f.Name(), f.Process))
		}
	}
	return nil
}

func (s *saver) stageFile(ctx context.Context, it *item, f File, next []File, hash io.Writer) error {
	name := it.staged + strings.TrimPrefix(f.Name(), it.name)
	if err := s.root.MkdirAll(path.Dir(name), 0o777); err != nil {
		return err
	}
	out, err := s.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	err = s.receive(ctx, f, next, io.MultiWriter(out, hash))
	if err == nil && it.local != absent {
		err = out.Sync() // a power loss must not take both the old and the new copy
	}
	return errors.Join(err, out.Close())
}

// checkUnchanged fails the datasets that have changed on the worker since they were listed. The versions of the files
// cannot show that: a list that was taken during a commit lacks files, although each file in it stays valid.
func (s *saver) checkUnchanged(ctx context.Context, items []*item) {
	changes, errs := map[*listing]map[string]bool{}, map[*listing]error{}
	for _, it := range items {
		for _, f := range it.files {
			if it.failed || !it.isDataset {
				break
			}
			l := f.listing
			if changes[l] == nil && errs[l] == nil {
				changes[l], errs[l] = l.changes(ctx, s.source)
			}
			if errs[l] != nil {
				s.fail(it, fmt.Errorf("check that the dataset has not changed: %w", errs[l]))
			} else if changes[l][it.name] {
				s.fail(it, errChanged)
			}
		}
	}
}

// commit renames the items into place, and what they replace into the staging directories. If a rename fails, commit
// undoes the earlier ones.
func (s *saver) commit(items []*item) error {
	var done []rename
	var checksums []string
	for _, it := range items {
		if it.local == identical {
			continue
		}
		steps := []rename{{from: it.staged, to: it.name}}
		if it.local != absent {
			steps = slices.Insert(steps, 0, rename{from: it.name, to: it.staged + "-old"})
		}
		for _, step := range steps {
			if err := step.apply(s.root); err != nil {
				return errors.Join(fmt.Errorf("%q: %w", it.name, err), s.undo(done))
			}
			done = append(done, step)
		}
		if it.local == different && !it.isDataset {
			checksums = append(checksums, path.Join(path.Dir(it.name), "."+path.Base(it.name)+".crc"))
		}
	}
	for _, name := range checksums {
		_ = s.root.Remove(name) // Spark would take the new file for corrupt
	}
	return nil
}

func (s *saver) undo(done []rename) error {
	var errs []error
	for _, step := range slices.Backward(done) {
		if err := (rename{from: step.to, to: step.from}).apply(s.root); err != nil {
			errs = append(errs, fmt.Errorf("cannot move %q back to %q: %w",
				path.Join(s.root.Name(), step.to), step.from, err))
			clear(s.stagingDirs) // they may have the only copy of the user's files
		}
	}
	return errors.Join(errs...)
}

func (s *saver) removeStagingDirs() error {
	var errs []error
	for dir := range s.stagingDirs {
		if err := s.root.RemoveAll(dir); err != nil {
			errs = append(errs, fmt.Errorf("remove the temporary directory %q: %w", path.Join(s.root.Name(), dir), err))
		}
	}
	return errors.Join(errs...)
}

type rename struct{ from, to string }

// apply refuses a target that exists, such as one that differs from an earlier item only in case on macOS.
func (r rename) apply(root *os.Root) error {
	if err := root.MkdirAll(path.Dir(r.to), 0o777); err != nil {
		return err
	}
	if _, err := root.Lstat(r.to); err == nil {
		return fs.ErrExist
	}
	return root.Rename(r.from, r.to)
}
