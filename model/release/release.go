package release

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Property selects a Spark installation, by release or series.
const Property = "spark.executorEnv.HEARTH_SPARK_VERSION"

var (
	seriesPattern = regexp.MustCompile(`^\d+\.\d+`)
	numberPattern = regexp.MustCompile(`\d+`)
)

// Series returns the series that a version starts with, or "".
func Series(version string) string { return seriesPattern.FindString(version) }

// Compare orders versions by their numbers, oldest first.
func Compare(a, b string) int {
	byValue := func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
	order := slices.CompareFunc(numberPattern.FindAllString(a, -1), numberPattern.FindAllString(b, -1), byValue)
	return cmp.Or(order, cmp.Compare(a, b))
}

// Workers holds the labels of each worker. Its methods do not modify them.
type Workers []map[string]string

// With returns ws and one more worker, unless that worker is gone or is being taken out of service.
func (ws Workers) With(state model.WorkerState, labels map[string]string) Workers {
	if !state.InService() {
		return ws
	}
	return append(ws, labels)
}

// Matching returns the releases that satisfy require. The one that most workers offer comes first,
// so that a single upgraded worker does not attract all work. Ties go to the newer release.
func (ws Workers) Matching(require map[string]string) []string {
	offers := map[string]int{}
	for _, labels := range ws {
		for label := range labels {
			if version, ok := model.SparkRelease(label); ok && satisfies(version, labels, require) {
				offers[version]++
			}
		}
	}
	return slices.SortedFunc(maps.Keys(offers), func(a, b string) int {
		return cmp.Or(cmp.Compare(offers[b], offers[a]), Compare(b, a))
	})
}

// MatchingSeries returns the series of the Matching releases, in the same order.
func (ws Workers) MatchingSeries(require map[string]string) (all []string) {
	for _, version := range ws.Matching(require) {
		if series := Series(version); !slices.Contains(all, series) {
			all = append(all, series)
		}
	}
	return all
}

// satisfies reports whether a worker has the required labels, and owes the Spark labels among them
// to the given release and not to another of its installations.
func satisfies(version string, labels, require map[string]string) bool {
	series := Series(version)
	own := []string{
		model.SparkLabelAny, model.SparkLabelShuffle, model.SparkLabelShufflePort,
		model.SparkVersionLabel(version), model.SparkVersionLabel(series),
	}
	scalas := []string{"2.13"}
	if strings.HasPrefix(series, "3.") {
		scalas = append(scalas, "2.12")
	}
	for _, scala := range scalas {
		if build := model.SparkBuildLabel(model.SparkBuildOf(series, scala)); labels[build] != "" {
			own = append(own, build, model.SparkScalaLabel(scala))
		}
	}
	for name, value := range require {
		have, ok := labels[name]
		otherRelease := strings.HasPrefix(name, model.SparkLabelPrefix) && !slices.Contains(own, name)
		if !ok || have != value || otherRelease {
			return false
		}
	}
	return true
}

// ShufflePort returns the port on which all Spark workers that satisfy require offer the shuffle service, or "".
func (ws Workers) ShufflePort(require map[string]string) (port string) {
	for _, labels := range ws {
		if len(Workers{labels}.Matching(require)) == 0 {
			continue
		}
		own := labels[model.SparkLabelShufflePort]
		differs := port != "" && own != port
		if own == "" || differs {
			return ""
		}
		port = own
	}
	return port
}

// Pin adds the first Matching release to an application's required labels, so that all its executors
// run the same one. It does nothing if none matches.
func (ws Workers) Pin(require map[string]string) {
	if matching := ws.Matching(require); len(matching) > 0 {
		require[model.SparkVersionLabel(matching[0])] = model.SparkLabelValue
	}
}

// Warning explains to the owner of an application that its executors may run another release than
// its driver. It returns "" if the owner has named the release, or if there is nothing to choose.
func (ws Workers) Warning(require map[string]string) string {
	known := maps.Clone(require) // what is known about the driver
	chosen, hasSeries, hasBuild := "the first of them on their worker", false, false
	for label := range require {
		if version, ok := model.SparkRelease(label); ok {
			chosen = version
			delete(known, label)
		} else if name, ok := strings.CutPrefix(label, model.SparkLabelPrefix); ok {
			hasSeries = hasSeries || Series(name) != ""
			hasBuild = hasBuild || strings.HasPrefix(label, model.SparkBuildLabel(""))
		}
	}
	if !hasSeries && !hasBuild {
		return ""
	}
	matching := ws.Matching(known)
	unambiguous := len(matching) == 1 && hasSeries
	if len(matching) == 0 || unambiguous {
		return ""
	}
	slices.SortFunc(matching, Compare)
	return fmt.Sprintf("the driver's exact Spark release is unknown (workers have %s), and executors run %s: "+
		"set %s to the driver's release", strings.Join(matching, ", "), chosen, Property)
}
