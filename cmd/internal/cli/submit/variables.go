package submit

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/codescan"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// A job gets none of the submitter's variables unless a flag names them. This file finds the programs that would then
// silently do something else than in the submitter's shell.

// OwnModules returns the Python code of the project, if there is one.
func (f *PythonFlags) OwnModules() []string {
	if f.Contents == nil {
		return nil
	}
	return f.Contents.OwnModules()
}

// CheckVariables notes for Refusal which variables of the shell the job's code would silently replace with a fallback.
// It warns of the other variables that the code reads and the job lacks. modules has the job's Python code, and reads
// are those of its shell script. passed and secrets are what the job gets.
func (f *WorkFlags) CheckVariables(
	cmd *cobra.Command, s cmdutil.Streams, modules []string, reads []codescan.FallbackRead,
	passed, secrets map[string]string,
) {
	lacks := func(name string) bool {
		_, isPassed := passed[name]
		decided := isPassed || HasSecret(secrets, name) || slices.Contains(f.unsetEnv, name)
		return config.Getenv(s.Env, name) != "" && !decided && !sparksubmit.IsSessionVariable(name)
	}
	var others []string
	for _, code := range modules {
		reads, others = append(reads, codescan.PythonFallbacks(code)...), append(others, codescan.Variables(code)...)
	}
	for _, read := range reads {
		if lacks(read.Name) && config.Getenv(s.Env, read.Name) != read.Fallback {
			f.fallbacks = append(f.fallbacks, read.Name)
		}
	}
	slices.Sort(f.fallbacks)
	f.fallbacks = slices.Compact(f.fallbacks)
	others = slices.DeleteFunc(others, func(name string) bool {
		return !lacks(name) || slices.Contains(f.fallbacks, name)
	})
	if len(others) > 0 {
		slices.Sort(others)
		cmdutil.Warnf(cmd, "your code reads %s, which your shell has but the job does not; "+
			"add --env NAME, or --secret for a password", strings.Join(slices.Compact(others), ", "))
	}
}

// HasSecret reports whether secrets, as in model.ProcessSpec, set a variable.
func HasSecret(secrets map[string]string, variable string) bool {
	return secrets[variable] != "" || secrets[model.SecretFilePrefix+variable] != ""
}

// TakesFallbacks reports whether CheckVariables has found a reason to refuse the job.
func (f *WorkFlags) TakesFallbacks() bool { return len(f.fallbacks) > 0 }

// plainValue matches a value that is too short for a token, so that a message may show it.
var plainValue = regexp.MustCompile(`^[\w./:-]{1,15}$`)

func fallbackObjection(names, shell []string) Objection {
	var flags []string
	for _, name := range names {
		// With the value, the command also works if the user has set the variable for the last command only.
		value := config.Getenv(shell, name)
		if entry := name + "=" + value; plainValue.MatchString(value) && model.Redact([]string{entry})[0] == entry {
			name = entry
		}
		flags = append(flags, "--env", name)
	}
	text := fmt.Sprintf("your code reads %s, which your shell has but the job would not, so it would silently use "+
		"the fallback in the code; add --env-file FILE, or one of these for each variable:\n"+
		"  --env %[2]s          to pass your value\n"+
		"  --secret %[2]s=NAME  to pass a stored password\n"+
		"  --unset-env %[2]s    to use the fallback", strings.Join(names, ", "), names[0])
	inPython := fmt.Sprintf("env={%q: VALUE}, or env={%[1]q: None} for the fallback", names[0])
	return Objection{Text: text, Flags: flags, InPython: inPython}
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

// commandCode returns the Python or shell script that a command runs. At least one of the results is empty.
func (f *submitFlags) commandCode(argv []string) (python, shell string) {
	program := filepath.Base(argv[0])
	isShell := slices.Contains([]string{"sh", "bash"}, program)
	if isShell || strings.HasPrefix(program, "python") {
		argv = slices.Concat([]string{"python"}, argv[1:]) // for which scriptOf takes the first argument
	}
	script := scriptOf(argv, f.chdir, f.files)
	if info, err := os.Stat(script); err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptBytes {
		return "", "" // it may be only on the workers
	}
	data, _ := os.ReadFile(script) // the job reports an error
	code := usertext.Lenient(data)
	interpreter, _, _ := strings.Cut(code, "\n")
	if !strings.HasPrefix(interpreter, "#!") {
		interpreter = ""
	}
	switch {
	case isShell, strings.HasSuffix(interpreter, "sh"):
		return "", code
	case argv[0] == "python", strings.Contains(interpreter, "python"), project.IsPython(script):
		return code, ""
	}
	return "", ""
}

// maxScriptBytes keeps commandCode from reading large binaries.
const maxScriptBytes = 1 << 20
