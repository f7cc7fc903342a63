package submit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// This file decides what a driver gets of the submitter's shell. Before Spark 4.3, spark-submit sends all of its
// variables, which often include passwords.

const (
	// filterProperty makes spark-submit 4.3 send only SPARK_ variables. That is its default, and Hearth's.
	filterProperty = "spark.standalone.submit.filterEnvironment"
	// maxNamedVariables bounds the names in a warning.
	maxNamedVariables = 100
)

// sessionVariable matches the variables that nobody exports in order to configure a job.
var sessionVariable = regexp.MustCompile(`^(` + strings.Join([]string{
	// Shells, terminals and desktops.
	`_|PATH|(OLD)?PWD|USER(NAME)?|LOGNAME|HOSTNAME|SHELL|SHLVL|(COLOR)?TERM|TE?MP(DIR)?|TZ(DIR)?|LANG(UAGE)?|MAIL`,
	`EDITOR|VISUAL|PAGER|BROWSER|DISPLAY|COLUMNS|LINES|PS[1-4]|LS_?COLORS|NO_COLOR|MANPATH|INFOPATH|TMUX(_PANE)?`,
	`(LC|XDG|SSH|SUDO|TERM|DBUS|WSL|VSCODE|BASH|ZSH|__CF)_.*|LESS(OPEN|CLOSE)?|HIST(SIZE|FILE|CONTROL)|MOTD_SHOWN`,
	// Installed software, for which a worker has values of its own.
	`HOME|(JAVA|SPARK|HADOOP|CUDA|R)_HOME|(SPARK|HADOOP|YARN)_CONF_DIR|LD_LIBRARY_PATH|VIRTUAL_ENV(_PROMPT)?`,
	`(PYSPARK_|PYTHON|CONDA_).*|(?i:(https?|ftp|all|no)_proxy)|SSL_CERT_(FILE|DIR)|(REQUESTS|CURL)_CA_BUNDLE`,
	// What Hearth sets for a process.
	`HEARTH_.*|(CUDA|NVIDIA|HIP|ROCR)_VISIBLE_DEVICES|OMP_NUM_THREADS|SPARK_LOCAL_(IP|HOSTNAME|DIRS)`,
	// CI systems, and Airflow.
	`CI|TF_BUILD|CIRCLECI|BUILDKITE|TRAVIS|BUILD_(ID|NUMBER|TAG|URL)|JOB_URL`,
	`(CI|GITHUB|RUNNER|GITLAB|JENKINS|CIRCLE|BUILDKITE|TRAVIS|BITBUCKET|CODEBUILD|TEAMCITY|AIRFLOW_CTX)_.*`,
}, "|") + `)$`)

// IsSessionVariable reports whether every shell or CI system has a variable, or Hearth sets it. A job that lacks the
// submitter's value of such a variable is as intended.
func IsSessionVariable(name string) bool { return sessionVariable.MatchString(name) }

// InheritedEnv returns spark-submit's own environment without what describes the submitter's session. Service.Submit
// applies the default of filterProperty to the result.
func InheritedEnv(env, props map[string]string) map[string]string {
	filter := strings.EqualFold(strings.TrimSpace(props[filterProperty]), "true")
	out := maps.Clone(env)
	maps.DeleteFunc(out, func(name, _ string) bool {
		switch name {
		case "SPARK_HOME", "SPARK_CONF_DIR", "PATH", "HOME", "PWD", "TMPDIR", "USER", "LOGNAME",
			"HOSTNAME", "LANG", "LC_ALL", "LC_CTYPE":
			return true
		}
		filtered := filter && !strings.HasPrefix(name, "SPARK_")
		return strings.HasPrefix(name, "HEARTH_") || filtered
	})
	for key := range props { // a variable that the submitter has named overrides an inherited one
		delete(out, variableOf(key))
	}
	return out
}

// withoutShell keeps only the SPARK_ variables of an InheritedEnv, unless the submitter has turned filterProperty off.
// warning names the others, and may be empty.
func (r Request) withoutShell() (_ Request, warning string) {
	if strings.EqualFold(r.property(filterProperty, ""), "false") {
		return r, ""
	}
	var dropped []string
	r.Env = maps.Clone(r.Env)
	for _, name := range slices.Sorted(maps.Keys(r.Env)) {
		if strings.HasPrefix(name, "SPARK_") {
			continue
		}
		delete(r.Env, name)
		if !IsSessionVariable(name) || name == "TZ" { // which changes the driver's dates
			dropped = append(dropped, model.PrintableName(name))
		}
	}
	if len(dropped) == 0 {
		return r, ""
	}
	return r, fmt.Sprintf("the driver does not get your shell's %s; pass a variable with "+
		"--conf spark.yarn.appMasterEnv.NAME=VALUE, or a password with %s",
		model.JoinFirst(dropped, maxNamedVariables), model.SparkSecretsProperty)
}
