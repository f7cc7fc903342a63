package session

import (
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

// addSentFiles gives Spark executors those of their cluster-mode driver's files that a JVM needs before it can ask
// the driver for them, as YARN does. These are the entries of --files, and the jars that the executors' options name.
func addSentFiles(executor *wire.LaunchSpec, driver *model.JobSpec) {
	if sparkconf.HasStockVar(executor.Command.Env) && !executor.ReadOnlyDir {
		return
	}
	sent := sparkconf.SentFiles(&driver.ProcessSpec)
	extractsProject := executor.Command.Dir != "" || executor.ReadOnlyDir // Spark's copy would be writable
	isNotNeeded := func(name string) bool {
		isProject := name == projectzip.Name && extractsProject
		return !slices.Contains(sent, name) && !opensJar(executor, name) && !isProject
	}
	executor.Files = slices.DeleteFunc(slices.Clone(driver.Files), func(f model.File) bool {
		// The JVM may need a project's keytab. One in a directory would hide that directory of Spark's copy from UDFs.
		takesKeytab := extractsProject || path.Dir(f.Name) == "."
		isNeededKeytab := f.IsKeytab() && takesKeytab
		return isNotNeeded(f.Name) && !isNeededKeytab
	})
	executor.Artifacts = slices.DeleteFunc(slices.Clone(driver.Artifacts),
		func(a model.Artifact) bool { return isNotNeeded(a.Name) })
	if executor.ReadOnlyDir { // the worker links what Spark downloads into that directory
		executor.SparkProperties = map[string]string{}
		for _, list := range sparkconf.FetchedLists() {
			executor.SparkProperties[list] = driver.SparkProperties[list]
		}
	} else if len(sent) > 0 {
		executor.SparkProperties = map[string]string{sparkconf.Files: driver.SparkProperties[sparkconf.Files]}
	}
}

// opensJar reports whether an executor's JVM may look for a jar in its working directory as it starts. A false match
// costs only a download.
func opensJar(executor *wire.LaunchSpec, name string) bool {
	if !strings.EqualFold(path.Ext(name), ".jar") {
		return false
	}
	takesAllJars := func(entry string) bool { return path.Clean(entry) == "*" }
	if slices.ContainsFunc(executor.Spark.ClassPath, takesAllJars) {
		return true
	}
	// The variables include JAVA_TOOL_OPTIONS, which may name any jar if it is encrypted.
	if slices.Contains(model.EncryptedVariables(executor.Command.Env), "JAVA_TOOL_OPTIONS") {
		return true
	}
	settings := slices.Concat(executor.Spark.JavaOpts, executor.Spark.ClassPath, executor.Command.Env)
	return slices.ContainsFunc(settings, func(setting string) bool { return strings.Contains(setting, name) })
}
