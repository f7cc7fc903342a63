package codescan

import (
	"regexp"
	"strings"
)

// SubmitArgsVar is the variable from which PySpark takes the options of the JVM that it starts.
const SubmitArgsVar = "PYSPARK_SUBMIT_ARGS"

// resultProperties matches the Spark properties that change a query's rows, or which rows a write replaces, without
// an error. spark/jvm/python/hearth_spark.py has the same list.
const resultProperties = `spark\.sql\.(?:session\.timeZone|ansi\.[\w.]+|legacy\.[\w.]+|caseSensitive|timestampType|` +
	`storeAssignmentPolicy|decimalOperations\.\w+|parser\.\w+|sources\.(?:default|partitionOverwriteMode)|` +
	`\w+\.(?:mergeSchema|\w+RebaseModeIn\w+))`

var (
	resultOption = regexp.MustCompile(`(?:--conf[ =]+|-c +)\\?["']?(` + resultProperties + `)=([^\s"'\\]*)`)
	// submitArgsStatement matches a statement that names the variable, with the lines that continue its strings.
	submitArgsStatement = regexp.MustCompile(`(?m)^[^#\n]*` + SubmitArgsVar + `.*(?:\n\s*f?["'].*)*`)
)

// ResultSettings returns the properties that change results, as NAME=VALUE, which SubmitArgsVar sets in the code or
// with the given value in the shell.
func ResultSettings(code, inShell string) (settings []string) {
	texts := append(submitArgsStatement.FindAllString(code, -1), inShell)
	for _, m := range resultOption.FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
		settings = append(settings, m[1]+"="+m[2])
	}
	return settings
}
