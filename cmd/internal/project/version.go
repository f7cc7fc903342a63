package project

import (
	"archive/zip"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
)

// version describes a project as it was packed. A notebook passes it on to its server, and to ServeScans.
type version struct {
	Dir string `json:"dir"`
	// Files describes each path of the archive and of its list of what was left out, as ProjectMirror.java expects.
	// A file is "SIZE MTIME", with the time in nanoseconds, and " CRC32" follows if it was sent. A directory is "".
	Files map[string]string `json:"files"`
	// Unwatched has the paths that are neither sent nor listed as left out, such as virtual environments.
	Unwatched []string `json:"unwatched"`
}

// unreadable describes a file that has no size or time, such as a broken link.
const unreadable = "0 0"

// WriteVersion describes the zip file that Write has created at archive, in a JSON file at location. The description
// cannot be part of the archive, because its modification times would make equal projects differ.
func (a *Archive) WriteVersion(archive, location string) error {
	packed, err := zip.OpenReader(archive)
	if err != nil {
		return err
	}
	defer func() { _ = packed.Close() }()
	leftOut, err := fs.ReadFile(packed, projectzip.LeftOutFile)
	if err != nil {
		return err
	}
	v := version{Dir: a.Rules.dir, Files: map[string]string{}}
	for _, name := range a.Listing.LeftOut(ToolState, BadName) {
		v.Unwatched = append(v.Unwatched, asLine(name))
	}
	for name := range strings.Lines(string(leftOut)) {
		v.addLeftOut(strings.TrimSuffix(name, "\n"))
	}
	listed := map[string]int64{}
	for _, e := range a.Listing {
		listed[e.Name] = e.modTime
	}
	for _, file := range packed.File {
		if file.Name != projectzip.LeftOutFile { // a change of this list needs no new session
			v.addSent(file, listed)
		}
	}
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(location, data, 0o600)
}

// addSent prefers the listing's time, which is from before the file was read, so that a scan notices an edit during the
// packing. The listing lacks the files that come from the build of a package.
func (v *version) addSent(file *zip.File, listed map[string]int64) {
	if strings.HasSuffix(file.Name, "/") {
		v.Files[file.Name] = ""
		return
	}
	modTime, ok := listed[file.Name]
	if !ok {
		if info, err := os.Stat(filepath.Join(v.Dir, file.Name)); err == nil {
			modTime = info.ModTime().UnixNano()
		}
	}
	v.Files[file.Name] = withChecksum(stamp(file.FileInfo().Size(), modTime), file.CRC32)
}

func (v *version) addLeftOut(name string) {
	switch {
	case strings.HasSuffix(name, "/"+projectzip.Unlisted):
		v.Files[name], v.Files[strings.TrimSuffix(name, projectzip.Unlisted)] = "", ""
	case strings.HasSuffix(name, "/"):
		v.Files[name] = ""
	default:
		v.Files[name] = describe(filepath.Join(v.Dir, name))
	}
}

// describe returns the description of what a path has now, without a checksum. It follows links.
func describe(location string) string {
	info, err := os.Stat(location)
	switch {
	case err != nil:
		return unreadable
	case info.IsDir():
		return ""
	}
	return stamp(info.Size(), info.ModTime().UnixNano())
}

func stamp(size, modTime int64) string {
	return strconv.FormatInt(size, 10) + " " + strconv.FormatInt(modTime, 10)
}

func withChecksum(description string, checksum uint32) string {
	return description + " " + strconv.FormatUint(uint64(checksum), 10)
}

func withoutChecksum(description string) string {
	if strings.Count(description, " ") < 2 {
		return description
	}
	return description[:strings.LastIndex(description, " ")]
}
