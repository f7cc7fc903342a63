package sparkconf

import (
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Files is the property of --files.
const Files = "spark.files"

// Archives is the property of --archives.
const Archives = "spark.archives"

// FetchedLists returns the properties whose entries Spark normally puts into an executor's working directory.
func FetchedLists() []string { return []string{Files, Archives, "spark.jars", "spark.submit.pyFiles"} }

// FetchedNames returns the base names of the entries of such a list, and the aliases that follow a "#".
func FetchedNames(list string) (names []string) {
	for entry := range strings.SplitSeq(list, ",") {
		location, alias, _ := strings.Cut(strings.TrimSpace(entry), "#")
		if u, err := url.Parse(location); err == nil && u.Scheme != "" {
			location = u.Path
		}
		for _, name := range []string{path.Base(location), alias} {
			if filepath.IsLocal(name) && path.Clean(name) != "." {
				names = append(names, path.Clean(name))
			}
		}
	}
	return names
}

// SentEntry returns the entry of Files for a file that comes with the submission. SentFiles.java undoes the escapes.
func SentEntry(name string) string {
	return "./" + strings.NewReplacer(",", "%2C", "#", "%23").Replace(name)
}

// SentFiles returns the names of the entries of --files that came with the submission, and are therefore in the
// directory of the process before it starts. It leaves out URLs, which Spark fetches later.
func SentFiles(spec *model.ProcessSpec) []string {
	var names []string
	for entry := range strings.SplitSeq(spec.SparkProperties[Files], ",") {
		name, isRelative := strings.CutPrefix(entry, "./")
		isSent := slices.ContainsFunc(spec.Files, func(f model.File) bool { return f.Name == name }) ||
			slices.ContainsFunc(spec.Artifacts, func(a model.Artifact) bool { return a.Name == name })
		if isRelative && isSent && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
