package project

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
)

// maxLeftOutEntries bounds the names that are listed from the directories that are left out.
const maxLeftOutEntries = 5_000

// leftOutNames returns the paths that this machine has and the cluster lacks, so that Spark can refuse to take the
// rest of a dataset for the whole (ADR 0045). It lists the contents of directories too, because a program may create
// out/new although Git ignores out/, but must not append to out/old. A directory that is too large for that appears
// as DIR/**, and Spark assumes that it may hold any path.
func (a *Archive) leftOutNames() (names []string) {
	for _, name := range a.Listing.LeftOut(Credentials, Downloaded) {
		if strings.HasSuffix(name, "/") {
			name += projectzip.Unlisted
		}
		names = append(names, name)
	}
	queue := a.Listing.LeftOut(Ignored, Excluded, OutsideLink, Unreadable, BadNotebook)
	room := maxLeftOutEntries
	for i := 0; i < len(queue); i++ { // breadth first, so that one deep tree does not hide the others
		name := queue[i]
		if !strings.HasSuffix(name, "/") {
			names = append(names, name)
			continue
		}
		children, complete := a.Rules.childrenOf(name, room)
		if !complete {
			names = append(names, name+projectzip.Unlisted)
			continue
		}
		names = append(names, name)
		queue = append(queue, children...)
		room -= len(children)
	}
	for i, name := range names {
		names[i] = asLine(name)
	}
	return names
}

// asLine makes a name one line of UTF-8.
func asLine(name string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(strings.ReplaceAll(name, "\n", "?"), "\r", "?"), "?")
}

// childrenOf lists a directory without its hidden entries. complete is false if that fails, or if it has more than
// limit entries.
func (r *Rules) childrenOf(dir string, limit int) (names []string, complete bool) {
	file, err := os.Open(filepath.Join(r.dir, dir))
	if err != nil {
		return nil, false
	}
	defer func() { _ = file.Close() }()
	bases, err := file.Readdirnames(limit + 1)
	if errors.Is(err, io.EOF) {
		return nil, true
	}
	if err != nil || len(bases) > limit {
		return nil, false
	}
	slices.Sort(bases)
	for _, base := range bases {
		if strings.HasPrefix(base, ".") {
			continue
		}
		name := dir + base
		if info, err := os.Stat(filepath.Join(r.dir, name)); err == nil && info.IsDir() {
			name += "/"
		}
		names = append(names, name)
	}
	return names, true
}
