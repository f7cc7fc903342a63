//go:build linux

package proclog

import (
	"io"
	"path/filepath"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/workerd/jobfile"
)

const (
	// progressFile is where Progress.java keeps its line, in the driver's directory.
	progressFile = ".hearth-progress"
	// withheldErrorFile is in the directory of a process that has secrets and has failed.
	withheldErrorFile = ".hearth-withheld-error"
	// stagesFile is where Summary.java keeps the longest stages, in the driver's directory.
	stagesFile = ".hearth-stages"
	// A running driver notes in these files what has failed in it; see FailedParts.java and FailedThreads.java.
	failedPartFile   = ".hearth-failed-part"
	failedThreadFile = ".hearth-failed-thread"

	maxLineBytes   = 4 << 10
	maxNoteBytes   = 64 << 10
	maxStagesBytes = 16 << 10
)

// readLine returns a stream of one line of the process in dir, or "" if it has none. The job controls the file, so
// text is cut to one short line without control characters. JSON is only limited in size, and its reader checks it.
func readLine(w jobfile.Tree, dir string, stream api.LogStream) string {
	if stream == api.LogStages {
		return readStart(w, filepath.Join(dir, stagesFile), maxStagesBytes)
	}
	if stream == api.LogWithheldError {
		return jobfile.SanitizeLine(readStart(w, filepath.Join(dir, withheldErrorFile), maxLineBytes))
	}
	progress := jobfile.SanitizeLine(readStart(w, filepath.Join(dir, progressFile), maxLineBytes))
	for _, name := range []string{failedPartFile, failedThreadFile} {
		if note := readStart(w, filepath.Join(dir, name), maxNoteBytes); note != "" {
			return diagnose.JoinFailedPart(jobfile.SanitizeLine(diagnose.FailedPart(note)), progress)
		}
	}
	return progress
}

// readStart returns the first n bytes of a regular file, or "".
func readStart(w jobfile.Tree, name string, n int64) string {
	f, _, err := jobfile.OpenRegular(w.Root(), name)
	if err != nil {
		return ""
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, n)) // a part is still useful
	return string(data)
}
