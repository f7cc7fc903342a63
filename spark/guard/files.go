package guard

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/release"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// StreamAuthProperty makes Spark 3.5.10 authenticate requests to a driver's file server. The releases of
// Spark 4 that can do so always do.
const StreamAuthProperty = "spark.network.auth.requireAuthForStreamRequests"

// fixedReleases returns, for each series that has one, the oldest release whose file server is known to
// authenticate. TestSparkSecurity_FileServerOfEachRelease compares them with real Spark.
func fixedReleases() []string { return []string{"3.5.10", "4.1.4", "4.2.1"} }

// OpenFileServer reports whether drivers of a release may serve a file to anyone who knows its name.
func OpenFileServer(version string) bool {
	return !slices.ContainsFunc(fixedReleases(), func(fixed string) bool {
		return release.Series(version) == release.Series(fixed) && release.Compare(version, fixed) >= 0
	})
}

// What a driver puts on its file server, for FileServerWarning.
const (
	ServedInClientMode  = "the application's jar, --files, --py-files, --jars, --archives and spark-shell's classes"
	ServedInClusterMode = "files from addFile or addJar, and from paths on the worker (but none that were uploaded)"
)

// FileServerWarning tells a submitter that the files described by what are exposed if the driver runs one of
// the given releases. It returns "" if none of them has an OpenFileServer.
func FileServerWarning(what string, versions ...string) string {
	open := slices.DeleteFunc(slices.Clone(versions), func(v string) bool { return v == "" || !OpenFileServer(v) })
	if len(open) == 0 {
		return ""
	}
	slices.SortFunc(open, release.Compare)
	if what == ServedInClientMode && strings.HasPrefix(open[0], "3.") {
		what += ", and through the spark-shell of Spark 3 every file that you can read"
	}
	return fmt.Sprintf("with Spark %s, anyone who reaches the driver's port may be able to download %s; "+
		"upload private files with `hearth spark submit`, or use a release that authenticates downloads (%s)",
		strings.Join(slices.Compact(open), " or "), what, strings.Join(fixedReleases(), ", "))
}

// UploadsDir is where an executor has its own copy of the files that were submitted with its driver.
// HearthDriver.java makes Spark read them there, and not from an OpenFileServer.
const UploadsDir = ".hearth-uploads"

// WithUploads returns an executor's spec with the files and artifacts of its cluster-mode driver in
// UploadsDir, unless its release does not need them. It modifies neither argument.
func WithUploads(executor model.AppSpec, driver *model.DriverSpec) model.AppSpec {
	if !driver.Spark || !OpenFileServer(release.Required(executor.Require)) {
		return executor
	}
	executor.Files, executor.Artifacts = slices.Clone(executor.Files), slices.Clone(executor.Artifacts)
	for _, f := range driver.Files {
		if f.Name != sparkconf.DriverFile {
			f.Name = path.Join(UploadsDir, f.Name)
			executor.Files = append(executor.Files, f)
		}
	}
	for _, a := range driver.Artifacts {
		a.Name = path.Join(UploadsDir, a.Name)
		executor.Artifacts = append(executor.Artifacts, a)
	}
	return executor
}
