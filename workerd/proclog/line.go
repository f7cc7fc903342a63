//go:build linux

package proclog

import (
	"io"
	"path/filepath"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// lineFiles has the file of each stream of one line, in the process's directory.
var lineFiles = map[api.LogStream]string{
	api.LogProgress:      ".hearth-progress", // written by HearthProgress.java
	api.LogWithheldError: ".hearth-withheld-error",
}

const maxLineBytes = 4 << 10

// readLine returns a stream of one line of the process in dir, or "" if it has none. The job controls the file, so
// the result is cut to one short line without control characters.
func readLine(w jobfile.Tree, dir string, stream api.LogStream) string {
	f, _, err := jobfile.OpenRegular(w.Root(), filepath.Join(dir, lineFiles[stream]))
	if err != nil {
		return ""
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, maxLineBytes)) // a part of the line is still useful
	return jobfile.SanitizeLine(string(data))
}
