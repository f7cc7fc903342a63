package project

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
)

// maxVisited ends the walk through a directory that is evidently no project.
const maxVisited = 10 * projectzip.MaxEntries

// maxLinkedPaths bounds how often links lead into one directory. Each path gets a copy of it, and 22 directories with
// two links each to the next have millions of paths.
const maxLinkedPaths = 200

// Entry is a file or directory of a project.
type Entry struct {
	Name string `json:"name"` // relative to the project; a directory's ends with a slash
	Size int64  `json:"size"` // in bytes; 0 for a directory
	// LeftOut is empty if the entry is sent. The contents of a directory that is left out are not listed.
	LeftOut Reason `json:"left_out,omitempty"`

	modTime int64 // of a file, in nanoseconds
}

// IsDir reports whether the entry is a directory.
func (e Entry) IsDir() bool { return strings.HasSuffix(e.Name, "/") }

// Listing holds the entries of a project. Each directory precedes its contents.
type Listing []Entry

// LeftOut returns the names of the entries that are left out for one of the reasons.
func (l Listing) LeftOut(reasons ...Reason) (names []string) {
	for _, e := range l {
		if slices.Contains(reasons, e.LeftOut) {
			names = append(names, e.Name)
		}
	}
	return names
}

func (l Listing) sentNames() []string { return l.LeftOut("") }

// LeftOutAt returns the entry that is left out and is, contains or matches a path or glob.
func (l Listing) LeftOutAt(pattern string) (Entry, bool) {
	for _, e := range l {
		name := path.Clean(e.Name)
		matches, _ := path.Match(pattern, name)
		covers := matches || within(pattern, name)
		if e.LeftOut != "" && covers {
			return e, true
		}
	}
	return Entry{}, false
}

// Sent returns the number and the total size of the files that are sent.
func (l Listing) Sent() (files int, bytes int64) {
	for _, e := range l {
		if e.LeftOut == "" && !e.IsDir() {
			files++
			bytes += e.Size
		}
	}
	return files, bytes
}

// List applies the rules to the directory. It fails if the files to send exceed what a worker extracts.
func (r *Rules) List() (Listing, error) {
	root, err := os.Stat(r.dir)
	if err != nil {
		return nil, err
	}
	w := walker{Rules: r, linked: map[string]int{}}
	err = w.walk(".", "", false, []fs.FileInfo{root})
	if err := cmp.Or(r.Err(), err); err != nil {
		return nil, err
	}
	_, bytes := w.entries.Sent()
	if bytes > projectzip.MaxBytes || len(w.entries.sentNames()) > projectzip.MaxEntries {
		return nil, r.errTooLarge()
	}
	return w.entries, nil
}

func (r *Rules) errTooLarge() error {
	return fmt.Errorf("%s has more than %d files or %d GiB; --exclude its data or list that in .gitignore, "+
		"and read it from shared storage", r.dir, projectzip.MaxEntries, projectzip.MaxBytes>>30)
}

type walker struct {
	*Rules
	entries Listing
	visited int
	linked  map[string]int // how often links have led into each directory, by its real path
}

// walk lists the contents of dir. inherited is set if dir is entered only for the sake of an included path.
// behindLink is set if a link has led to dir. parents includes dir.
func (w *walker) walk(dir string, inherited Reason, behindLink bool, parents []fs.FileInfo) error {
	children, err := os.ReadDir(filepath.Join(w.dir, dir))
	if err != nil {
		return err
	}
	w.visited += len(children)
	if w.visited > maxVisited {
		return w.errTooLarge()
	}
	for _, child := range children {
		name := path.Join(dir, child.Name())
		f := w.lookUp(name)
		entry := w.inspect(name, f, inherited, behindLink, parents)
		reason := entry.LeftOut
		if entry.IsDir() && w.leadsToIncluded(name) && reason != BadName {
			entry.LeftOut = ""
		}
		w.entries = append(w.entries, entry)
		if !entry.IsDir() || entry.LeftOut != "" {
			continue
		}
		if f.isLink {
			if err := w.countLink(name); err != nil {
				return err
			}
		}
		if err := w.walk(name, reason, behindLink || f.isLink, append(parents, f.info)); err != nil {
			return err
		}
	}
	return nil
}

func (w *walker) countLink(name string) error {
	target, err := filepath.EvalSymlinks(filepath.Join(w.dir, name))
	if err != nil {
		return err
	}
	w.linked[target]++
	if w.linked[target] > maxLinkedPaths {
		return fmt.Errorf("more than %d paths lead to %s through symbolic links, and each would get a copy; "+
			"remove some links, or list them in .gitignore", maxLinkedPaths, target)
	}
	return nil
}

func (w *walker) inspect(name string, f found, inherited Reason, behindLink bool, parents []fs.FileInfo) Entry {
	entry, info := Entry{Name: name, LeftOut: w.checkFound(name, f)}, f.info
	if info != nil && info.IsDir() {
		entry.Name += "/"
	} else if info != nil {
		entry.Size, entry.modTime = info.Size(), info.ModTime().UnixNano()
	}
	isParent := func(parent fs.FileInfo) bool { return os.SameFile(parent, info) }
	switch {
	case entry.LeftOut != "":
	case inherited != "" && !slices.Contains(w.included, name):
		entry.LeftOut = inherited
	case info == nil, !canRead(f.location, info), slices.ContainsFunc(parents, isParent):
		entry.LeftOut = Unreadable
	case behindLink, f.isLink:
		entry.LeftOut = w.checkBehindLink(name)
	}
	return entry
}

// checkBehindLink applies the rules for the real path of a file that is reached through a link to its directory.
func (r *Rules) checkBehindLink(name string) Reason {
	target, _ := filepath.EvalSymlinks(filepath.Join(r.dir, name))
	resolved, _ := filepath.Rel(r.dir, target)
	if resolved == name || r.isIncluded(name) || !filepath.IsLocal(resolved) {
		return ""
	}
	return r.check(resolved)
}

func canRead(location string, info fs.FileInfo) bool {
	if !info.IsDir() && !info.Mode().IsRegular() {
		return false
	}
	file, err := open(location)
	return err == nil && file.Close() == nil
}
