package submit

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/spark/sparkconf"
)

// placeholder is a value that the REST server of Spark 4 replaces with a variable of the master.
// Hearth does not, because any submitter could then read the master's environment.
var placeholder = regexp.MustCompile(`^\{\{\w+\}\}$`)

// Warning names the settings that do not take effect or seem to hold a password, and the alternatives. It may be
// empty. Of the credentials that Spec leaves out, it names only those that the worker does not supply.
func (r Request) Warning() string {
	var warnings []string
	warn := func(before string, keys []string, after string) {
		if len(keys) > 0 {
			warnings = append(warnings, before+strings.Join(keys, ", ")+after)
		}
	}
	warn("the driver does not receive ", keysWhere(r.Properties, func(key, value string) bool {
		return strings.HasPrefix(key, "spark.ssl.") && IsCredential(key, value)
	}), "; export each password in spark-env.sh on the workers and set the property to ${env:NAME}")

	isPlaceholder := func(_, value string) bool { return placeholder.MatchString(value) }
	unexpanded := append(keysWhere(r.Properties, isPlaceholder), keysWhere(r.Env, isPlaceholder)...)
	warn("{{NAME}} is not expanded in ", unexpanded,
		"; send the value, or export the variable in spark-env.sh on the workers")

	if strings.EqualFold(r.property("spark.ssl.useNodeLocalConf", ""), "true") {
		warnings = append(warnings,
			"spark.ssl.useNodeLocalConf has no effect; set the spark.ssl properties in the submission")
	}
	if foreign := r.foreignWarning(); foreign != "" {
		warnings = append(warnings, foreign)
	}
	if hint := sparkconf.PasswordHint(r.driverEnv(), r.driverProperties()); hint != "" {
		warnings = append(warnings, hint)
	}
	return strings.Join(warnings, "; ")
}

// keysWhere returns the sorted keys of the entries that match.
func keysWhere(m map[string]string, match func(key, value string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m)), func(key string) bool { return !match(key, m[key]) })
}
