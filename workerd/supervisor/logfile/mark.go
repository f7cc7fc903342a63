//go:build linux

package logfile

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// MarkSuffix names the symbolic link next to a log whose target is the text of its Mark. Unlike a file, a
// link can be written on a full volume, and reading it cannot block.
const MarkSuffix = "-rotated"

// maxMarkOffset bounds a forged mark.
const maxMarkOffset = 1 << 58

// Mark gives a log offsets that survive rotation. It is written before the files are renamed.
type Mark struct {
	Inode uint64 // of the newest complete file
	End   int64  // the bytes of output up to the end of that file
}

// ParseMark returns the zero Mark if text is not valid.
func ParseMark(text string) (m Mark) {
	if _, err := fmt.Sscanf(text, "%d:%d", &m.Inode, &m.End); err != nil || m.End < 0 || m.End > maxMarkOffset {
		return Mark{}
	}
	return m
}

// Start returns the offset in the process's whole output at which the oldest remaining file of a log begins. files
// are ordered oldest first.
func (m Mark) Start(files []fs.FileInfo) int64 {
	start := m.End
	for _, f := range files {
		start -= f.Size()
		if inode(f) == m.Inode {
			return max(0, start)
		}
	}
	return m.End
}

func inode(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }

// markComplete writes the Mark for the current file, which is about to be rotated. Readers need it to keep their
// offsets once older files are deleted.
func (l *logFile) markComplete() {
	info, err := l.f.Stat()
	if err != nil {
		return
	}
	if inode(info) != l.mark.Inode { // otherwise the last rotation failed
		l.markedStart = l.mark.End
	}
	l.mark = Mark{inode(info), l.markedStart + info.Size()}
	temp := l.path + MarkSuffix + ".new"
	if os.Symlink(fmt.Sprintf("%d:%d", l.mark.Inode, l.mark.End), temp) == nil {
		_ = os.Rename(temp, l.path+MarkSuffix)
	}
}
