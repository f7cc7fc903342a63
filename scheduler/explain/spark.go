package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

// This file explains Spark's "Initial job has not accepted any resources" in Spark's terms.

// sparkLabels returns the labels that select a Spark installation.
func sparkLabels(labels map[string]string) map[string]string {
	out := maps.Clone(labels)
	maps.DeleteFunc(out, func(name, _ string) bool { return !strings.HasPrefix(name, model.SparkLabelPrefix) })
	return out
}

// noSpark returns a reason if no worker has the Spark installation that require selects.
func (x *Explainer) noSpark(require map[string]string) (api.WhyReason, bool) {
	wanted := sparkLabels(require)
	if slices.ContainsFunc(x.workers, func(w worker) bool { return model.HasLabels(w.rec, wanted) }) {
		return api.WhyReason{}, false
	}
	if port, ok := wanted[model.SparkLabelShufflePort]; ok {
		delete(wanted, model.SparkLabelShufflePort)
		if reason, missing := x.noSpark(wanted); missing {
			return reason, true
		}
		text := fmt.Sprintf("the job needs the shuffle service on port %s, but no worker with %s offers it: "+
			"start workers with --spark-shuffle-service, or run `hearth spark properties` and submit again",
			port, textSpark(wanted))
		return api.WhyReason{Code: api.WhyNoSpark, Never: true, Workers: len(x.workers), Text: text}, true
	}
	installed := make(map[string]bool)
	for _, w := range x.workers {
		for label := range w.rec.Offer.Labels {
			if version, ok := model.SparkRelease(label); ok {
				installed[version] = true
			}
		}
	}
	text := fmt.Sprintf("the job needs %s, but no worker has Spark: start workers with --spark-home DIR",
		textSpark(wanted))
	if len(installed) > 0 {
		text = fmt.Sprintf("the job needs %s, but workers have only %s: add it to a worker with --spark-home DIR, "+
			"or submit with an installed release (spark.executorEnv.HEARTH_SPARK_VERSION must match it if set)",
			textSpark(wanted), joinIDs(slices.Sorted(maps.Keys(installed))))
	}
	return api.WhyReason{Code: api.WhyNoSpark, Never: true, Workers: len(x.workers), Text: text}, true
}

// sparkRelease returns a reason if an application's executors may run another release than its
// driver. Such executors fail obscurely or hang, so it applies even to an application that has them.
func (x *Explainer) sparkRelease(require map[string]string) []api.WhyReason {
	key := textLabels(require)
	text, cached := x.releases[key]
	if !cached {
		var workers release.Workers
		for _, w := range x.workers {
			workers = workers.With(w.rec.State, w.rec.Offer.Labels)
		}
		text = workers.Warning(require)
		x.releases[key] = text
	}
	if text == "" {
		return nil
	}
	return []api.WhyReason{{Code: api.WhySparkRelease, Text: text}}
}

// textSpark names the installation that labels select, such as "Spark 3.5.10" or "Spark 3.5 build 3.4-3.5".
func textSpark(labels map[string]string) string {
	words := []string{"Spark"}
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if version, ok := model.SparkRelease(label); ok {
			return "Spark " + version
		}
		if label != model.SparkLabelAny {
			words = append(words, strings.ReplaceAll(strings.TrimPrefix(label, model.SparkLabelPrefix), "/", " "))
		}
	}
	return strings.Join(words, " ")
}

// sparkFix returns the Spark setting to change if n is too large, as a suffix for the reason. An
// empty resource means the combination of all.
func sparkFix(n *need, resource string) string {
	switch {
	case !n.spark:
		return ""
	case n.profile != model.ProfileDefault:
		return fmt.Sprintf(": lower the request in resource profile %d", n.profile)
	case n.elastic && resource == api.ResourceCores:
		return ": lower spark.task.cpus"
	case resource == "":
		return fmt.Sprintf(": lower spark.%[1]s.cores or spark.%[1]s.memory", n.what)
	case resource == api.ResourceMemory && n.overhead.MiB() > 0:
		return fmt.Sprintf(": lower spark.%s.memory or the overhead that is added to it", n.what)
	case resource == api.ResourceCores, resource == api.ResourceMemory:
		return fmt.Sprintf(": lower spark.%s.%s", n.what, noun(resource))
	}
	return fmt.Sprintf(": lower spark.%s.resource.%s.amount, or start workers with --offer-resource", n.what, resource)
}

func driverUnreachable(e *model.Executor) bool {
	return e.ReasonCode == model.ReasonDriverUnreachable
}

// connectionFailures returns the executors that could not connect to the driver, by worker. A worker dials the driver
// before it starts an executor, so a failure stands until a later executor runs there.
func connectionFailures(v View, a *model.Job) map[model.WorkerID]*model.Executor {
	latest := make(map[model.WorkerID]*model.Executor)
	note := func(e *model.Executor) bool {
		conclusive := driverUnreachable(e) || e.RunningTick > 0
		old := latest[e.Worker]
		newest := old == nil || old.ID < e.ID
		if conclusive && newest {
			latest[e.Worker] = e
		}
		return true
	}
	for _, e := range a.Finished {
		note(e)
	}
	v.ExecutorsOf(a.ID, note)
	maps.DeleteFunc(latest, func(_ model.WorkerID, e *model.Executor) bool { return !driverUnreachable(e) })
	return latest
}

// unreachable reports the workers that could not connect to the driver.
func (x *Explainer) unreachable(a *model.Job) []api.WhyReason {
	failures := connectionFailures(x.v, a)
	if len(failures) == 0 {
		return nil
	}
	ids := slices.Sorted(maps.Keys(failures))
	r := api.WhyReason{Code: api.WhyDriverUnreachable, Workers: len(ids), WorkerIDs: ids[:min(len(ids), maxNamed)]}
	cause := strings.TrimPrefix(failures[ids[0]].Reason, "could not be started: ")
	r.Text = fmt.Sprintf("%s (%s) %s", model.Plural(len(ids), "worker"), x.joinWorkers(r.WorkerIDs), cause)
	if a.Spec.Kind == model.KindSpark {
		r.Text += "; the firewall must allow spark.driver.port"
	}
	return []api.WhyReason{r}
}
