package launch

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// driverPaths returns the absolute paths on the worker that a driver's settings name. args are those of spark-submit.
// It omits the program's arguments. Executors do not learn those, so they would see other files at the same path.
func driverPaths(props map[string]string, args []string) []string {
	var locations []string
	lists := []string{
		"spark.eventLog.dir", "spark.jars", "spark.files", "spark.archives", "spark.submit.pyFiles",
		sparkconf.TablesDir,
	}
	for _, key := range lists {
		locations = append(locations, strings.Split(props[key], ",")...)
	}
	for _, key := range []string{"spark.driver.extraClassPath", "spark.driver.extraLibraryPath"} {
		locations = append(locations, filepath.SplitList(props[key])...)
	}
	ownProgram := false // the arguments of a History Server name its event log
	for len(args) > 1 && strings.HasPrefix(args[0], "--") {
		ownProgram = ownProgram || args[1] == jvm.HistoryUI
		args = args[2:]
	}
	if !ownProgram {
		args = args[:min(1, len(args))] // the application's jar or script
	}
	return localPaths(slices.Concat(locations, args))
}

// localPaths returns the absolute paths among locations, which are paths or URLs.
func localPaths(locations []string) (paths []string) {
	for _, location := range locations {
		u, err := url.Parse(strings.TrimSpace(location))
		if err == nil && slices.Contains([]string{"", "file", "local"}, u.Scheme) && filepath.IsAbs(u.Path) {
			paths = append(paths, u.Path)
		}
	}
	return paths
}
