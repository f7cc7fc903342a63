package submit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// This file handles foreign properties, which are those for YARN, Kubernetes or Mesos. Spark ignores them under any
// other cluster manager, so a job that depends on one could succeed with the wrong settings. Translate replaces the
// properties that have an exact equivalent, and DescribeForeign names the rest.

// InstancesProperty is what --num-executors sets.
const InstancesProperty = "spark.executor.instances"

const attemptsProperty = "spark.yarn.maxAppAttempts"

var (
	// foreignProperty includes the variables with which a job asks YARN for a Docker container.
	foreignProperty = regexp.MustCompile(`^spark\.(yarn\.|kubernetes\.|mesos\.|executorEnv\.YARN_CONTAINER_RUNTIME_)`)
	driverVariable  = regexp.MustCompile(`^spark\.(?:yarn\.appMasterEnv|kubernetes\.driverEnv|mesos\.driverEnv)\.(.+)`)
	// expansion matches a reference to a variable, which YARN or Kubernetes would replace when it starts the driver.
	expansion = regexp.MustCompile(`\$[{(A-Za-z_]|\{\{`)
)

// equivalents maps foreign properties to the properties that take the same values and have the same effect.
func equivalents() map[string][]string {
	return map[string][]string{
		"spark.yarn.dist.files":               {"spark.files"},
		"spark.yarn.dist.jars":                {"spark.jars"},
		"spark.yarn.dist.archives":            {"spark.archives"},
		"spark.yarn.dist.pyFiles":             {pyFilesProperty},
		"spark.yarn.principal":                {sparkconf.Principal},
		"spark.yarn.keytab":                   {sparkconf.Keytab},
		"spark.yarn.kerberos.relogin.period":  {"spark.kerberos.relogin.period"},
		"spark.yarn.access.namenodes":         {"spark.kerberos.access.hadoopFileSystems"},
		"spark.yarn.access.hadoopFileSystems": {"spark.kerberos.access.hadoopFileSystems"},
		"spark.yarn.queue":                    {QueueProperty},
		"spark.yarn.driver.memoryOverhead":    {"spark.driver.memoryOverhead"},
		"spark.yarn.executor.memoryOverhead":  {"spark.executor.memoryOverhead"},
		"spark.mesos.driver.memoryOverhead":   {"spark.driver.memoryOverhead"},
		"spark.mesos.executor.memoryOverhead": {"spark.executor.memoryOverhead"},
		"spark.kubernetes.memoryOverheadFactor": {
			"spark.driver.memoryOverheadFactor", "spark.executor.memoryOverheadFactor",
		},
	}
}

// Translate returns r with Hearth's equivalents in place of the settings for other cluster managers. Lists of files
// are added to Spark's own lists, as on YARN. Otherwise a setting that r already has takes precedence, and the foreign
// property stays for Warning to report. Call it before WithDefaults and WithEnvForExecutors.
func (r Request) Translate() Request {
	r.Properties = sparkconf.Normalize(r.Properties)
	r = r.withDriverVariables()
	for _, key := range keysWhere(r.Properties, isForeign) {
		if r.translateProperty(key) || r.hasVariableOf(key) {
			delete(r.Properties, key)
		}
	}
	if r.translateAttempts() {
		delete(r.Properties, attemptsProperty)
	}
	if cores := r.coresOfInstances(); cores != "" {
		r.setUnlessSet(sizing.CoresMaxProperty, cores)
	}
	return r
}

func isForeign(key, _ string) bool { return foreignProperty.MatchString(key) }

// setUnlessSet reports whether the property has the value afterwards.
func (r Request) setUnlessSet(key, value string) bool {
	r.Properties[key] = r.property(key, value)
	return r.Properties[key] == value
}

// translateProperty reports whether the equivalents of a property now have all of its effect.
func (r Request) translateProperty(key string) bool {
	targets, value := equivalents()[key], r.property(key, "")
	if value == "" {
		return len(targets) > 0
	}
	applied := 0
	for _, target := range targets {
		if sparkconf.IsList(target) {
			// sparkconf.Merge would take a/*.jar and b/*.jar for two versions of one file.
			r.Properties[target] = strings.TrimPrefix(r.property(target, "")+","+value, ",")
			applied++
		} else if r.setUnlessSet(target, value) {
			applied++
		}
	}
	return applied > 0 && applied == len(targets)
}

// variableOf returns the driver's variable that a foreign property sets, or "". It leaves out the variables that
// are instructions to YARN or would be instructions to Hearth.
func variableOf(key string) string {
	m := driverVariable.FindStringSubmatch(key)
	if m == nil || strings.HasPrefix(m[1], "YARN_CONTAINER_RUNTIME_") || strings.HasPrefix(m[1], "HEARTH_") {
		return ""
	}
	return m[1]
}

// withDriverVariables adds the variables of foreign properties that r lacks. The executors do not get them.
func (r Request) withDriverVariables() Request {
	for _, key := range keysWhere(r.Properties, isForeign) {
		name := variableOf(key)
		if _, set := r.Env[name]; set || name == "" {
			continue
		}
		env := map[string]string{name: r.Properties[key]}
		maps.Copy(env, r.Env)
		r.Env, r.driverOnly = env, append(slices.Clip(r.driverOnly), name)
	}
	return r
}

// hasVariableOf reports whether the driver gets the variable of a foreign property, with the value that was meant.
func (r Request) hasVariableOf(key string) bool {
	name, value := variableOf(key), r.Properties[key]
	return name != "" && r.Env[name] == value && !expansion.MatchString(value)
}

// translateAttempts is translateProperty for YARN's limit of attempts. That is no limit for the job's whole life if
// YARN forgets old failures, and a value from a shared file must not end the restarts of a supervised driver.
func (r Request) translateAttempts() bool {
	attempts, err := strconv.Atoi(r.property(attemptsProperty, ""))
	supervised, _ := model.ParseBool(r.property("spark.driver.supervise", "")) // Spec reports an error
	forgets := r.property("spark.yarn.am.attemptFailuresValidityInterval", "") != ""
	if err != nil || attempts < 1 || supervised || forgets {
		return false
	}
	return r.setUnlessSet(RetriesProperty, strconv.Itoa(attempts-1))
}

// wantsFixedNumber reports whether YARN would give r a fixed number of executors. With dynamic allocation, Spark itself
// reads InstancesProperty as the initial number.
func (r Request) wantsFixedNumber() bool {
	return r.property(InstancesProperty, "") != "" && !strings.EqualFold(r.property(sizing.DynamicProperty, ""), "true")
}

// coresOfInstances returns the spark.cores.max that gives r its fixed number of executors, or "" if that is unknown.
func (r Request) coresOfInstances() string {
	instances, _ := strconv.ParseInt(r.property(InstancesProperty, ""), 10, 32)
	cores, _ := strconv.ParseInt(r.property(sizing.CoresProperty, ""), 10, 32)
	if !r.wantsFixedNumber() || instances < 1 || cores < 1 {
		return ""
	}
	return strconv.FormatInt(instances*cores, 10)
}

// foreignWarning names the settings that Translate has left, or returns "".
func (r Request) foreignWarning() string {
	list := DescribeForeign(r.Properties)
	cores := r.coresOfInstances()
	isFixed := cores != "" && cores == r.property(sizing.CoresMaxProperty, "")
	if r.wantsFixedNumber() && !isFixed {
		list = strings.TrimPrefix(list+"; "+InstancesProperty+" (--num-executors is a fixed number only "+
			"with --executor-cores and without --total-executor-cores)", "; ")
	}
	if list == "" {
		return ""
	}
	return "these settings do not work as on YARN or Kubernetes: " + list
}

// DescribeForeign lists the properties for other cluster managers on one line, each group with what to use instead.
// It returns "" if there are none. It shows no values, which may be passwords.
func DescribeForeign(props map[string]string) string {
	var order []string
	keysOf := map[string][]string{}
	for _, key := range keysWhere(props, isForeign) {
		advice := adviceFor(key, props[key])
		if keysOf[advice] == nil {
			order = append(order, advice)
		}
		keysOf[advice] = append(keysOf[advice], model.PrintableName(key))
	}
	for i, advice := range order {
		order[i] = fmt.Sprintf("%s (%s)", strings.Join(keysOf[advice], ", "), advice)
	}
	return strings.Join(order, "; ")
}

// CheckNotForeign rejects foreign properties, for the places that neither translate them nor can warn of them. The
// error wraps model.ErrInvalid.
func CheckNotForeign(props map[string]string) error {
	if list := DescribeForeign(props); list != "" {
		return fmt.Errorf("%w: remove the settings for another cluster manager: %s", model.ErrInvalid, list)
	}
	return nil
}

// adviceFor says what to use instead of a foreign property.
func adviceFor(key, value string) string {
	if targets := equivalents()[key]; targets != nil {
		return "use " + strings.Join(targets, " and ") + ", which Hearth prefers"
	}
	if variableOf(key) != "" && expansion.MatchString(value) {
		return "variables in the value are not expanded; give the whole value with --env"
	}
	contains := func(part string) bool { return strings.Contains(key, part) }
	for _, row := range foreignAdvice() {
		if slices.ContainsFunc(strings.Fields(row.parts), contains) {
			return row.advice
		}
	}
	return "no effect; remove it"
}

// foreignAdvice has the alternatives to the properties whose names contain one of parts. The first match applies.
func foreignAdvice() []struct{ parts, advice string } {
	return []struct{ parts, advice string }{
		{
			"YARN_CONTAINER_RUNTIME_ .container.image .docker. .podTemplate",
			"jobs do not run in containers; use --project, --requirements or --packages for libraries",
		},
		{".appMasterEnv. .driverEnv.", "use --env, which Hearth prefers"},
		{".label. .annotation. .tags .applicationType", "use --name to identify a job"},
		{".secrets. .secretKeyRef. .secret.", "use --secret"},
		{".volumes.", "mount the storage on the workers, or use --files"},
		{".waitAppCompletion", "use spark.standalone.submit.waitAppCompletion, or --detach with hearth spark submit"},
		{".maxAppAttempts .attemptFailuresValidityInterval", "use --retries, or --supervise for a stream"},
		{
			".nodeLabelExpression .node.selector. .exclude.nodes .constraints",
			"choose workers by label with " + RequireProperty + " and " + executorRequireProperty,
		},
		{".priority .namespace .scheduler.name .role", "use --queue"},
		{
			".keytab .principal .kerberos. .access. .security. .tokenConfRegex",
			"use --principal, --keytab, spark.kerberos.* and spark.security.credentials.*",
		},
		{
			"yarn.am.resource. yarn.driver.resource. yarn.executor.resource. .gpus.",
			"use spark.executor.resource.NAME.amount or spark.driver.resource.NAME.amount",
		},
		{".request.cores .limit.cores .am.cores", "use --driver-cores or --executor-cores"},
		{".am.memory", "use --driver-memory"},
		{".am.extra", "use --driver-java-options or --driver-library-path"},
		{".user.classpath.first", "use spark.driver.userClassPathFirst and spark.executor.userClassPathFirst"},
		{"yarn.jar yarn.archive .executor.uri", "the workers have their own Spark; choose it with --spark-version"},
		{".hadoop.configMapName", "send Hadoop's configuration with --files"},
	}
}
