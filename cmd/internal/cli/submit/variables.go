package submit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// A job gets none of the submitter's variables unless a flag names them. This file finds the programs that would then
// silently do something else than in the submitter's shell.

// Lacks reports whether this shell has a variable, and the user has said nothing about it. secrets are the job's.
func (f *WorkFlags) Lacks(name string, shell []string, passed, secrets map[string]string) bool {
	_, isPassed := passed[name]
	isSecret := secrets[name] != "" || secrets[model.SecretFilePrefix+name] != ""
	decided := isPassed || isSecret || slices.Contains(f.unsetEnv, name)
	return config.Getenv(shell, name) != "" && !decided && !sparksubmit.IsSessionVariable(name)
}

// FallbacksTaken returns the variables for which the job would take a fallback that differs from this shell's value.
func (f *WorkFlags) FallbacksTaken(
	reads []project.FallbackRead, shell []string, passed, secrets map[string]string,
) (names []string) {
	for _, read := range reads {
		differs := config.Getenv(shell, read.Name) != read.Fallback
		if differs && f.Lacks(read.Name, shell, passed, secrets) && !slices.Contains(names, read.Name) {
			names = append(names, read.Name)
		}
	}
	return names
}

// FallbackError refuses a script that reads names, or returns nil if there are none.
func FallbackError(names []string) error {
	if len(names) == 0 {
		return nil
	}
	return cmdutil.Usagef("your script reads %s, which your shell has but the job would not, so it would silently use "+
		"the script's fallback; add one of these for each variable:\n"+
		"  --env %[2]s          to pass your value\n"+
		"  --secret %[2]s=NAME  to pass a stored password\n"+
		"  --unset-env %[2]s    to use the fallback (in Python and Airflow: env={%[2]q: None})",
		model.JoinFirst(names, MaxNamedPaths), names[0])
}

// checkUnsetEnv checks the values of --unset-env.
func (f *WorkFlags) checkUnsetEnv(ps *Problems) {
	for _, name := range f.unsetEnv {
		sets := func(entry string) bool { return entry == name || strings.HasPrefix(entry, name+"=") }
		if name == "" || strings.ContainsAny(name, "=, ") {
			ps.Add(fmt.Errorf("--unset-env %.64q: must be the name of one variable", name))
		} else if slices.ContainsFunc(f.Env, sets) {
			ps.Add(fmt.Errorf("--unset-env %s: --env sets that variable; remove one of them", name))
		}
	}
}

// commandFallbacks returns the reads with a fallback in the Python or shell script that a command runs.
func (f *submitFlags) commandFallbacks(argv []string) []project.FallbackRead {
	program := filepath.Base(argv[0])
	isShell := slices.Contains([]string{"sh", "bash"}, program)
	if isShell || strings.HasPrefix(program, "python") {
		argv = slices.Concat([]string{"python"}, argv[1:]) // for which scriptOf takes the first argument
	}
	script := scriptOf(argv, f.chdir, f.files)
	if info, err := os.Stat(script); err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptBytes {
		return nil // it may be only on the workers
	}
	data, _ := os.ReadFile(script) // the job reports an error
	code := usertext.Lenient(data)
	interpreter, _, _ := strings.Cut(code, "\n")
	if !strings.HasPrefix(interpreter, "#!") {
		interpreter = ""
	}
	switch {
	case isShell, strings.HasSuffix(interpreter, "sh"):
		return project.ShellFallbacks(code)
	case argv[0] == "python", strings.Contains(interpreter, "python"), filepath.Ext(script) == ".py":
		return project.PythonFallbacks(code)
	}
	return nil
}

// maxScriptBytes keeps commandFallbacks from reading large binaries.
const maxScriptBytes = 1 << 20
