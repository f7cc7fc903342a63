package app

import (
	"cmp"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// pythonFlags holds --requirements and --python as Spark properties. It has only those that were given.
type pythonFlags map[string]string

func bindPython(fs *pflag.FlagSet) pythonFlags {
	f := pythonFlags{}
	fs.Func("requirements", "requirements `file` or pylock.toml, from which workers build a Python environment",
		f.setRequirements)
	fs.Func("python", "Python `version` of that environment, such as 3.12 (default: the worker's)", f.setVersion)
	return f
}

// setRequirements reads the file at path. An empty path sets the property to "", which overrides a default.
func (f pythonFlags) setRequirements(path string) (err error) {
	f[model.SparkRequirementsProperty] = ""
	if path != "" {
		f[model.SparkRequirementsProperty], err = readRequirements(path)
	}
	return cmp.Or(err, f.spec().Validate())
}

func (f pythonFlags) setVersion(version string) error {
	f[model.SparkPythonProperty] = version
	return f.spec().Validate()
}

func (f pythonFlags) spec() *model.Python { return model.PythonOf(f) }
