//go:build linux

package logfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Options configures a Stream.
type Options struct {
	// MaxBytes is the size at which the file is rotated. With 0, there is no limit, and unless
	// Masked is set, the process writes directly to the file.
	MaxBytes int64
	// KeepFiles is the number of files to keep, including the current one.
	KeepFiles int
	// Account, if set, owns the files and the pipe. A process of another user needs that to open /dev/stdout.
	Account *Account
	// Masked lists the secrets to replace in the output.
	Masked []string
}

// Account is a user and group ID.
type Account struct{ UID, GID int }

// logFile is a size-rotated output file. It is not safe for concurrent use.
type logFile struct {
	path        string
	account     *Account
	maxBytes    int64 // 0 means never rotate
	keepFiles   int
	f           *os.File // nil after a failed reopen
	size        int64
	lost        int64 // bytes dropped since the last successful write
	atLineStart bool  // the last byte written ended a line
	mark        Mark
	markedStart int64 // offset in the whole output of the file that mark names
}

// openLog opens path for appending. It rejects symlinks and special files, because the directory
// may be writable by an untrusted user.
func openLog(path string, opts Options) (*logFile, error) {
	l := &logFile{path: path, account: opts.Account, maxBytes: opts.MaxBytes, keepFiles: opts.KeepFiles}
	l.atLineStart = true
	if err := l.open(); err != nil {
		return nil, fmt.Errorf("open output file: %w", err)
	}
	return l, nil
}

// open opens the log file for appending, and creates it for l.account if necessary. The supervisor may be root and the
// process controls the directory, so open refuses symlinks, special files and files of other users.
func (l *logFile) open() error {
	flags := os.O_WRONLY | os.O_APPEND | unix.O_NOFOLLOW | unix.O_NONBLOCK
	f, err := os.OpenFile(l.path, flags|os.O_CREATE|os.O_EXCL, 0o600)
	created := err == nil
	if errors.Is(err, fs.ErrExist) {
		f, err = os.OpenFile(l.path, flags, 0)
	}
	if err != nil {
		return err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = fmt.Errorf("%s is not a regular file", l.path)
	case l.account == nil:
	case created:
		err = f.Chown(l.account.UID, l.account.GID)
	case int(info.Sys().(*syscall.Stat_t).Uid) != l.account.UID: // the process moved it here
		err = fmt.Errorf("%s belongs to another user", l.path)
	}
	if err == nil {
		// The process may inherit this file description and expects blocking I/O.
		err = unix.SetNonblock(int(f.Fd()), false)
	}
	if err != nil {
		_ = f.Close()
		return err
	}
	l.f, l.size = f, info.Size()
	return nil
}

// write appends p, rotating at line boundaries where possible. It never fails, because a full disk
// must not block or kill the process. Dropped bytes are counted and noted in the file once writes
// succeed again.
func (l *logFile) write(p []byte) {
	for len(p) > 0 {
		n := l.bytesThatFit(p)
		if n == 0 {
			l.rotate()
			continue
		}
		l.put(p[:n])
		p = p[n:]
	}
}

// bytesThatFit returns how many bytes of p go into the current file, or 0 if it must be rotated first. It ends the file
// at a line break if it can, and splits a line only if that has already begun in this file or is longer than a file.
func (l *logFile) bytesThatFit(p []byte) int {
	room := l.maxBytes - l.size
	if l.maxBytes == 0 || int64(len(p)) <= room {
		return len(p)
	}
	if room <= 0 {
		if l.size == 0 {
			return len(p)
		}
		return 0
	}
	if end := bytes.LastIndexByte(p[:room], '\n') + 1; end > 0 {
		return end
	}
	if l.atLineStart && l.size > 0 {
		return 0 // start the line in the next file
	}
	return int(room)
}

// put appends p to the current file. If that fails, for example on a full disk, it drops p so that the process is not
// blocked. The next write that succeeds begins with a note of how many bytes were lost.
func (l *logFile) put(p []byte) {
	if l.f == nil && l.open() != nil {
		l.lost += int64(len(p))
		l.size += int64(len(p)) // count it anyway, so that write makes progress
		return
	}
	if l.lost > 0 {
		note := fmt.Sprintf("[hearth: %d bytes of output could not be written and are lost]\n", l.lost)
		if _, err := l.f.WriteString(note); err == nil {
			l.size += int64(len(note))
			l.lost = 0
		}
	}
	n, err := l.f.Write(p)
	l.size += int64(n)
	if err != nil {
		l.lost += int64(len(p) - n)
		l.size += int64(len(p) - n)
	}
	l.atLineStart = p[len(p)-1] == '\n'
}

// rotate starts a new file. The current one becomes PATH.1, the older ones move up by one, and the oldest is dropped.
// On failure the current file may grow by another maxBytes.
func (l *logFile) rotate() {
	if l.f != nil {
		l.markComplete()
		defer l.f.Close() // last, so that the new file cannot reuse the inode number that the mark names
		l.f = nil
	}
	var err error
	if l.keepFiles == 1 {
		err = os.Remove(l.path)
	} else {
		for i := l.keepFiles - 1; i >= 1; i-- {
			if e := os.Rename(l.generation(i-1), l.generation(i)); !errors.Is(e, fs.ErrNotExist) {
				err = errors.Join(err, e)
			}
		}
	}
	openErr := l.open() // put retries on failure
	if err != nil || openErr != nil {
		l.size = 0
	}
	l.atLineStart = true
}

// generation returns the path of the file that has been rotated i times.
func (l *logFile) generation(i int) string {
	if i == 0 {
		return l.path
	}
	return l.path + "." + strconv.Itoa(i)
}

func (l *logFile) close() {
	if l.f != nil {
		_ = l.f.Close()
		l.f = nil
	}
}
