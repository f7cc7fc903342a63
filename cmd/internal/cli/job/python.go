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
	"github.com/hearthd/hearth/cmd/internal/requirements"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// pythonFlags are --requirements and --python. The zero value asks for no environment.
type pythonFlags struct {
	requirements, version string

	// These are set by load. properties has only what the user has asked for, where "" overrides a default.
	properties map[string]string
	script     string
	reader     requirements.Reader
	wheels     localFiles
}

func (f *pythonFlags) bind(fs *pflag.FlagSet) {
	fs.StringVar(&f.requirements, "requirements", "",
		"`path` of a Python project, a requirements file or a pylock.toml, from which workers build an environment")
	fs.StringVar(&f.version, "python", "",
		"Python `version` of that environment, such as 3.12 (default: the project's, or else the worker's)")
}

// load reads the requirements, and builds the user's own packages. Without --requirements, it reads the inline metadata
// of script, which may be any path or empty. The caller must call close.
func (f *pythonFlags) load(cmd *cobra.Command, s cmdutil.Streams, script string) (err error) {
	f.script, f.properties = script, map[string]string{}
	f.reader.Env = s.Env
	f.reader.Warn = func(format string, args ...any) { warnf(cmd, format, args...) }
	given, inline := cmd.Flags().Changed("requirements"), requirements.HasInlineMetadata(script)
	var env requirements.Environment
	if f.requirements != "" {
		env, err = f.reader.Read(cmd.Context(), f.requirements)
		err = wrapFlag("--requirements", err)
		if inline {
			warnf(cmd, "--requirements replaces the dependencies that %s lists", script)
		}
	} else if inline && !given {
		env, err = f.reader.ReadScript(cmd.Context(), script)
	}
	if given || inline {
		f.properties[model.SparkRequirementsProperty] = env.Requirements
	}
	if cmd.Flags().Changed("python") {
		f.properties[model.SparkPythonProperty] = f.version
	} else if env.Version != "" {
		f.properties[model.SparkPythonProperty] = env.Version
	}
	f.wheels.uploads = env.Wheels
	var ps problems
	ps.add(err)
	return ps.usageError(f.spec().Validate)
}

func (f *pythonFlags) spec() *model.Python { return model.PythonOf(f.properties) }

// upload sends the wheels that the masters lack. It then removes them, because the command may wait for days.
func (f *pythonFlags) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	defer f.close()
	return f.wheels.upload(ctx, c, out)
}

func (f *pythonFlags) close() { f.reader.Close() }

// suggestProject follows the report of a job that has failed for the given reason.
func (f *pythonFlags) suggestProject(cmd *cobra.Command, reason string) {
	sentProject := len(f.wheels.uploads) > 0
	if f.script == "" || sentProject || !strings.Contains(reason, diagnose.MissingModule) {
		return
	}
	if dir := requirements.FindProject(f.script); dir != "" && dir != f.requirements {
		cmd.PrintErrf("hearth: to give the job your project and its dependencies, add --requirements %s\n",
			safetext.ShellWord(dir, "DIR"))
	}
}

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
			if err := python.upload(ctx, c.Client, s.Err); err != nil { //nolint:contextcheck // it may take longer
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
