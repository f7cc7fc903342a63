package submit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// credentialNames matches the properties and variables that hold credentials for Spark's or
// Hearth's own connections.
const credentialNames = `(spark\.authenticate\.secret|spark\.ssl\.[\w.]*Password|` +
	`HEARTH_TOKEN|_SPARK_AUTH_SECRET|_SPARK_SSL_\w+)`

var (
	credentialKey    = regexp.MustCompile(credentialNames + `$`)
	credentialOption = regexp.MustCompile(credentialNames + `=`)
	// envReference is expanded by Spark on the worker, so it is not a secret.
	envReference = regexp.MustCompile(`^\$\{env:\w+\}$`)
)

// IsCredential reports whether a property or variable holds a credential of Spark or Hearth, which masters
// must not store.
func IsCredential(key, value string) bool {
	if !credentialKey.MatchString(key) {
		return false
	}
	onlyNamesVariable := strings.HasPrefix(key, "spark.ssl.") && envReference.MatchString(value)
	return !onlyNamesVariable
}

// driverProperties returns the storableProperties that the driver reads.
func (r Request) driverProperties() map[string]string {
	props := r.storableProperties()
	delete(props, VersionProperty) // the worker sets the exact release that the driver runs
	// Executors inherit the driver's Python environment.
	delete(props, model.SparkRequirementsProperty)
	delete(props, model.SparkPythonProperty)
	return props
}

// storableProperties returns the properties that are valid on a worker and safe to store.
func (r Request) storableProperties() map[string]string {
	props := make(map[string]string, len(r.Properties))
	for key, value := range r.Properties {
		switch key {
		case "spark.driver.host", "spark.launcher.port", "spark.launcher.secret": // describe the submitter
		case "spark.jars": // spark-submit adds the application's jar again
			jars := slices.DeleteFunc(strings.Split(value, ","), func(jar string) bool {
				return jar == r.Resource && r.MainClass != submitClass
			})
			if len(jars) > 0 {
				props[key] = strings.Join(jars, ",")
			}
		default:
			if !IsCredential(key, value) {
				props[key] = value
			}
		}
	}
	guard.Unconfigure(props) // the worker guards the driver with its own key
	return props
}

func (r Request) driverEnv() []string {
	var env []string
	for _, name := range slices.Sorted(maps.Keys(r.Env)) {
		// Variables such as SPARK_WORKER_OPTS come from the submitter's spark-env.sh.
		if !IsCredential(name, r.Env[name]) && !credentialOption.MatchString(r.Env[name]) {
			env = append(env, name+"="+r.Env[name])
		}
	}
	return env
}

// WithEnvForExecutors returns r with its variables also as properties for the executors, which then override the
// cluster's defaults but not r's own properties. Call it only if the submitter has named each variable.
func (r Request) WithEnvForExecutors() Request {
	props := map[string]string{}
	for _, entry := range r.driverEnv() {
		name, value, _ := strings.Cut(entry, "=")
		if property := ExecutorEnvProperty(name); property != "" && !slices.Contains(r.driverOnly, name) {
			props[property] = value
		}
	}
	r.Properties = sparkconf.Merge(props, r.Properties)
	return r
}

// checkNoStockVar refuses the switch as a variable. It would do nothing, and so seem to clear Hearth of a fault.
func (r Request) checkNoStockVar() error {
	value, set := r.Env[sparkconf.StockVar]
	if !set || sparkconf.IsStock(r.Properties) {
		return nil
	}
	return fmt.Errorf("%w: the variable %s has no effect; use --conf %s=%.16s",
		model.ErrInvalid, sparkconf.StockVar, sparkconf.Stock, value)
}

// ExecutorEnvProperty returns the property that passes one of the driver's variables on to the executors. It returns ""
// for Hearth's variables, because a master reads the executors' copies as the application's settings.
func ExecutorEnvProperty(name string) string {
	if strings.HasPrefix(name, "HEARTH_") {
		return ""
	}
	return sparkconf.ExecutorEnvPrefix + name
}

// checkNoCredentials rejects credentials inside arguments and JVM options, where they cannot be
// removed reliably.
func checkNoCredentials(argv []string, props map[string]string) error {
	for _, text := range slices.Concat(argv, slices.Collect(maps.Values(props))) {
		if m := credentialOption.FindStringSubmatch(text); m != nil {
			return fmt.Errorf("%w: %s is set inside an argument or a JVM option, which masters store unencrypted; "+
				"set it as a Spark property", model.ErrInvalid, m[1])
		}
	}
	return nil
}
