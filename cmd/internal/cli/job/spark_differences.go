package job

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/submit"
)

// This file finds the ways in which a job would silently differ from the same program on this machine. Those that
// show only at run time are in Differences.java.

// submitterZoneProperty lets the driver compare its time zone with that of this machine.
const submitterZoneProperty = "spark.submitter.timeZone"

// localZone returns the name of this machine's time zone, such as Europe/Berlin, or "" if it is unknown.
func localZone(env []string) string {
	link, _ := os.Readlink("/etc/localtime")
	zone := strings.TrimPrefix(cmp.Or(config.Getenv(env, "TZ"), link), ":")
	if _, name, isPath := strings.Cut(zone, "zoneinfo/"); isPath {
		return name
	}
	return zone
}

// hostVariable matches the variables that describe a machine, for which a job has its own values.
var hostVariable = regexp.MustCompile(`^(HEARTH_|PYSPARK_|PYTHON|XDG_|LC_)|(^|_)HOME$|` +
	`^(PATH|PWD|USER|LOGNAME|HOSTNAME|SHELL|TERM|LANG|TMPDIR|VIRTUAL_ENV)$`)

// unpassedVariables warns of the variables that Python code reads and this shell has, but the job will lack.
func unpassedVariables(code string, env []string, req submit.Request) (warnings []string) {
	secrets, _ := model.ParseSecrets(req.Properties[model.SparkSecretsProperty]) // the spec reports the error
	var missing []string
	for _, name := range project.Variables(code) {
		_, passed := req.Env[name]
		isSecret := secrets[name] != "" || secrets[model.SecretFilePrefix+name] != ""
		if config.Getenv(env, name) != "" && !passed && !isSecret && !hostVariable.MatchString(name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		warnings = append(warnings, fmt.Sprintf("your code reads %s, which your shell has but the job does not; "+
			"add --env NAME, or --secret for a password", model.JoinFirst(missing, maxNamedPaths)))
	}
	if strings.Contains(code, submitArgsVar) || config.Getenv(env, submitArgsVar) != "" {
		warnings = append(warnings, submitArgsVar+" has no effect on a job; pass its options to this command")
	}
	return warnings
}

// preferPySpark makes req prefer the series of the PySpark that the user's requirements name, if any. The cluster's
// default release outranks that, because its other defaults, such as packages, may depend on it.
func preferPySpark(req *submit.Request, pyspark string, defaults map[string]string) (warning string) {
	wanted, byDefault := release.Series(pyspark), release.Series(defaults[submit.VersionProperty])
	switch {
	case wanted == "", req.Properties[submit.VersionProperty] != "", req.Version != "":
	case byDefault == "":
		req.Version = wanted
	case byDefault != wanted:
		return fmt.Sprintf("you use PySpark %s, but the job gets the cluster's default, Spark %s; "+
			"choose one with --spark-version", wanted, byDefault)
	}
	return ""
}
