package projectzip

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"syscall"
)

const (
	// Name is the artifact that a worker extracts into the directory of a process.
	Name = ".hearth-project.zip"
	// SparkAlias is the directory into which Spark extracts the archive on an executor. A read-only copy is there too.
	SparkAlias = ".hearth-project"
	// SupportDir holds what Hearth adds to the user's files. Python finds the project if this is in PYTHONPATH.
	SupportDir = ".hearth"
	// LeftOutFile has a line for each path that the user's directory has and the archive lacks. A directory's name
	// ends with a slash, which Unlisted follows if its contents have no lines.
	LeftOutFile = SupportDir + "/left-out"
	// Unlisted ends a line of LeftOutFile.
	Unlisted = "**"

	// MaxEntries limits the number of files and directories.
	MaxEntries = 50_000
	// MaxBytes limits the total size after extraction.
	MaxBytes = 4 << 30

	maxNameBytes    = 1024
	copyBufferBytes = 64 << 10
	// maxIndexBytes limits the zip file's central directory, which package zip keeps in memory.
	maxIndexBytes = 16 << 20
)

var reserved = regexp.MustCompile(
	`^(\.hearth-[^/]*|std(out|err)(\.\d[^/]*|\.new|-rotated)?|hearth-resources\.json)(/|$)`)

// Reserved reports whether a worker uses this path in the directory of a process.
func Reserved(name string) bool { return reserved.MatchString(name) }

// Extract unpacks the file Name in dir into the directory target, to which no other process may have access yet. A file
// that already exists is kept. The archive is not trusted: it can create only regular files and directories, within
// the limits above.
func Extract(ctx context.Context, dir, target string) error {
	root, err := os.OpenRoot(target)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	file, err := os.OpenInRoot(dir, Name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	entries, err := readIndex(file)
	if err != nil {
		return err
	}
	x := extractor{root: root, buffer: make([]byte, copyBufferBytes)}
	defer x.closeParent()
	for _, entry := range entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := x.extract(entry); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// readIndex returns the entries of an archive if all are valid.
func readIndex(file *os.File) ([]*zip.File, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	source := &limitedReaderAt{file: file, left: maxIndexBytes}
	archive, err := zip.NewReader(source, info.Size())
	if err != nil {
		return nil, err
	}
	if len(archive.File) > MaxEntries {
		return nil, errTooLarge
	}
	source.left = info.Size() // entries that overlap would read more
	left := uint64(MaxBytes)
	for _, entry := range archive.File {
		name := strings.TrimSuffix(entry.Name, "/")
		if !fs.ValidPath(name) || len(name) > maxNameBytes || Reserved(name) {
			return nil, fmt.Errorf("the name %.100q is not allowed", name)
		}
		if entry.UncompressedSize64 > left { // package zip reads no more than this size
			return nil, errTooLarge
		}
		left -= entry.UncompressedSize64
	}
	return archive.File, checkFreeSpace(file, MaxBytes-left)
}

// checkFreeSpace keeps a worker that runs as root from filling the blocks that are reserved for root.
func checkFreeSpace(file *os.File, bytes uint64) error {
	var volume syscall.Statfs_t
	if err := syscall.Fstatfs(int(file.Fd()), &volume); err != nil {
		return err
	}
	if float64(bytes) > float64(volume.Bavail)*float64(volume.Bsize) {
		return fmt.Errorf("its %d MiB exceed the free space of the worker's disk; send less data", bytes>>20)
	}
	return nil
}

// extractor creates the entries of one archive. An array extracts its project once for each index, so the extractor
// shares a buffer among the entries, and keeps the directory of the last entry open for the next.
type extractor struct {
	root       *os.Root
	buffer     []byte
	parent     *os.Root // nil if none is open
	parentName string
}

// extract creates no parents, so that MaxEntries also limits the directories.
func (x *extractor) extract(entry *zip.File) error {
	if dir, ok := strings.CutSuffix(entry.Name, "/"); ok {
		return x.root.Mkdir(dir, 0o700)
	}
	if err := x.openParent(path.Dir(entry.Name)); err != nil {
		return err
	}
	in, err := entry.Open()
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	// O_NONBLOCK means nothing for a regular file, but saves package os four system calls.
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL | syscall.O_NONBLOCK
	out, err := x.parent.OpenFile(path.Base(entry.Name), flags, 0o600|entry.Mode()&0o100)
	if err != nil {
		return fmt.Errorf("create %q: %w", entry.Name, err)
	}
	// The struct hides the file's ReadFrom, which would allocate its own buffer.
	_, err = io.CopyBuffer(struct{ io.Writer }{out}, io.LimitReader(in, MaxBytes), x.buffer)
	return errors.Join(err, out.Close())
}

func (x *extractor) openParent(name string) (err error) {
	if x.parent == nil || x.parentName != name {
		x.closeParent()
		x.parentName = name
		x.parent, err = x.root.OpenRoot(name)
	}
	return err
}

func (x *extractor) closeParent() {
	if x.parent != nil {
		_ = x.parent.Close()
	}
}

var errTooLarge = fmt.Errorf("a project may have at most %d files and %d GiB", MaxEntries, MaxBytes>>30)

// limitedReaderAt fails once it has read a total of left bytes.
type limitedReaderAt struct {
	file io.ReaderAt
	left int64
}

func (r *limitedReaderAt) ReadAt(p []byte, offset int64) (int, error) {
	if r.left < 0 {
		return 0, errTooLarge
	}
	n, err := r.file.ReadAt(p, offset)
	r.left -= int64(n)
	return n, err
}
