package sparkconf

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/internal/timezone"
)

const (
	// ExecutorZone is the executors' TZ.
	ExecutorZone = ExecutorEnvPrefix + timezone.Variable
	// ZoneOption starts the JVM option that overrides TZ.
	ZoneOption = "-Duser.timezone="
	// DriverZoneOption starts the option in which a driver tells its executors' workers its time zone, because Spark's
	// registration has no field for that. Workers turn it into TZ.
	DriverZoneOption = "-Dhearth.driver.timeZone="

	sessionZone            = "spark.sql.session.timeZone"
	defaultExecutorOptions = "spark.executor.defaultJavaOptions"
	// reportsZone is expanded by the driver before it registers.
	reportsZone = DriverZoneOption + "${system:user.timezone}"
)

var (
	zoneOption = regexp.MustCompile(regexp.QuoteMeta(ZoneOption) + `["']?([^\s"']+)`)
	// onlyJavaKnows matches Java's abbreviations and offsets, and the references that Spark expands.
	onlyJavaKnows = regexp.MustCompile(
		`^(AC|AE|AG|AR|AS|BE|BS|CA|CN|CS|CT|EA|EC|IE|IS|JS|MI|NE|NS|PL|PN|PR|PS|SS|VS)T$` +
			`|^GMT[+-]\d\d?(:?\d\d)?$|\$\{`)
)

// ReportDriverZone makes the executors follow the time zone of a driver whose zone is not known in advance.
func ReportDriverZone(props map[string]string) {
	props[defaultExecutorOptions] = strings.TrimSpace(props[defaultExecutorOptions] + " " + reportsZone)
}

// RemoveDriverZone undoes ReportDriverZone.
func RemoveDriverZone(props map[string]string) {
	before, after, found := strings.Cut(props[defaultExecutorOptions], reportsZone)
	if !found {
		return
	}
	props[defaultExecutorOptions] = strings.TrimSpace(before + after)
	if props[defaultExecutorOptions] == "" {
		delete(props, defaultExecutorOptions)
	}
}

// ChosenZone returns the TZ that agrees with the zone that props choose for Spark SQL or the driver's JVM, or "".
func ChosenZone(props map[string]string) string {
	ofJVM := ""
	options := props["spark.driver.defaultJavaOptions"] + " " + props["spark.driver.extraJavaOptions"]
	for _, m := range zoneOption.FindAllStringSubmatch(options, -1) {
		ofJVM = m[1]
	}
	return timezone.FromJava(cmp.Or(strings.TrimSpace(props[sessionZone]), ofJVM))
}

// SpellZones gives the time zones in props their canonical spelling. It returns an error for an unknown zone that
// Java or Python would silently replace. Spark SQL reports an unknown zone of its own.
func SpellZones(props map[string]string) error {
	if name, err := timezone.Parse(props[sessionZone]); err == nil {
		props[sessionZone] = name
	}
	for key, spell := range map[string]func(string) (string, error){
		ExecutorZone:                      timezone.ParseVariable,
		"spark.driver.defaultJavaOptions": SpellZoneOptions,
		"spark.driver.extraJavaOptions":   SpellZoneOptions,
		defaultExecutorOptions:            SpellZoneOptions,
		"spark.executor.extraJavaOptions": SpellZoneOptions,
	} {
		if props[key] == "" {
			continue
		}
		value, err := spell(props[key])
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		props[key] = value
	}
	return nil
}

// SpellZoneOptions is SpellZones for JVM options.
func SpellZoneOptions(options string) (spelled string, err error) {
	spelled = zoneOption.ReplaceAllStringFunc(options, func(option string) string {
		id := zoneOption.FindStringSubmatch(option)[1]
		if onlyJavaKnows.MatchString(id) {
			return option
		}
		name, unknown := timezone.Parse(id)
		err = cmp.Or(err, unknown)
		return strings.TrimSuffix(option, id) + name
	})
	return spelled, err
}
