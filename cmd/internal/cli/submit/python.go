package submit

import (
	"context"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/cmd/internal/requirements"
	"github.com/hearthd/hearth/model"
)

// PythonFlags say which code and libraries Python gets. The zero value asks for none.
type PythonFlags struct {
	project, Requirements, version string
	choices                        fileChoices
	forJob                         bool
	envFiles                       []string // the values of --env-file
	// HasChdir is set before load if a Spark job runs in the directory of --chdir, and not in its project.
	HasChdir bool

	// These are set by load. Properties has only what the user has asked for, where "" overrides a default.
	Properties map[string]string
	Script     string
	PySpark    string // see requirements.Reader.PySpark
	Reader     requirements.Reader
	Objections []Objection // the submit commands add their own
	temporary  LocalFiles  // the uploads that Close removes

	// These are set by load if there is a project.
	Contents        *project.Archive
	Archive         string // the path of the zip file, until Close
	ScriptInProject string // empty if the script lies elsewhere
}

func (f *PythonFlags) bind(fs *pflag.FlagSet) {
	fs.StringVar(&f.project, "project", "",
		"`directory` to send, with its modules, small files and dependencies (see hearth project files)")
	f.choices.bind(fs)
	fs.StringVar(&f.Requirements, "requirements", "",
		"requirements `file` or pylock.toml, from which workers build an environment (default: the project's)")
	fs.StringVar(&f.version, "python", "",
		"Python `version` of that environment, such as 3.12 (default: the project's, or else the worker's)")
}

// load reads the requirements, builds the user's own packages and packs the project. script may be any path or empty.
// The caller must call close.
func (f *PythonFlags) load(cmd *cobra.Command, s cmdutil.Streams, script string) error {
	f.Script, f.Properties = script, map[string]string{}
	f.Reader.Env, f.Reader.Python = s.Env, f.version
	f.Reader.Warn = func(format string, args ...any) { cmdutil.Warnf(cmd, format, args...) }
	if f.project != "" {
		if err := f.openProject(cmd.Context(), s.Env); err != nil {
			return cmdutil.Usagef("--project: %w", err)
		}
	} else if len(f.choices.include)+len(f.choices.exclude) > 0 {
		return cmdutil.Usagef("--include or --exclude applies to --project; add that, or remove the flag")
	}
	env, err := f.readEnvironment(cmd)
	if err == nil && f.project != "" {
		err = WrapFlag("--project", f.packProject(cmd, env.Packages))
	}
	if cmd.Flags().Changed("requirements") || env.Requirements != "" {
		f.Properties[model.SparkRequirementsProperty] = env.Requirements
	}
	if cmd.Flags().Changed("python") {
		f.Properties[model.SparkPythonProperty] = f.version
	} else if env.Version != "" {
		f.Properties[model.SparkPythonProperty] = env.Version
	}
	f.temporary.Uploads, f.PySpark = env.Wheels, f.Reader.PySpark(env)
	var ps Problems
	ps.Add(err)
	return ps.UsageError(f.spec().Validate)
}

// readEnvironment prefers --requirements, then a script's inline metadata, as `uv run` does, and then the project.
func (f *PythonFlags) readEnvironment(cmd *cobra.Command) (env requirements.Environment, err error) {
	inline := requirements.HasInlineMetadata(f.Script)
	switch {
	case f.Requirements != "":
		if inline {
			cmdutil.Warnf(cmd, "--requirements replaces the dependencies that %s lists", f.Script)
		}
		env, err = f.Reader.Read(cmd.Context(), f.Requirements)
		return env, WrapFlag("--requirements", err)
	case cmd.Flags().Changed("requirements"):
	case inline:
		return f.Reader.ReadScript(cmd.Context(), f.Script)
	case f.project != "":
		env, err = f.Reader.ReadProject(cmd.Context(), f.project)
	}
	return env, WrapFlag("--project", err)
}

func (f *PythonFlags) spec() *model.Python { return model.PythonOf(f.Properties) }

// upload sends the built files that the masters lack. It then removes them, because the command may wait for days.
func (f *PythonFlags) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	defer f.Close()
	return f.temporary.upload(ctx, c, out)
}

// Close removes the temporary files.
func (f *PythonFlags) Close() { f.Reader.Close() }

// PythonCommand is cmdutil.ClientCommand for a command that has PythonFlags and starts no script. It uploads the wheels
// before the timeout of call begins.
func PythonCommand(s cmdutil.Streams, cmd *cobra.Command, python *PythonFlags, call cmdutil.CallFunc) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var out cmdutil.Output
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		defer python.Close()
		if err := python.load(cmd, s, ""); err != nil {
			return err
		}
		if err := refusal(cmd, s, python.Objections); err != nil {
			return err
		}
		uploadAndCall := func(_ context.Context, c *cmdutil.Session) (any, func(io.Writer) error, error) {
			ctx, done := flags.WaitContext(cmd)
			defer done()
			if err := python.temporary.upload(ctx, c.Client, s.Err); err != nil { //nolint:contextcheck // it is slow
				return nil, nil, err
			}
			ctx, cancel := flags.RequestContext(cmd)
			defer cancel()
			return call(ctx, c, args) //nolint:contextcheck // the timeout starts again
		}
		return flags.Call(cmd, s, out, uploadAndCall)
	}
	python.bind(cmd.Flags())
	flags.Bind(cmd)
	out.Bind(cmd)
	return cmd
}

// scriptOf returns the path on this machine of what a command runs: etl.py for "python -u etl.py" or "./etl.py".
// dir is the value of --chdir, and files are those of --file.
func scriptOf(argv []string, dir string, files []string) string {
	script := argv[0]
	if strings.HasPrefix(script, "python") { // one that is named by its path is not the environment's
		for _, arg := range argv[1:] {
			if !strings.HasPrefix(arg, "-") {
				script = arg
				break
			}
		}
	}
	for _, file := range files {
		if path, name := splitFileFlag(file); name == filepath.Clean(script) {
			return path
		}
	}
	if filepath.IsAbs(script) {
		return script
	}
	return filepath.Join(dir, script)
}
