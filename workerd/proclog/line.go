//go:build linux

package proclog

import (
	"io"
	"path/filepath"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/workerd/jobfile"
)

const (
	// progressFile is where Progress.java keeps its line, in the driver's directory.
	progressFile = ".hearth-progress"
	// withheldErrorFile is in the directory of a process that has secrets and has failed.
	withheldErrorFile = ".hearth-withheld-error"
	maxLineBytes      = 4 << 10
)

// readLine returns a stream of one line of the process in dir, or "" if it has none. The job controls the file, so
// the result is cut to one short line without control characters.
func readLine(w jobfile.Tree, dir string, stream api.LogStream) string {
	name := progressFile
	if stream == api.LogWithheldError {
		name = withheldErrorFile
	}
	f, _, err := jobfile.OpenRegular(w.Root(), filepath.Join(dir, name))
	if err != nil {
		return ""
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, maxLineBytes)) // a part of the line is still useful
	return jobfile.SanitizeLine(string(data))
}
