package sparkconf

import (
	"fmt"
	"path"
	"strings"

	"github.com/hearthd/hearth/model"
)

// TablesDir names a directory in which a cluster-mode driver keeps its catalog and its tables, so that they outlast it.
const TablesDir = "spark.hearth.tablesDir"

// CheckTablesDir returns an error that wraps model.ErrInvalid if props have a TablesDir that would not last, or that
// Derby or Hadoop would read as another path. An empty value turns off a default.
func CheckTablesDir(props map[string]string) error {
	dir := strings.TrimSpace(props[TablesDir])
	isPlainPath := path.IsAbs(dir) && !strings.ContainsAny(dir, ";,:")
	if dir == "" || isPlainPath {
		return nil
	}
	return fmt.Errorf(`%w: %s: %.64q must be an absolute path without ";", "," or ":", such as /shared/tables`,
		model.ErrInvalid, TablesDir, dir)
}
