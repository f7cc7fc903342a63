//go:build linux

package leftfiles

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// Limits of one walk.
const (
	maxEntries = 500_000
	maxDepth   = 64 // each level holds a file descriptor
)

// isPrivate reports whether a path is Hearth's own. Some of these files hold credentials.
func isPrivate(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if strings.HasPrefix(part, ".hearth") && part != api.ExecutorProjectDir {
			return true
		}
	}
	return workdir.IsOutput(name)
}

// isLeftOutList reports whether a path is the list of what the job's project lacks. That is the only private file that
// the owner may read, and a list of files has it only on request.
func isLeftOutList(name string) bool {
	return name == projectzip.LeftOutFile || name == api.ExecutorProjectDir+"/"+projectzip.LeftOutFile
}

// isStaging reports whether Spark keeps uncommitted files in a directory. A write removes that directory when it ends.
func isStaging(base string) bool {
	return base == "_temporary" || strings.HasPrefix(base, ".spark-staging-") ||
		strings.HasPrefix(base, ".hive-staging")
}

// isNoise reports whether a path is a by-product of Python or Spark. It is listed only if the user names it.
func isNoise(name string) bool {
	base := path.Base(name)
	switch {
	case base == "__pycache__", base == "_temporary":
		return true
	case name == "derby.log", name == "metastore_db", strings.HasPrefix(name, "artifacts/spark-"):
		return true
	}
	return strings.HasPrefix(base, ".") && strings.HasSuffix(base, ".crc")
}

// walker visits the regular files in a process's directory.
type walker struct {
	only string // if set, the one file or directory to visit
	// visit gets a file's open directory, and its path from the top. It returns false to end the walk.
	visit func(parent *os.File, name string, st *unix.Stat_t) bool

	unfinished []string // the directories that contain a staging directory, also those above only

	top        unix.Stat_t
	entries    int
	stopped    bool
	incomplete bool
}

// walk reports whether it has seen everything.
func (w *walker) walk(ctx context.Context, dir *os.File) (complete bool) {
	if unix.Fstat(int(dir.Fd()), &w.top) != nil {
		return false
	}
	w.enter(ctx, dir, ".")
	return !w.stopped && !w.incomplete
}

func (w *walker) enter(ctx context.Context, parent *os.File, name string) {
	dir, err := jobfile.OpenNoFollow(parent, path.Base(name), unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		w.noteError(err)
		return
	}
	defer dir.Close()
	var st unix.Stat_t
	if unix.Fstat(int(dir.Fd()), &st) != nil || st.Uid != w.top.Uid || st.Dev != w.top.Dev {
		return // the job has moved another user's directory here, or mounted something
	}
	for err == nil && !w.stopped {
		var names []string
		names, err = dir.Readdirnames(1024)
		for _, base := range names {
			w.entries++
			if w.stopped || w.entries > maxEntries || ctx.Err() != nil {
				w.stopped = true
				return
			}
			w.examine(ctx, dir, path.Join(name, base))
		}
	}
	w.noteError(err)
}

func (w *walker) examine(ctx context.Context, parent *os.File, name string) {
	named := strings.HasPrefix(w.only+"/", name+"/")
	selected := w.only == "" || strings.HasPrefix(name+"/", w.only+"/")
	isOutput := selected && !isNoise(name)
	wanted := named || isOutput
	if isStaging(path.Base(name)) && !named {
		w.unfinished = append(w.unfinished, path.Dir(name))
	}
	leadsToList := named && isLeftOutList(w.only)
	hidden := isPrivate(name) && !leadsToList
	if !wanted || hidden {
		return
	}
	var st unix.Stat_t
	err := unix.Fstatat(int(parent.Fd()), path.Base(name), &st, unix.AT_SYMLINK_NOFOLLOW)
	switch {
	case err != nil:
		w.noteError(err)
	case len(name) > api.MaxFilePath || strings.Count(name, "/") >= maxDepth:
		w.incomplete = true
	case st.Mode&unix.S_IFMT == unix.S_IFDIR:
		w.enter(ctx, parent, name)
	case st.Mode&unix.S_IFMT == unix.S_IFREG && selected:
		w.stopped = !w.visit(parent, name, &st)
	}
}

func (w *walker) noteError(err error) {
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) {
		w.incomplete = true
	}
}
