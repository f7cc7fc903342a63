package job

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

// pythonFlags say which code and libraries Python gets. The zero value asks for none.
type pythonFlags struct {
	project, requirements, version string
	choices                        fileChoices
	forJob                         bool

	// These are set by load. properties has only what the user has asked for, where "" overrides a default.
	properties map[string]string
	script     string
	pyspark    string // see requirements.Reader.PySpark
	reader     requirements.Reader
	temporary  localFiles // the uploads that close removes

	// These are set by load if there is a project.
	contents        *project.Archive
	archive         string // the path of the zip file, until close
	scriptInProject string // empty if the script lies elsewhere
}

func (f *pythonFlags) bind(fs *pflag.FlagSet) {
	fs.StringVar(&f.project, "project", "",
		"`directory` to send, with its modules, small files and dependencies (see hearth project files)")
	f.choices.bind(fs)
	fs.StringVar(&f.requirements, "requirements", "",
		"requirements `file` or pylock.toml, from which workers build an environment (default: the project's)")
	fs.StringVar(&f.version, "python", "",
		"Python `version` of that environment, such as 3.12 (default: the project's, or else the worker's)")
}

// load reads the requirements, builds the user's own packages and packs the project. script may be any path or empty.
// The caller must call close.
func (f *pythonFlags) load(cmd *cobra.Command, s cmdutil.Streams, script string) error {
	f.script, f.properties = script, map[string]string{}
	f.reader.Env = s.Env
	f.reader.Warn = func(format string, args ...any) { warnf(cmd, format, args...) }
	if f.project != "" {
		if err := f.openProject(cmd.Context(), s.Env); err != nil {
			return cmdutil.Usagef("--project: %w", err)
		}
	} else if len(f.choices.include)+len(f.choices.exclude) > 0 {
		return cmdutil.Usagef("--include or --exclude applies to --project; add that, or remove the flag")
	}
	env, err := f.readEnvironment(cmd)
	if err == nil && f.project != "" {
		err = wrapFlag("--project", f.packProject(cmd, env.Packages))
	}
	if cmd.Flags().Changed("requirements") || env.Requirements != "" {
		f.properties[model.SparkRequirementsProperty] = env.Requirements
	}
	if cmd.Flags().Changed("python") {
		f.properties[model.SparkPythonProperty] = f.version
	} else if env.Version != "" {
		f.properties[model.SparkPythonProperty] = env.Version
	}
	f.temporary.uploads, f.pyspark = env.Wheels, f.reader.PySpark(env)
	var ps problems
	ps.add(err)
	return ps.usageError(f.spec().Validate)
}

// readEnvironment prefers --requirements, then a script's inline metadata, as `uv run` does, and then the project.
func (f *pythonFlags) readEnvironment(cmd *cobra.Command) (env requirements.Environment, err error) {
	inline := requirements.HasInlineMetadata(f.script)
	switch {
	case f.requirements != "":
		if inline {
			warnf(cmd, "--requirements replaces the dependencies that %s lists", f.script)
		}
		env, err = f.reader.Read(cmd.Context(), f.requirements)
		return env, wrapFlag("--requirements", err)
	case cmd.Flags().Changed("requirements"):
	case inline:
		return f.reader.ReadScript(cmd.Context(), f.script)
	case f.project != "":
		env, err = f.reader.ReadProject(cmd.Context(), f.project)
	}
	return env, wrapFlag("--project", err)
}

func (f *pythonFlags) spec() *model.Python { return model.PythonOf(f.properties) }

// upload sends the built files that the masters lack. It then removes them, because the command may wait for days.
func (f *pythonFlags) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	defer f.close()
	return f.temporary.upload(ctx, c, out)
}

func (f *pythonFlags) close() { f.reader.Close() }

// pythonCommand is cmdutil.ClientCommand for a command that has pythonFlags and starts no script. It uploads the wheels
// before the timeout of call begins.
func pythonCommand(s cmdutil.Streams, cmd *cobra.Command, python *pythonFlags, call cmdutil.CallFunc) *cobra.Command {
	var flags cmdutil.ClusterFlags
	var out cmdutil.Output
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		defer python.close()
		if err := python.load(cmd, s, ""); err != nil {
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
