package submit

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// SizeExecutors gives a Spark driver's executors the default size and dynamic allocation, unless its properties
// decide. Call it only with model.PolicyFair and without sparkconf.Stock. It returns a line for the submitter, or ""
// if it has chosen nothing. Errors wrap model.ErrInvalid.
func SizeExecutors(spec *model.JobSpec, site sizing.Site) (summary string, err error) {
	if !spec.SparkSubmit || spec.ExecutorProfile.MemoryMiB == 0 {
		return "", nil
	}
	r := Request{Properties: map[string]string{}}
	maps.Copy(r.Properties, spec.SparkProperties)
	size, defaults, err := r.chooseSize(site, spec.ExecutorRequire, spec.Profile.Amount(spec.Profile.Cores))
	if err != nil {
		return "", err
	}
	defaults.Write(r.Properties)
	if defaults.Dynamic && r.property(sparkconf.ShuffleService, "") == "" {
		// Without the service, an idle executor stays for as long as it has shuffle data.
		var workers release.Workers
		for _, w := range site.Workers {
			workers = append(workers, w.Labels)
		}
		r = r.WithShuffleService(workers)
	}
	spec.SparkProperties, spec.ExecutorProfile = r.Properties, size
	return defaults.Describe(size), nil
}

// SizeProperties is SizeExecutors for a client-mode driver. It returns the properties to add to props. The heap is
// not among them: a file outlives the workers that it was written for, and would override SPARK_EXECUTOR_MEMORY.
func SizeProperties(props map[string]string, site sizing.Site) (added map[string]string, summary string, err error) {
	r := Request{Properties: props}
	var spec model.JobSpec
	if err := r.readLabels(&spec); err != nil {
		return nil, "", err
	}
	size, defaults, err := r.chooseSize(site, spec.ExecutorRequire, model.Amount{})
	if err != nil {
		return nil, "", err
	}
	summary = defaults.Describe(size)
	defaults.HeapMiB = 0
	added = maps.Clone(props)
	defaults.Write(added)
	maps.DeleteFunc(added, func(name, value string) bool { return props[name] == value })
	return added, summary, nil
}

// chooseSize returns the size of r's executors, and which values are defaults. The properties may already hold
// defaults, from the file of `hearth spark properties`. driver is as in sizing.Request.
func (r Request) chooseSize(
	site sizing.Site, require map[string]string, driver model.Amount,
) (model.Profile, sizing.Defaults, error) {
	want, wantErr := r.sizeRequest()
	earlier, earlierErr := sizing.ParseDefaults(r.Properties[sizing.Property])
	if err := errors.Join(wantErr, earlierErr); err != nil {
		return model.Profile{}, sizing.Defaults{}, err
	}
	want.Require, want.Driver = require, driver
	size, defaults := site.Revise(want, earlier)
	stillDynamic := earlier.Dynamic && r.property(sizing.DynamicProperty, "") == "true"
	defaults.Dynamic = stillDynamic || sizing.LeavesNumberOpen(r.Properties)
	overhead, err := r.overhead(executorPrefix, size.HeapMiB)
	profile := model.Profile{Cores: size.Cores, MemoryMiB: size.HeapMiB, Resources: want.Resources}
	return site.MakeElastic(want, profile.WithOverhead(overhead), defaults), defaults, err
}

// sizeRequest returns what the properties say about executors.
func (r Request) sizeRequest() (sizing.Request, error) {
	var spec model.JobSpec
	if err := r.readSize(&spec); err != nil {
		return sizing.Request{}, err
	}
	taskCores, err := strconv.ParseFloat(r.property(sizing.TaskCoresProperty, "1"), 64)
	if valid := err == nil && taskCores > 0 && taskCores <= model.MaxCores; !valid {
		return sizing.Request{}, fmt.Errorf("%w: %s=%.64q: must be a positive number of cores",
			model.ErrInvalid, sizing.TaskCoresProperty, r.Properties[sizing.TaskCoresProperty])
	}
	want := sizing.Request{TaskCores: int(math.Ceil(taskCores)), Resources: spec.ExecutorProfile.Resources}
	want.CoresMax, _ = strconv.Atoi(r.property(sizing.CoresMaxProperty, "0")) // readSize has checked it
	want.MinExecutors, _ = strconv.Atoi(r.property(sizing.GangProperty, "0")) // the gateway reports an invalid one
	if r.property(sizing.CoresProperty, "") != "" {
		want.Cores = spec.ExecutorProfile.Cores
	}
	if r.property(sizing.MemoryProperty, "") != "" {
		want.HeapMiB = spec.ExecutorProfile.HeapMiB()
	}
	want.OverheadMiB = func(heapMiB int64) int64 {
		overhead, err := r.overhead(executorPrefix, heapMiB)
		if err != nil { // the properties are valid, so the heap is too large
			return model.MaxMemoryMiB
		}
		return overhead.MiB()
	}
	return want, nil
}
