package submit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

// SelectSpark resolves r.Version against the workers' installations, for Spec. It selects the same
// release, or else the same series, or else the closest series of the same major version, or else any.
// warning tells the submitter if the driver may run on another series, and is otherwise "".
func (r Request) SelectSpark(workers release.Workers) (selected Request, warning string) {
	require, err := config.ParseLabelList(RequireProperty, r.Properties[RequireProperty])
	if err != nil || r.property(VersionProperty, "") != "" {
		return r, "" // Spec handles both
	}
	require[r.anyInstallation()] = model.SparkLabelValue
	offered, series := workers.MatchingSeries(require), release.Series(r.Version)
	slices.SortFunc(offered, release.Compare)
	r.selected = closest(offered, series)
	if slices.Contains(workers.Matching(require), r.Version) {
		r.selected = r.Version
	}
	fix := fmt.Sprintf("the driver runs on Spark %s: set %s to require a version",
		cmp.Or(r.selected, strings.Join(offered, " or ")), VersionProperty)
	switch {
	case series == "" && r.Scala != "" && len(offered) > 1:
		return r, "the version of spark-submit is unknown, so " + fix
	case series != "" && len(offered) > 0 && !slices.Contains(offered, series):
		return r, fmt.Sprintf("no worker has Spark %s, so %s", series, fix)
	}
	return r, ""
}

// closest returns the element of sorted with the major version of series that is nearest to it, or "".
// It prefers a newer one, because Spark's API is backward compatible within a major version.
func closest(sorted []string, series string) (found string) {
	major, _, _ := strings.Cut(series, ".")
	for _, s := range sorted {
		needsNewer := found == "" || release.Compare(found, series) < 0
		if strings.HasPrefix(s, major+".") && needsNewer {
			found = s
		}
	}
	return found
}

// anyInstallation returns the label of the installations that can run the application.
func (r Request) anyInstallation() string {
	if r.Scala == "" {
		return model.SparkLabelAny
	}
	return model.SparkScalaLabel(r.Scala)
}

// installation returns the labels of the selected installation.
func (r Request) installation() []string {
	switch {
	case r.selected == "":
		return []string{r.anyInstallation()}
	case r.Scala == "":
		return []string{model.SparkVersionLabel(r.selected)}
	}
	// A worker can owe its Scala label to another of its installations.
	build := model.SparkBuildOf(release.Series(r.selected), r.Scala)
	return []string{model.SparkVersionLabel(r.selected), model.SparkBuildLabel(build)}
}
