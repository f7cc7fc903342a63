package api

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
)

// These streams carry the files that a process has created or changed in its directory. Only the job's owner may read
// them. They cannot be followed, and are not archived.
const (
	// LogFileSummary is one chunk; see ParseFileSummary. The chunk is empty if there is nothing to download, and
	// missing if the worker did not respond.
	LogFileSummary LogStream = "file-summary"
	// LogFileList lists the files at or below LogRequest.Path; see ParseFileList. Each read starts at offset 0.
	// The last chunk is Truncated if the list is incomplete.
	LogFileList LogStream = "file-list"
	// LogFile is the content of LogRequest.Path. The read fails unless the file has LogRequest.Version throughout.
	// The files of LogRequest.NextFiles may follow.
	LogFile LogStream = "file"
)

// IsFiles reports whether s is one of the streams that carry a process's files.
func (s LogStream) IsFiles() bool { return s == LogFileSummary || s == LogFileList || s == LogFile }

// Limits of the streams that carry files, in bytes.
const (
	MaxFilePath  = 4096
	MaxFileList  = 8 << 20
	MaxNextFiles = 64 << 10
)

// EndOfNextFile follows the content of each file of LogRequest.NextFiles. It confirms that the file had the requested
// version until the worker had read all of it.
const EndOfNextFile byte = 1

// FileSummary describes the files that a process has left.
type FileSummary struct {
	Text string // for people, such as "3 files: model.pkl, out/ (2 files)"
	// TooLarge means that the job has left more than the worker keeps. The worker then deletes the files soon after
	// TimeLeft, or earlier if its disk is full.
	TooLarge bool
	TimeLeft time.Duration
}

// Encode returns the content of a LogFileSummary: Text and, if TooLarge is set, a NUL and TimeLeft.
func (s FileSummary) Encode() []byte {
	if !s.TooLarge {
		return []byte(s.Text)
	}
	return fmt.Appendf(nil, "%s\x00%s", s.Text, s.TimeLeft)
}

// ParseFileSummary decodes a LogFileSummary. An invalid TimeLeft counts as zero.
func ParseFileSummary(data []byte) FileSummary {
	text, duration, tooLarge := strings.Cut(string(data), "\x00")
	left, _ := time.ParseDuration(duration)
	return FileSummary{Text: text, TooLarge: tooLarge, TimeLeft: left}
}

// JobFile is a regular file that a process has created or changed in its directory.
type JobFile struct {
	Path    string // relative to the directory; the job chooses it, so it may hold any byte but NUL
	Size    int64
	Version int64 // changes whenever the file does
	// Dataset is the root directory of the Spark dataset that the file belongs to, or "". It is a prefix of Name.
	Dataset string
}

// ExecutorProjectDir is the directory with a Spark executor's copy of the project, into which a UDF's relative
// paths lead.
const ExecutorProjectDir = ".hearth-project"

// UnfinishedSuffix ends the Path of an entry in a LogFileList that is no file, and has no Version. The entry says that
// Spark has begun to write the directory before the suffix, and has not committed that write. A client that takes the
// entry for a file cannot fetch it, and so does not save the dataset either.
const UnfinishedSuffix = "/_temporary"

// Name returns the path by which the job's code knew the file.
func (f JobFile) Name() string {
	if _, name, ok := strings.Cut("/"+f.Path, "/"+ExecutorProjectDir+"/"); ok {
		return name
	}
	return f.Path
}

// AppendTo appends f to a LogFileList. An entry has the size, the version, the length of Dataset and the path.
func (f JobFile) AppendTo(list []byte) []byte {
	return fmt.Appendf(list, "%d %d %d %s\x00", f.Size, f.Version, len(f.Dataset), f.Path)
}

// ParseFileList decodes a LogFileList. All paths in the result pass CheckFilePath, and each Dataset that is not empty
// is a directory above its file.
func ParseFileList(list []byte) (files []JobFile, err error) {
	for entry := range strings.FieldsFuncSeq(string(list), func(r rune) bool { return r == 0 }) {
		f, ok := parseFileEntry(entry)
		if !ok {
			return nil, fmt.Errorf("the worker's list of files has the invalid entry %.100q", entry)
		}
		files = append(files, f)
	}
	return files, nil
}

func parseFileEntry(entry string) (f JobFile, ok bool) {
	var numbers [3]int64
	for i := range numbers {
		var text string
		var err error
		text, entry, _ = strings.Cut(entry, " ")
		numbers[i], err = strconv.ParseInt(text, 10, 64)
		if err != nil {
			return f, false
		}
	}
	f = JobFile{Path: entry, Size: numbers[0], Version: numbers[1]}
	name, datasetLen := f.Name(), numbers[2]
	if f.Size < 0 || CheckFilePath(f.Path) != nil || datasetLen < 0 || datasetLen >= int64(len(name)) {
		return f, false
	}
	f.Dataset = name[:datasetLen]
	return f, f.Dataset == "" || name[datasetLen] == '/'
}

// CheckFilePath returns an error that wraps model.ErrInvalid unless path is a clean path below a directory.
func CheckFilePath(path string) error {
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." || name == ".." || len(path) > MaxFilePath {
			return fmt.Errorf("%w: path %.100q: must be relative to the job's directory, and stay within it",
				model.ErrInvalid, path)
		}
	}
	return nil
}
