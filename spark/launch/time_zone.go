package launch

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// This file gives all processes of a Spark job one time zone. It uses TZ, which the JVM, Spark SQL and Python all
// follow. specZone is model.ProcessSpec.TimeZone.

// setDriverZone sets the zone of a driver and its executors. If the job has chosen a zone for Spark SQL or the JVM,
// TZ agrees with that, because PySpark converts timestamps through Python's zone. If neither the job nor the cluster
// has a zone, the driver keeps its worker's, and the executors follow it.
func (j *jvmSpec) setDriverZone(specZone string, props map[string]string) error {
	if err := sparkconf.SpellZones(props); err != nil {
		return err
	}
	zone, isOwn := j.env[timezone.Variable]
	switch {
	case isOwn:
	case specZone != "":
		zone = cmp.Or(sparkconf.ChosenZone(props), specZone)
		j.env[timezone.Variable] = zone
	case j.stock:
		return nil
	default:
		sparkconf.ReportDriverZone(props)
		return nil
	}
	props[sparkconf.ExecutorZone] = cmp.Or(props[sparkconf.ExecutorZone], zone, timezone.UTC)
	return nil
}

// setExecutorZone gives an executor the zone that its driver has reported, unless the job has set the executors' TZ.
func (j *jvmSpec) setExecutorZone(specZone string) error {
	ofDriver, options := "", j.options
	j.options = nil
	for _, option := range options {
		if id, found := strings.CutPrefix(option, sparkconf.DriverZoneOption); found {
			ofDriver = timezone.FromJava(id)
			continue
		}
		spelled, err := sparkconf.SpellZoneOptions(option)
		if err != nil {
			return err
		}
		j.options = append(j.options, spelled)
	}
	zone := cmp.Or(ofDriver, specZone)
	if _, isOwn := j.env[timezone.Variable]; !isOwn && zone != "" {
		j.env[timezone.Variable] = zone
	}
	return nil
}

// overrideHostZone returns the option that gives the JVM the job's TZ, if the worker's own options would override it.
func (j *jvmSpec) overrideHostZone(siteOptions []string, host Env) []string {
	ofHost := slices.Concat(siteOptions, []string{host["JAVA_TOOL_OPTIONS"], host["JDK_JAVA_OPTIONS"]})
	if !strings.Contains(strings.Join(ofHost, " "), sparkconf.ZoneOption) {
		return nil
	}
	name, err := timezone.Parse(j.env[timezone.Variable])
	if err != nil { // the job has no zone, or one that Java knows only as TZ
		return nil
	}
	return []string{sparkconf.ZoneOption + name}
}
