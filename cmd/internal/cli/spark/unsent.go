package spark

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// maxUnsentDirectories keeps the list below 10 KiB, because it is a part of the job's spec.
const maxUnsentDirectories = 1_000

// startsWithoutUsersFiles reports whether a job has a writable directory that lacks the files of the current one. A
// project has a list of its own. A schedule's directory is read-only, or its user has chosen --scratch.
func (f *sparkFlags) startsWithoutUsersFiles(props map[string]string) bool {
	return f.Python.Contents == nil && props[sparkconf.Chdir] == "" && !f.Recurring.Scheduled()
}

// unsentDirectories returns jvm.UnsentFile for the directories at the top of dir, or nothing if it has none. It skips
// those that the job gets from archives, which is the value of spark.archives.
func unsentDirectories(dir, archives string) []model.File {
	entries, _ := os.ReadDir(dir) // a program could not have listed that data either
	var lines []string
	for _, entry := range entries {
		isDir := entry.IsDir()
		if entry.Type() == fs.ModeSymlink {
			target, err := os.Stat(filepath.Join(dir, entry.Name()))
			isDir = err != nil || target.IsDir() // a broken link may lead to a disk that is not mounted
		}
		if isDir && !strings.Contains(archives+",", "#"+entry.Name()+",") {
			lines = append(lines, fmt.Sprintf("%x\n", crc32.ChecksumIEEE([]byte(entry.Name()))))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if len(lines) > maxUnsentDirectories {
		lines = []string{"*\n"}
	}
	slices.Sort(lines)
	return []model.File{{Name: jvm.UnsentFile, Mode: 0o600, Data: []byte(strings.Join(lines, ""))}}
}
