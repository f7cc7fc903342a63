package spark

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
)

const submitArgsVar = "PYSPARK_SUBMIT_ARGS"

// resultProperties matches the Spark properties that change a query's rows, or which rows a write replaces, without
// an error. spark/jvm/python/hearth_spark.py has the same list.
const resultProperties = `spark\.sql\.(?:session\.timeZone|ansi\.[\w.]+|legacy\.[\w.]+|caseSensitive|timestampType|` +
	`storeAssignmentPolicy|decimalOperations\.\w+|parser\.\w+|sources\.(?:default|partitionOverwriteMode)|` +
	`\w+\.(?:mergeSchema|\w+RebaseModeIn\w+))`

var (
	resultOption = regexp.MustCompile(`(?:--conf[ =]+|-c +)\\?["']?(` + resultProperties + `)=([^\s"'\\]*)`)
	// submitArgsStatement matches a statement that names the variable, with the lines that continue its strings.
	submitArgsStatement = regexp.MustCompile(`(?m)^[^#\n]*` + submitArgsVar + `.*(?:\n\s*f?["'].*)*`)
)

// checkSubmitArgs fails if PYSPARK_SUBMIT_ARGS, in the shell or in the code, sets a property that changes results
// and that the submission lacks. A job ignores the variable, because its JVM starts before its Python.
func checkSubmitArgs(code string, env []string, props map[string]string) error {
	texts := append(submitArgsStatement.FindAllString(code, -1), config.Getenv(env, submitArgsVar))
	var flags []string
	for _, m := range resultOption.FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
		if _, passed := props[m[1]]; !passed {
			flags = append(flags, "--conf "+m[1]+"="+m[2])
		}
	}
	if len(flags) == 0 {
		return nil
	}
	return fmt.Errorf("%s has no effect on a job, which could therefore give other results; add %s",
		submitArgsVar, safetext.Line(strings.Join(flags, " ")))
}
