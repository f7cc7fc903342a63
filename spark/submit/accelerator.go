package submit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/comet"
)

// readAccelerator validates comet.Property in a driver's properties, and spells it as Comet.java expects. It must
// follow readLabels. The submitter sets the capability, because an older leader would not.
func readAccelerator(spec *model.JobSpec, props map[string]string) error {
	mode, err := comet.ParseMode(props)
	if props[comet.Property] != "" {
		props[comet.Property] = string(mode)
	}
	if mode == comet.Required {
		spec.Require = model.WithCapability(spec.Require, comet.Capability)
		spec.ExecutorRequire = model.WithCapability(spec.ExecutorRequire, comet.Capability)
	}
	return err
}

// ChooseAccelerator checks that a Spark driver can have the accelerator that its properties name, and revises the
// result of an earlier call. A job that has asked for Comet is restricted to Comet's series of Spark, whereas an
// operator's default changes neither a job's Spark nor its workers. Errors wrap model.ErrInvalid.
func ChooseAccelerator(spec *model.JobSpec, workers release.Workers) (comet.Outcome, error) {
	mode := comet.ModeOf(spec.SparkProperties)
	if mode == comet.Off {
		return comet.Outcome{}, nil
	}
	spec.SparkProperties = maps.Clone(spec.SparkProperties)
	delete(spec.SparkProperties, comet.ReasonProperty)
	reason := comet.Conflict(spec.SparkProperties)
	for _, require := range []map[string]string{spec.Require, spec.ExecutorRequire} {
		if reason == "" {
			reason = whyNoComet(mode, workers, require)
		}
	}
	switch {
	case reason != "" && mode == comet.Required:
		return comet.Outcome{}, comet.Refusal(reason)
	case reason != "":
		spec.SparkProperties[comet.ReasonProperty] = reason
	case mode == comet.Required:
		spec.Require, spec.ExecutorRequire = withCometSeries(spec.Require), withCometSeries(spec.ExecutorRequire)
	}
	return comet.Outcome{Reason: reason}, nil
}

func withCometSeries(require map[string]string) map[string]string {
	labels := map[string]string{model.SparkVersionLabel(comet.Series): model.SparkLabelValue}
	maps.Copy(labels, require)
	return labels
}

// whyNoComet returns why the processes with the given labels cannot run Comet, or "". If no worker could run them even
// without Comet, it returns "", because the job then waits for a worker like any other job.
func whyNoComet(mode comet.Mode, workers release.Workers, require map[string]string) string {
	const needsSeries = "Comet needs Spark " + comet.Series
	for _, label := range slices.Sorted(maps.Keys(require)) {
		version, isSpark := strings.CutPrefix(label, model.SparkLabelPrefix)
		series := release.Series(version)
		if isSpark && series != "" && series != comet.Series {
			return fmt.Sprintf("%s, and the job has chosen Spark %s (see --spark-version)", needsSeries, series)
		}
	}
	plain := maps.Clone(require)
	delete(plain, comet.Capability)
	offered := workers.MatchingSeries(plain)
	if len(offered) > 0 && !slices.Contains(offered, comet.Series) {
		return fmt.Sprintf("%s, and the job's workers have only %s", needsSeries, strings.Join(offered, " and "))
	}
	plain = withCometSeries(plain)
	eligible, unable := 0, 0
	for _, labels := range workers {
		if len(release.Workers{labels}.Matching(plain)) > 0 {
			eligible++
			if labels[comet.Capability] == "" {
				unable++
			}
		}
	}
	someCan := mode == comet.Required && unable < eligible
	if unable == 0 || someCan {
		return ""
	}
	return fmt.Sprintf("Comet cannot run on %d of the job's %s, for lack of a recent CPU (AVX2 or Neoverse N1), "+
		"a current Hearth, a Spark without its own Comet, or access to Comet's jar (see spark.maven_repository)",
		unable, model.Plural(eligible, "worker"))
}
