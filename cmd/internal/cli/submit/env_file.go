package submit

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/envfile"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// Variables returns the job's variables. --env, --unset-env and --secret override the files of --env-file, and a later
// file overrides an earlier one. model.EnvEncryptedVariables names those that come from a file.
func (f *WorkFlags) Variables(s cmdutil.Streams) (map[string]string, error) {
	env, err := passEnv(f.Env, s.Env)
	if err != nil {
		return nil, err
	}
	shell, fromFiles := launch.ParseEnv(s.Env), map[string]string{}
	lookUp := func(name string) (string, bool) {
		if value, ok := fromFiles[name]; ok {
			return value, true
		}
		value, ok := shell[name]
		return value, ok
	}
	for _, file := range f.envFiles {
		variables, err := envfile.Read(file, lookUp)
		if err != nil {
			return nil, WrapFlag("--env-file", err)
		}
		maps.Copy(fromFiles, variables)
	}
	secrets, _ := model.ParseSecrets(f.Secrets...) // the spec reports the error
	var names, reserved, differing []string
	for _, name := range slices.Sorted(maps.Keys(fromFiles)) {
		_, isOverridden := env[name]
		switch {
		case isOverridden, slices.Contains(f.unsetEnv, name), HasSecret(secrets, name):
		case model.OverriddenEnv(name), name == model.EnvEncryptedVariables:
			reserved = append(reserved, name)
		default:
			env[name], names = fromFiles[name], append(names, name)
			if shell[name] != "" && shell[name] != env[name] && !sparksubmit.IsSessionVariable(name) {
				differing = append(differing, name)
			}
		}
	}
	if len(names) > 0 {
		env[model.EnvEncryptedVariables] = strings.Join(names, ",")
	}
	if len(reserved) > 0 {
		_, _ = fmt.Fprintf(s.Err, "hearth: warning: ignoring %s in --env-file, which Hearth sets for each job\n",
			strings.Join(reserved, ", "))
	}
	if len(differing) > 0 { // load_dotenv() would prefer the shell's
		_, _ = fmt.Fprintf(s.Err, "hearth: warning: the job gets %s from --env-file, although your shell has other "+
			"values; to pass one of those, add --env NAME\n", strings.Join(differing, ", "))
	}
	return env, nil
}

// envFileName matches .env, .env.prod, .env-prod and prod.env.
var envFileName = regexp.MustCompile(`(?i)^\.env[._-]|\.env$`)

// isEnvFile reports whether an entry is left out of the project, and a job could get it with --env-file.
func (f *PythonFlags) isEnvFile(e project.Entry) bool {
	return f.forJob && e.LeftOut == project.Credentials && !e.IsDir() && envFileName.MatchString(path.Base(e.Name))
}

// isPassedEnvFile reports whether an entry is left out of the project, but --env-file names it.
func (f *PythonFlags) isPassedEnvFile(e project.Entry) bool {
	return e.LeftOut == project.Credentials && slices.ContainsFunc(f.envFiles, func(file string) bool {
		passed, _ := os.Stat(file)
		listed, _ := os.Stat(filepath.Join(f.Contents.Rules.Dir(), e.Name))
		return os.SameFile(passed, listed) // false if either is nil
	})
}

// envFilesToOffer returns the paths of the project's files of variables, unless the user has already chosen some.
func (f *PythonFlags) envFilesToOffer() (files []string) {
	for _, e := range f.Contents.Listing {
		if f.isEnvFile(e) && len(f.envFiles) == 0 {
			files = append(files, typedPath(f.Contents.Rules, e.Name))
		}
	}
	return files
}

// envFileFor returns the one of envFilesToOffer that sets the variable which a job has failed to find, or "".
func (f *PythonFlags) envFileFor(reason string) string {
	for _, file := range f.envFilesToOffer() {
		variables, _ := envfile.Read(file, func(string) (string, bool) { return "", false }) // it serves only a hint
		for name := range variables {
			if strings.Contains(reason, "KeyError: '"+name+"'") {
				return file
			}
		}
	}
	return ""
}
