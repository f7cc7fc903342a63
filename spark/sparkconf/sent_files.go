package sparkconf

import (
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Files is the property of --files.
const Files = "spark.files"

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
