//go:build linux

package python

import (
	"cmp"
	"maps"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// Env is the Python environment of one process. The zero value changes nothing.
type Env struct {
	venv       string // built from the job's requirements
	supplement string // a directory with the packages that the host's Python lacks
	warning    string // why packages that PySpark needs are missing
}

// Activate makes the process use the environment.
func (e Env) Activate(req *supervisor.StartRequest) {
	if e.venv != "" {
		req.Env = activate(req.Env, e.venv)
	}
	if e.supplement != "" {
		req.Env = appendPythonPath(req.Env, e.supplement)
	}
	if e.warning != "" {
		req.Header += "WARNING: Hearth: " + e.warning + "\n"
	}
}

func selectsPython(variable string) bool {
	return variable == "PYTHONHOME" || variable == "VIRTUAL_ENV" || variable == "CONDA_PREFIX"
}

// activate returns a process's environment with the changes of venv's activate script.
func activate(environ []string, venv string) []string {
	env := launch.ParseEnv(environ)
	maps.DeleteFunc(env, func(name, _ string) bool { return selectsPython(name) })
	env["VIRTUAL_ENV"], env["PATH"] = venv, filepath.Join(venv, "bin")+":"+cmp.Or(env["PATH"], "/usr/bin:/bin")
	return env.List()
}

// appendPythonPath returns a process's environment with dir at the end of PYTHONPATH.
func appendPythonPath(environ []string, dir string) []string {
	env := launch.ParseEnv(environ)
	env["PYTHONPATH"] = strings.TrimPrefix(env["PYTHONPATH"]+":"+dir, ":")
	return env.List()
}
