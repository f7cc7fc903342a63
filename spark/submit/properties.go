package submit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/hearthd/hearth/model"
)

// credentialNames matches the properties and variables that hold credentials for Spark's or
// Hearth's own connections.
const credentialNames = `(spark\.authenticate\.secret|spark\.ssl\.[\w.]*Password|` + model.SparkTokenVar + `|_SPARK_AUTH_SECRET|_SPARK_SSL_\w+)`

var (
	credentialKey    = regexp.MustCompile(credentialNames + `$`)
	credentialOption = regexp.MustCompile(credentialNames + `=`)
	// envReference is expanded by Spark on the worker, so it is not a secret.
	envReference = regexp.MustCompile(`^\$\{env:\w+\}$`)
)

func isCredential(key, value string) bool {
	return credentialKey.MatchString(key) && (!strings.HasPrefix(key, "spark.ssl.") || !envReference.MatchString(value))
}

// driverProperties returns the properties that are valid on a worker and safe to store.
func (r Request) driverProperties() map[string]string {
	props := make(map[string]string, len(r.Properties))
	for key, value := range r.Properties {
		switch key {
		case "spark.driver.host", "spark.launcher.port", "spark.launcher.secret": // describe the submitter
		case VersionProperty: // the worker sets the exact release that the driver runs
		case "spark.jars": // spark-submit adds the application's jar again
			jars := slices.DeleteFunc(strings.Split(value, ","), func(jar string) bool {
				return jar == r.Resource && r.MainClass != submitClass
			})
			if len(jars) > 0 {
				props[key] = strings.Join(jars, ",")
			}
		default:
			if !isCredential(key, value) {
				props[key] = value
			}
		}
	}
	return props
}

func (r Request) driverEnv() []string {
	var env []string
	for _, name := range slices.Sorted(maps.Keys(r.Env)) {
		if !isCredential(name, r.Env[name]) {
			env = append(env, name+"="+r.Env[name])
		}
	}
	return env
}

// InheritedEnv returns the part of spark-submit's own environment that is meant for the driver.
// Before 4.3, spark-submit sends all of it over RPC, including the user's secrets. The worker also
// removes the variables that describe the submitter's host, such as SPARK_HOME.
func InheritedEnv(env map[string]string) map[string]string {
	out := maps.Clone(env)
	maps.DeleteFunc(out, func(name, _ string) bool {
		// Variables such as SPARK_SUBMIT_OPTS configure the submitter's JVM.
		return !strings.HasPrefix(name, "SPARK_") || strings.HasSuffix(name, "_OPTS")
	})
	return out
}

// checkNoCredentials rejects credentials inside arguments and JVM options, where they cannot be
// removed reliably.
func checkNoCredentials(argv []string, props map[string]string) error {
	for _, text := range slices.Concat(argv, slices.Collect(maps.Values(props))) {
		if m := credentialOption.FindStringSubmatch(text); m != nil {
			return fmt.Errorf("%w: %s is set inside an argument or a JVM option, which masters store unencrypted; set it as a Spark property", model.ErrInvalid, m[1])
		}
	}
	return nil
}

// encodeProperties returns a file for java.util.Properties.load, sorted by key.
func encodeProperties(props map[string]string) []byte {
	var out []byte
	for _, key := range slices.Sorted(maps.Keys(props)) {
		out = fmt.Appendf(out, "%s=%s\n", escape(key, `\ =:#!`), escape(props[key], `\`))
	}
	return out
}

// escape writes the special characters, a leading space and all but printable ASCII as \uXXXX.
func escape(text, special string) string {
	var b strings.Builder
	for i, unit := range utf16.Encode([]rune(text)) {
		if c := rune(unit); c < ' ' || c >= unicode.MaxASCII || strings.ContainsRune(special, c) || i == 0 && c == ' ' {
			fmt.Fprintf(&b, `\u%04x`, unit)
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}
