package download

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
)

// IsMarker reports whether f only says that its directory is unfinished; see api.UnfinishedSuffix.
func (f File) IsMarker() bool {
	return f.Version == 0 && strings.HasSuffix(f.Name(), api.UnfinishedSuffix)
}

// Finished returns files without the markers, and without the files of writes that Spark has not committed. It returns
// an error for each such write. A file that paths name by itself stays, so that the user can salvage it.
func Finished(files []File, paths []string) ([]File, error) {
	var errs []error
	finished := slices.DeleteFunc(slices.Clone(files), File.IsMarker)
	for _, marker := range files {
		if !marker.IsMarker() {
			continue
		}
		// An unfinished partition makes its whole dataset unfinished, unless paths select another part of that.
		dir := strings.TrimSuffix(marker.Name(), api.UnfinishedSuffix)
		root := selectedRoot(marker, paths)
		if root != "" && len(root) < len(dir) {
			dir = root
		}
		before := len(finished)
		finished = slices.DeleteFunc(finished, func(f File) bool {
			return f.Process == marker.Process && f.Within(dir) && !slices.Contains(paths, f.Name())
		})
		if len(finished) < before && len(errs) < maxFailures {
			errs = append(errs, fmt.Errorf("%q may lack rows, because Spark has not finished writing it; wait for the "+
				"job, or run it again. To salvage files, name each one; --dry-run lists them", dir))
		}
	}
	return finished, errors.Join(errs...)
}
