package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// portInUse explains the processes that could not listen on a fixed port. It also applies to an application that
// has succeeded or still runs, because that has had fewer executors than it wanted.
func (x *Explainer) portInUse(jobs ...*model.Job) (out []api.WhyReason) {
	for _, j := range jobs {
		failures := portFailures(j.Finished)
		if len(failures) == 0 || !x.opt.Reader.Sees(api.OwnershipOf(j)) {
			continue
		}
		remedy := anotherPort
		if j.Spec.Kind == model.KindSpark {
			remedy = x.onePerHost(failures[0])
		}
		options := javaOptions(&j.Spec.ProcessSpec)
		if j.Spec.Spark != nil {
			options = append(options, j.Spec.Spark.JavaOpts...)
		}
		out = append(out, x.portReason(failures, options, remedy))
	}
	return out
}

const anotherPort = "jobs on a host share its ports, so choose another, or port 0 for any free one"

func portFailures(finished []*model.Executor) (failures []*model.Executor) {
	for _, e := range finished {
		if failed(e) && strings.Contains(e.Reason, diagnose.PortInUse) {
			failures = append(failures, e)
		}
	}
	return failures
}

// javaOptions returns the texts of spec that may have options for its own JVM.
func javaOptions(spec *model.ProcessSpec) []string {
	options := slices.Concat(spec.Command.Argv, spec.Command.Env)
	for _, name := range slices.Sorted(maps.Keys(spec.SparkProperties)) {
		if strings.HasPrefix(name, "spark.driver.") {
			options = append(options, spec.SparkProperties[name])
		}
	}
	return options
}

// onePerHost returns the remedy for a Spark executor that could not listen on its port. An executor with more than
// half of the largest worker's cores leaves no room for a second one on any worker.
func (x *Explainer) onePerHost(e *model.Executor) string {
	w, ok := x.v.Worker(e.Worker)
	if !ok {
		return "use port 0, or set spark.executor.cores to a worker's cores, which gives each host one executor"
	}
	cores, largest := w.Offer.Cores, w.Offer.Cores
	for _, other := range x.workers {
		largest = max(largest, other.rec.Offer.Cores)
	}
	if 2*e.Cores > largest {
		return "the worker has room for only one executor, so another job or program has the port; " +
			"choose another, or port 0 for any free one"
	}
	if 2*cores <= largest {
		return fmt.Sprintf("executors on a host share its ports, so use port 0; spark.executor.cores=%d would give "+
			"one executor per host, but only on workers with that many cores", largest/2+1)
	}
	text := fmt.Sprintf("executors on a host share its ports, so set spark.executor.cores=%d for one executor per host",
		cores)
	if cores > largest/2+1 {
		text += fmt.Sprintf(" (or %d, to leave some cores for drivers)", largest/2+1)
	}
	return text + ", or use port 0"
}

func (x *Explainer) portReason(failures []*model.Executor, options []string, remedy string) api.WhyReason {
	e := failures[0]
	ports := diagnose.PortsInUse(e.Reason, strings.Join(options, " "))
	what := "failed"
	if len(failures) > 1 {
		what = fmt.Sprintf("and %d more failed", len(failures)-1)
	}
	port := "its port"
	if len(ports) > 0 {
		port = "port " + strings.Join(ports, " or ")
	}
	return x.processReason(api.WhyPortInUse, e, fmt.Sprintf("%s because %s was in use; %s", what, port, remedy))
}
