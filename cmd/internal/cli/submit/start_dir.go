package submit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/codescan"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/cmd/internal/requirements"
	"github.com/hearthd/hearth/internal/usertext"
)

// CheckStartDir fails if a job that is submitted from a subdirectory of its project would silently read other files
// than the program does here, because the job starts at the top. It finds the paths among the arguments and in the
// script's text. A path that only the subdirectory has needs no check, because opening it fails.
func (f *PythonFlags) CheckStartDir(script string, args []string) error {
	if f.Contents == nil || f.HasChdir || project.IsNotebook(script) { // a notebook starts in its own directory
		return nil
	}
	top := f.Contents.Rules.Dir()
	if name, inProject := f.Contents.Rules.Find("."); !inProject || name == "." {
		return nil
	}
	var text []byte
	if project.IsPython(script) {
		text, _ = usertext.ReadFileBytes(script, requirements.MaxScriptBytes) // the submission reports the error
	}
	paths := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return filepath.Clean(arg) == script })
	for _, path := range append(paths, codescan.QuotedPaths(string(text))...) {
		// "*" is rarely a path, as in select("*").
		if !filepath.IsLocal(path) || strings.Trim(path, "*./") == "" {
			continue
		}
		here, _ := filepath.Glob(path) // a text that is no pattern matches nothing
		_, err := os.Stat(filepath.Join(top, path))
		failsAtTop := err != nil && !strings.Contains(path, "*")
		if len(here) > 0 && !failsAtTop {
			return fmt.Errorf("%q means other files in this directory than at the top of the project, where the job "+
				"starts; submit from %s, with paths that start there", path, top)
		}
	}
	return nil
}
