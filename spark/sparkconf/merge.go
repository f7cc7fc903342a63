package sparkconf

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// ExecutorEnvPrefix starts the properties that set the executors' environment variables.
const ExecutorEnvPrefix = "spark.executorEnv."

// OnlyTheseSecrets starts a list of secrets that inherits nothing in Merge. model.ParseSecrets ignores it.
const OnlyTheseSecrets = ","

// Merge combines layers of properties, of which later ones take precedence, and returns a new map.
//
// A list, such as spark.jars.packages, keeps the entries of all layers, except that a later version of a package, file,
// secret or JVM option replaces an earlier one. An empty list inherits nothing.
func Merge(layers ...map[string]string) map[string]string {
	merged := map[string]string{}
	for _, layer := range layers {
		dropOverriddenSecrets(merged, layer)
		for name, value := range layer {
			if format, ok := listFormatOf(name); ok && merged[name] != "" {
				value = format.merge(merged[name], value)
			}
			merged[name] = value
		}
	}
	return merged
}

// IsList reports whether Merge combines the values of a property.
func IsList(name string) bool {
	_, ok := listFormatOf(name)
	return ok
}

// dropOverriddenSecrets removes the inherited secrets for the properties and variables that own sets, because the
// worker would otherwise replace those values.
func dropOverriddenSecrets(inherited, own map[string]string) {
	if strings.HasPrefix(own[model.SparkSecretsProperty], OnlyTheseSecrets) {
		delete(inherited, model.SparkSecretsProperty)
	}
	secrets, err := model.ParseSecrets(inherited[model.SparkSecretsProperty])
	if err != nil || len(secrets) == 0 { // the submission reports the error
		return
	}
	maps.DeleteFunc(secrets, func(target, _ string) bool {
		if !model.IsPropertyTarget(target) {
			target = ExecutorEnvPrefix + assignedName(target)
		}
		_, overridden := own[target]
		return overridden
	})
	inherited[model.SparkSecretsProperty] = model.FormatSecrets(secrets)
}

// listFormat describes a property whose value is a list.
type listFormat struct {
	separator string
	// identity returns the same text for two entries that must not both appear, or "" for an entry that may repeat.
	identity func(entry string) string
	// firstWins is set for a list that Spark searches in order, so inherited entries go last.
	firstWins bool
}

func listFormatOf(name string) (listFormat, bool) {
	switch name {
	case "spark.jars.packages":
		return listFormat{separator: ",", identity: groupAndArtifact, firstWins: true}, true
	case "spark.jars", "spark.files", "spark.archives", "spark.submit.pyFiles":
		return listFormat{separator: ",", identity: localName, firstWins: true}, true
	case "spark.jars.repositories", "spark.jars.excludes":
		return listFormat{separator: ",", identity: wholeEntry, firstWins: true}, true
	case "spark.driver.extraClassPath", "spark.executor.extraClassPath",
		"spark.driver.extraLibraryPath", "spark.executor.extraLibraryPath",
		ExecutorEnvPrefix + "PYTHONPATH", ExecutorEnvPrefix + "LD_LIBRARY_PATH":
		return listFormat{separator: ":", identity: wholeEntry, firstWins: true}, true
	case "spark.sql.extensions", "spark.plugins", "spark.extraListeners", "spark.sql.queryExecutionListeners",
		"spark.sql.streaming.streamingQueryListeners", "spark.kryo.registrator", "spark.kryo.classesToRegister",
		"spark.connect.extensions.relation.classes", "spark.connect.extensions.command.classes",
		"spark.connect.extensions.expression.classes":
		return listFormat{separator: ",", identity: wholeEntry}, true
	case model.SparkSecretsProperty,
		"spark.hearth.driver.require", ExecutorEnvPrefix + "HEARTH_REQUIRE", ExecutorEnvPrefix + "HEARTH_PREFER":
		return listFormat{separator: ",", identity: assignedName}, true
	case "spark.driver.extraJavaOptions", "spark.executor.extraJavaOptions",
		"spark.driver.defaultJavaOptions", "spark.executor.defaultJavaOptions":
		return listFormat{separator: " ", identity: optionName}, true
	}
	return listFormat{}, false
}

func (f listFormat) merge(inherited, own string) string {
	own = strings.TrimSpace(own)
	if own == "" {
		return ""
	}
	replaced := map[string]bool{}
	for _, entry := range f.entries(own) {
		replaced[f.identity(entry)] = true
	}
	delete(replaced, "")
	kept := slices.DeleteFunc(f.entries(inherited), func(entry string) bool { return replaced[f.identity(entry)] })
	if f.firstWins {
		return strings.Join(slices.Insert(kept, 0, own), f.separator)
	}
	return strings.Join(append(kept, own), f.separator)
}

var (
	// quotedOption matches one JVM option. Unlike SplitOptions, it keeps the quotes.
	quotedOption = regexp.MustCompile(`(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|\S)+`)
	// pathEntry matches one entry of a class path, in which ${env:NAME} has no separator.
	pathEntry  = regexp.MustCompile(`(?:\$\{[^}]*\}|[^:])+`)
	commaEntry = regexp.MustCompile(`[^,\s](?:[^,]*[^,\s])?`)
)

func (f listFormat) entries(list string) []string {
	switch f.separator {
	case " ":
		return quotedOption.FindAllString(list, -1)
	case ":":
		return pathEntry.FindAllString(list, -1)
	}
	return commaEntry.FindAllString(list, -1)
}

func wholeEntry(entry string) string { return entry }

// versionSuffix includes the versions of Spark and Scala, as in iceberg-spark-runtime-4.0_2.13:1.10.0.
var versionSuffix = regexp.MustCompile(`((\d+\.\d+)?_2\.\d+)?:[^:]*$`)

func groupAndArtifact(coordinate string) string {
	return versionSuffix.ReplaceAllString(coordinate, "")
}

// localName returns the name that a file gets in an executor's directory.
func localName(location string) string {
	if _, alias, ok := strings.Cut(location, "#"); ok {
		return alias
	}
	if strings.Contains(location, "*") { // the files of /a/*.jar are not those of /b/*.jar
		return location
	}
	return path.Base(location)
}

// assignedName returns the target of a secret, or the name of a label.
func assignedName(entry string) string {
	target, _, _ := strings.Cut(entry, "=")
	return strings.TrimPrefix(target, model.SecretFilePrefix)
}

var (
	collectorOption = regexp.MustCompile(`^-XX:\+Use(Serial|Parallel|G1|Z|Shenandoah)GC$`)
	namedOption     = regexp.MustCompile(`^-(D|XX:|javaagent:|agentlib:|agentpath:)[^=]+`)
)

// optionName identifies a JVM option. A JVM with two garbage collectors, or with one agent twice, does not start.
func optionName(option string) string {
	option = strings.Trim(option, `"'`)
	if collectorOption.MatchString(option) {
		return "garbage collector"
	}
	return namedOption.FindString(option)
}
