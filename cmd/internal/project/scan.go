package project

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/git-pkgs/gitignore"

	"github.com/hearthd/hearth/internal/projectzip"
)

const (
	// maxNewEntries bounds how many more entries a scan finds in new directories, because each query waits for a scan.
	maxNewEntries = 5_000
	// maxChecksumBytes is the size of the largest file that a scan reads to tell an edit from a mere touch.
	maxChecksumBytes = 10 << 20
)

// changes has the new description of each changed path, as in version.Files, or nil if the path is gone.
type changes map[string]*string

// ServeScans tells a notebook what has changed in its project, until in or ctx ends. A notebook asks before each query,
// and starting a process takes far longer than scanning a small project, so one process serves all of its requests.
//
// The input is a file of WriteVersion, and then a JSON object for each request. That object has the changes from
// earlier responses that the notebook has dealt with since its last request. The response is one line, with a JSON
// object of all other changes.
func ServeScans(ctx context.Context, in io.Reader, out io.Writer) error {
	done := make(chan error, 1)
	go func() { done <- serveScans(json.NewDecoder(in), json.NewEncoder(out)) }() // nothing can interrupt a read
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-done:
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
}

func serveScans(in *json.Decoder, out *json.Encoder) error {
	var v version
	if err := in.Decode(&v); err != nil {
		return fmt.Errorf("cannot read the project's version: %w", err)
	}
	s := newScanner(v)
	for {
		var accepted changes
		if err := in.Decode(&accepted); err != nil {
			return fmt.Errorf("cannot read a request: %w", err)
		}
		s.accept(accepted)
		if err := out.Encode(s.changes()); err != nil {
			return err
		}
	}
}

// scanner compares a directory with what a notebook knows of it. Unlike Rules.List, it neither runs Git nor opens an
// unchanged file. It needs no reason for leaving a path out, because Spark must hear of those paths too.
type scanner struct {
	dir       string
	known     map[string]string // descriptions without checksums
	unwatched map[string]bool
	toolState *gitignore.Matcher
}

func newScanner(v version) *scanner {
	s := &scanner{
		dir: v.Dir, known: map[string]string{}, unwatched: map[string]bool{}, toolState: matcherOf(toolStatePatterns),
	}
	for name, description := range v.Files {
		if !strings.HasPrefix(name, projectzip.SupportDir+"/") { // only the archive has that directory
			s.known[name] = withoutChecksum(description)
		}
	}
	for _, name := range v.Unwatched {
		s.unwatched[name] = true
	}
	return s
}

func (s *scanner) accept(accepted changes) {
	for name, description := range accepted {
		if description == nil {
			delete(s.known, name)
		} else {
			s.known[name] = withoutChecksum(*description)
		}
	}
}

func (s *scanner) knows(name string) bool {
	_, ok := s.known[name]
	return ok
}

func (s *scanner) changes() changes {
	now, changed := s.scan(), changes{}
	for name := range s.known {
		if _, exists := now[name]; !exists {
			changed[name] = nil
		}
	}
	for name, description := range now {
		before, known := s.known[name]
		if known && before == description {
			continue
		}
		if checksum, ok := checksumOf(filepath.Join(s.dir, name)); ok && description != "" {
			description = withChecksum(description, checksum)
		}
		changed[name] = new(description)
	}
	return changed
}

// scan describes every watched path. It goes breadth first, so that one large new tree does not hide the others.
func (s *scanner) scan() map[string]string {
	now := make(map[string]string, len(s.known))
	queue := []scannedDir{{location: s.dir + "/"}}
	for i := 0; i < len(queue); i++ {
		dir := queue[i].name
		if s.knows(dir + projectzip.Unlisted) {
			now[dir+projectzip.Unlisted] = ""
			continue
		}
		children, subdirs := s.list(queue[i])
		isNew := dir != "" && !s.knows(dir)
		if isNew && len(now)+len(children) > len(s.known)+maxNewEntries {
			now[dir+projectzip.Unlisted] = ""
			continue
		}
		maps.Copy(now, children)
		queue = append(queue, subdirs...)
	}
	return now
}

// scannedDir is a directory to list. Its location ends with a slash, and so does its name, unless that is empty. The
// location cannot be derived from the name, in which asLine may have replaced characters.
type scannedDir struct{ name, location string }

// list describes the watched entries of dir. A directory that cannot be read has no entries, so its files count as
// removed.
func (s *scanner) list(dir scannedDir) (children map[string]string, subdirs []scannedDir) {
	entries, _ := os.ReadDir(dir.location)
	children = make(map[string]string, len(entries))
	for _, entry := range entries {
		name, location, description := dir.name+entry.Name(), dir.location+entry.Name(), ""
		if !entry.IsDir() {
			description = describe(location)
		}
		isDir := description == ""
		if isDir {
			name += "/"
		}
		if !s.knows(name) {
			name = asLine(name)
		}
		if !s.knows(name) && s.skips(name, location, isDir) {
			continue
		}
		children[name] = description
		if isDir {
			subdirs = append(subdirs, scannedDir{name: name, location: location + "/"})
		}
	}
	return children, subdirs
}

// skips reports whether an unknown entry is of no concern to queries. Spark skips hidden files, and Jupyter saves
// notebooks all the time.
func (s *scanner) skips(name, location string, isDir bool) bool {
	isHidden := strings.HasPrefix(path.Base(name), ".")
	return s.unwatched[name] || isHidden || IsNotebook(name) || isToolState(s.toolState, location, isDir)
}

// checksumOf returns false for anything but a small, readable, regular file.
func checksumOf(location string) (checksum uint32, ok bool) {
	info, err := os.Stat(location)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxChecksumBytes {
		return 0, false
	}
	data, err := os.ReadFile(location)
	return crc32.ChecksumIEEE(data), err == nil
}
