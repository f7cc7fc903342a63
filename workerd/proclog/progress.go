//go:build linux

package proclog

import (
	"io"
	"path/filepath"

	"github.com/hearthd/hearth/workerd/jobfile"
)

const (
	// progressFile is where HearthProgress.java keeps its line, in the driver's directory.
	progressFile     = ".hearth-progress"
	maxProgressBytes = 1 << 10
)

// readProgress returns the api.LogProgress of the process in dir, or "" if it has none. The job controls the file, so
// the result is cut to one short line without control characters.
func readProgress(w jobfile.Tree, dir string) string {
	f, _, err := jobfile.OpenRegular(w.Root(), filepath.Join(dir, progressFile))
	if err != nil {
		return ""
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, maxProgressBytes)) // a part of the line is still useful
	return jobfile.SanitizeLine(string(data))
}
