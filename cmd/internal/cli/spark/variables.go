package spark

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// checkVariables notes in f.fallbacks what a Spark job's own script would silently do without. It returns warnings
// for the other variables that the script or the project's code reads.
func (f *sparkFlags) checkVariables(script string, shell []string, req sparksubmit.Request) (warnings []string) {
	const submitArgs = "PYSPARK_SUBMIT_ARGS"
	secrets, _ := model.ParseSecrets(req.Properties[model.SparkSecretsProperty]) // the spec reports the error
	f.fallbacks = f.FallbacksTaken(project.PythonFallbacks(script), shell, req.Env, secrets)
	code := script
	if f.Python.Contents != nil {
		code += f.Python.Contents.Code()
	}
	missing := slices.DeleteFunc(project.Variables(code), func(name string) bool {
		return !f.Lacks(name, shell, req.Env, secrets) || slices.Contains(f.fallbacks, name)
	})
	if len(missing) > 0 {
		warnings = append(warnings, fmt.Sprintf("your code reads %s, which your shell has but the job does not; "+
			"add --env NAME, or --secret for a password", model.JoinFirst(missing, submit.MaxNamedPaths)))
	}
	if strings.Contains(code, submitArgs) || config.Getenv(shell, submitArgs) != "" {
		warnings = append(warnings, submitArgs+" has no effect on a job; pass its options to this command")
	}
	return warnings
}

// refuseFallbacks returns the error for those of f.fallbacks that the cluster's Spark defaults do not supply.
func (f *sparkFlags) refuseFallbacks(req sparksubmit.Request, defaults map[string]string) error {
	secrets, _ := model.ParseSecrets(req.WithDefaults(defaults).Properties[model.SparkSecretsProperty])
	return submit.FallbackError(slices.DeleteFunc(slices.Clone(f.fallbacks), func(name string) bool {
		isSecret := secrets[name] != "" || secrets[model.SecretFilePrefix+name] != ""
		return isSecret || defaults[sparkconf.ExecutorEnvPrefix+name] != ""
	}))
}
