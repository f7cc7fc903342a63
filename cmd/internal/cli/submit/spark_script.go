package submit

import (
	"path"
	"regexp"
	"strings"
)

var (
	// sparkScript matches one of Spark's scripts where a command starts, also within the text of "sh -c".
	sparkScript = regexp.MustCompile(`(?:^|sh -\w*c |[;&|\n] *)(?:exec |env |\w+=\S* )*(\S*/)?` +
		`(spark-sql|spark-submit|spark-shell|pyspark|sparkR|run-example|` +
		`start-(?:thriftserver|connect-server)\.sh)(\s|$)`)
	// choosesMaster matches the ways in which a command line may tell those scripts where to run.
	choosesMaster = regexp.MustCompile(`--(master|remote|properties-file|version)\b|spark\.(master|remote)=|` +
		`\b(MASTER|SPARK_REMOTE|SPARK_CONF_DIR)=`)
)

// sparkScriptWarning returns what to tell a user who runs one of Spark's scripts with `hearth submit`, or "". env holds
// the job's variables.
func sparkScriptWarning(argv, env []string) string {
	line := strings.Join(argv, " ")
	m := sparkScript.FindStringSubmatch(line)
	switch {
	case m == nil:
		return ""
	case path.Ext(m[2]) == ".sh":
		return m[2] + " lets anyone who reaches the worker run SQL as you, unless you have configured its " +
			"authentication; use `hearth spark connect start`, which also serves JDBC"
	case choosesMaster.MatchString(line + " " + strings.Join(env, " ")):
		return ""
	}
	return m[2] + " runs in local mode here, without executors or the cluster's defaults, unless the worker's " +
		"spark-defaults.conf names a master; use `hearth spark submit` for a SQL file, a script or a jar"
}
