package sizing

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Variable is the executor environment variable that holds Defaults. A driver sends no other properties to its master.
const Variable = "HEARTH_DEFAULTS"

// Spark's properties.
const (
	CoresProperty     = "spark.executor.cores"
	MemoryProperty    = "spark.executor.memory"
	CoresMaxProperty  = "spark.cores.max"
	TaskCoresProperty = "spark.task.cpus"
	DynamicProperty   = "spark.dynamicAllocation.enabled"
	initialProperty   = "spark.dynamicAllocation.initialExecutors"
	// GangProperty is the number of executors that start together.
	GangProperty = "spark.executorEnv.HEARTH_MIN_EXECUTORS"
	// Property sets Variable.
	Property = "spark.executorEnv." + Variable
)

// Variables returns, by property, the environment variable that spark-submit reads if that property is missing.
func Variables() map[string]string {
	return map[string]string{CoresProperty: "SPARK_EXECUTOR_CORES", MemoryProperty: "SPARK_EXECUTOR_MEMORY"}
}

// Defaults holds the values that Hearth has chosen. A zero field means that somebody else has.
type Defaults struct {
	Size
	Dynamic bool
}

const defaultsFormat = "cores=%d,memory=%dm,dynamic=%t"

// ParseDefaults reads the value of Variable. The empty string is the zero Defaults.
func ParseDefaults(text string) (d Defaults, err error) {
	if text == "" {
		return d, nil
	}
	if _, err := fmt.Sscanf(text, defaultsFormat, &d.Cores, &d.HeapMiB, &d.Dynamic); err != nil {
		return Defaults{}, fmt.Errorf("%w: %.64q: only Hearth sets %s; remove it", model.ErrInvalid, text, Variable)
	}
	return d, nil
}

// String returns the value of Variable.
func (d Defaults) String() string { return fmt.Sprintf(defaultsFormat, d.Cores, d.HeapMiB, d.Dynamic) }

// Write sets the properties of d, and records them in Property.
func (d Defaults) Write(props map[string]string) {
	props[Property] = d.String()
	if d.Cores > 0 {
		props[CoresProperty] = strconv.Itoa(d.Cores)
	}
	if d.HeapMiB > 0 {
		props[MemoryProperty] = fmt.Sprintf("%dm", d.HeapMiB)
	}
	if d.Dynamic {
		props[DynamicProperty] = "true"
	}
	if d.Dynamic && !namesFirstExecutors(props) {
		props[initialProperty] = "1" // it starts while the first query is planned
	}
}

func namesFirstExecutors(props map[string]string) bool {
	instances := props["spark.executor.instances"]
	return cmp.Or(props[initialProperty], props["spark.dynamicAllocation.minExecutors"], instances) != ""
}

// LeavesNumberOpen reports whether props leave it to Hearth how many executors there are.
func LeavesNumberOpen(props map[string]string) bool {
	for _, name := range []string{
		DynamicProperty, CoresMaxProperty, GangProperty,
		"spark.streaming.dynamicAllocation.enabled", // Spark refuses both kinds together
	} {
		if strings.TrimSpace(props[name]) != "" {
			return false
		}
	}
	// Libraries such as XGBoost give their GPU stages a resource profile, for which only a fixed set of executors
	// has slots from the start.
	for name := range props {
		if strings.HasPrefix(name, "spark.executor.resource.") && strings.HasSuffix(name, ".amount") {
			return false
		}
	}
	// Without it, Spark refuses dynamic allocation on workers that have no shuffle service.
	tracking := strings.TrimSpace(props["spark.dynamicAllocation.shuffleTracking.enabled"])
	return !strings.EqualFold(tracking, "false")
}

// YieldTo removes those of d's values from props that the properties of an installation decide, so that they apply.
// props must hold the result of d.Write.
func (d Defaults) YieldTo(installation, props map[string]string) {
	if d.Cores > 0 && installation[CoresProperty] != "" {
		d.Cores = 0
		delete(props, CoresProperty)
	}
	if d.HeapMiB > 0 && installation[MemoryProperty] != "" {
		heapMiB, err := model.ParseMemory(installation[MemoryProperty])
		if err == nil && d.Cores > 0 { // Spark reports the error
			perCoreMiB := d.HeapMiB / int64(d.Cores) * 3 / 2 // about what chooseHeap has started from
			d.Cores = coresForHeap(d.Cores, heapMiB, perCoreMiB)
		}
		d.HeapMiB = 0
		delete(props, MemoryProperty)
	}
	if d.Cores > 0 {
		taskCores, _ := strconv.Atoi(cmp.Or(props[TaskCoresProperty], installation[TaskCoresProperty]))
		d.Cores = max(d.Cores, taskCores) // Spark refuses fewer
		props[CoresProperty] = strconv.Itoa(d.Cores)
	}
	if d.Dynamic && props[initialProperty] == "1" && namesFirstExecutors(installation) {
		delete(props, initialProperty)
	}
	if d.Dynamic && !LeavesNumberOpen(installation) {
		d.Dynamic = false
		delete(props, DynamicProperty)
	}
	props[Property] = d.String()
}

// Withdraw removes all of d's values from props, which must hold the result of d.Write.
func (d Defaults) Withdraw(props map[string]string) {
	written := map[string]string{}
	d.Write(written)
	maps.DeleteFunc(props, func(name, value string) bool { return value != "" && written[name] == value })
	delete(props, Property)
}

// Describe says in one line what executors of the given size get, and which of it is d's. It returns "" if nothing is.
func (d Defaults) Describe(size model.Profile) string {
	var chosen []string
	if d.Cores > 0 {
		chosen = append(chosen, CoresProperty)
	}
	if d.HeapMiB > 0 {
		chosen = append(chosen, MemoryProperty)
	}
	number := ""
	if d.Dynamic {
		chosen = append(chosen, DynamicProperty)
		number = ", and are added and removed as needed"
	}
	if len(chosen) == 0 {
		return ""
	}
	cores := fmt.Sprintf("%d cores", size.Cores)
	if size.Cores == 1 {
		cores = "1 core"
	}
	if size.Elastic() {
		cores = "up to " + cores
	}
	return fmt.Sprintf("executors get %s and a heap of %s%s (defaults of %s)",
		cores, model.FormatMemory(size.HeapMiB()), number, strings.Join(chosen, ", "))
}
