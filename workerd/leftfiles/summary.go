//go:build linux

package leftfiles

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// maxNamed is the number of files and directories that a summary names.
const maxNamed = 6

// summarize returns api.FileSummary.Text. For each entry of the process's directory, it names the deepest path
// that has all of the entry's files.
func summarize(files []api.JobFile, complete bool) string {
	if len(files) == 0 {
		if complete {
			return ""
		}
		return "directories that are unreadable or too large to search"
	}
	common, counts := map[string]string{}, map[string]int{}
	for _, f := range files {
		name := f.Name()
		top, _, _ := strings.Cut(name, "/")
		if counts[top] == 0 {
			common[top] = name
		}
		counts[top]++
		for !strings.HasPrefix(name+"/", common[top]+"/") {
			common[top] = path.Dir(common[top])
		}
	}
	var parts []string
	for _, top := range slices.Sorted(maps.Keys(common))[:min(len(common), maxNamed)] {
		part := jobfile.SanitizeLine(common[top])
		if counts[top] > 1 {
			part += fmt.Sprintf("/ (%d files)", counts[top])
		}
		parts = append(parts, part)
	}
	text := model.Plural(len(files), "file") + ": " + strings.Join(parts, ", ")
	if len(common) > maxNamed {
		text += " and others"
	}
	if !complete {
		return "at least " + text
	}
	return text
}
