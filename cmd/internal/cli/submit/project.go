package submit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/cmd/internal/requirements"
	"github.com/hearthd/hearth/cmd/internal/run"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
)

// fileChoices are the flags that override the rules for the files of a project.
type fileChoices struct{ include, exclude []string }

func (c *fileChoices) bind(fs *pflag.FlagSet) {
	fs.StringArrayVar(&c.include, "include", nil,
		"file or directory of the project to send although it is ignored, or past the size limit (repeatable)")
	fs.StringArrayVar(&c.exclude, "exclude", nil,
		"file, directory or pattern such as '*.parquet' to leave out of the project (repeatable)")
}

// MaxNamedPaths bounds the paths in one message.
const MaxNamedPaths = 5

// ProjectView is the JSON output of `hearth project files`.
type ProjectView struct {
	Dir     string          `json:"dir"`
	Entries project.Listing `json:"entries"`
}

// NewProject returns the `hearth project` command.
func NewProject(s cmdutil.Streams) *cobra.Command {
	var choices fileChoices
	var out cmdutil.Output
	files := &cobra.Command{
		Use:   "files [DIR]",
		Short: "List the files that --project would send, and those that it leaves out",
		Long: fmt.Sprintf(`List the files that --project DIR would send, and say why the others stay on this
machine. DIR is the current directory by default. This needs no cluster.

Hearth leaves out what Git ignores, virtual environments and caches, well-known key
files, links out of the directory, and what --exclude names. --include overrides that,
but a key file or a link inside an included directory must be included by its own name.

A project may have %d MiB in all. Above that, it is refused until --include or
--exclude names its data, or Git ignores that data.`, project.MaxUnaskedBytes>>20),
		Example: "  hearth project files\n  hearth project files --include data/sample.parquet --exclude data/raw",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			rules, err := projectRules(cmd.Context(), filepath.Clean(filepath.Join(args...)), choices)
			if err != nil {
				return cmdutil.Usagef("%w", err)
			}
			listing, err := rules.List()
			if err != nil {
				return err
			}
			for _, o := range sizeObjections(rules, listing) {
				cmdutil.Warnf(cmd, "--project would be refused: %s", o.Text)
			}
			rules.MarkBrokenNotebooks(listing)
			view := ProjectView{Dir: rules.Dir(), Entries: listing}
			return out.Print(s.Out, view, func(w io.Writer) error { return printListing(w, listing) })
		},
	}
	choices.bind(files.Flags())
	out.BindList(files)
	cmd := &cobra.Command{Use: "project", Short: "See what --project would send", Args: cobra.NoArgs}
	cmd.AddCommand(files, &cobra.Command{
		Use: "scan", Short: "Report changed files to the Python package", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return project.ServeScans(cmd.Context(), s.In, s.Out) },
	})
	return cmd
}

func printListing(w io.Writer, listing project.Listing) error {
	for _, e := range listing {
		switch {
		case e.LeftOut != "":
			_, _ = fmt.Fprintf(w, "%10s  %s (%s)\n", "left out", safetext.Line(e.Name), e.LeftOut)
		case !e.IsDir():
			_, _ = fmt.Fprintf(w, "%10d  %s\n", e.Size, safetext.Line(e.Name))
		}
	}
	files, bytes := listing.Sent()
	_, err := fmt.Fprintf(w, "%s to send (% .1f)\n", model.Plural(files, "file"), decor.SizeB1024(bytes))
	return err
}

func projectRules(ctx context.Context, dir string, choices fileChoices) (*project.Rules, error) {
	dir, _ = requirements.CutExtras(dir)
	rules, err := project.NewRules(ctx, dir)
	if err != nil {
		return nil, err
	}
	for _, location := range choices.include {
		if err := rules.Include(location); err != nil {
			return nil, fmt.Errorf("--include %w", err)
		}
	}
	for _, location := range choices.exclude {
		if err := rules.Exclude(location); err != nil {
			return nil, fmt.Errorf("--exclude %w", err)
		}
	}
	return rules, nil
}

// sizeObjections refuses large data instead of leaving it out, because Python's glob would take the rest for the whole.
func sizeObjections(rules *project.Rules, listing project.Listing) []Objection {
	paths := rules.Oversized(listing)
	if len(paths) == 0 {
		return nil
	}
	var flags, named []string
	for _, p := range paths {
		flags = append(flags, "--include", typedPath(rules, p.Name))
		named = append(named, fmt.Sprintf("%s (% .1f)", p.Name, decor.SizeB1024(p.Size)))
	}
	_, bytes := listing.Sent()
	text := fmt.Sprintf("the project has % .1f, and more than %d MiB needs --include, because it is uploaded again "+
		"after each edit; send %s with --include, or leave data out with --exclude or in .gitignore",
		decor.SizeB1024(bytes), project.MaxUnaskedBytes>>20, safetext.Line(model.JoinFirst(named, MaxNamedPaths)))
	return []Objection{{Text: text, Flags: flags, InPython: "include= or exclude="}}
}

// typedPath returns the path by which a flag names an entry of the project.
func typedPath(rules *project.Rules, name string) string {
	if found, _ := rules.Find(name); found == path.Clean(name) { // otherwise it means another file here
		return found
	}
	return filepath.Join(rules.Dir(), name)
}

// openProject prepares f.contents. The job's script is always sent, and its siblings can be imported.
func (f *PythonFlags) openProject(ctx context.Context, env []string) error {
	rules, err := projectRules(ctx, f.project, f.choices)
	if err != nil {
		return err
	}
	for _, file := range f.envFiles { // the masters do not encrypt a project
		rules.Withhold(file)
	}
	f.Contents, f.Reader.Project = &project.Archive{Rules: rules}, rules
	if name, ok := rules.Find(f.Script); ok && isProgramFile(name) {
		f.Script, f.ScriptInProject = filepath.Join(rules.Dir(), name), name
		target, _ := filepath.EvalSymlinks(f.Script) // Python looks beside the target of a link
		resolved, _ := rules.Find(target)
		f.Contents.Roots = []string{path.Dir(cmp.Or(resolved, name))}
		err = rules.Include(f.Script)
	} else if current, ok := rules.Find("."); ok { // as for a module or a kernel
		f.Contents.Roots = []string{current}
	}
	for _, entry := range filepath.SplitList(config.Getenv(env, "PYTHONPATH")) {
		if name, ok := rules.Find(entry); ok {
			f.Contents.Roots = append(f.Contents.Roots, name)
		}
	}
	return err
}

func isProgramFile(name string) bool {
	return project.IsPython(name) || project.IsNotebook(name) || launch.IsSQLFile(name)
}

// packProject writes f.Archive, unless the project is too large, and names what stays behind.
func (f *PythonFlags) packProject(cmd *cobra.Command, packages []project.Package) error {
	listing, err := f.Contents.Rules.List()
	if err != nil {
		return err
	}
	if !f.forJob { // Jupyter saves notebooks all the time, which would make each version of the project a new one
		listing = slices.DeleteFunc(listing, func(e project.Entry) bool { return project.IsNotebook(e.Name) })
	}
	f.Contents.Rules.MarkBrokenNotebooks(listing)
	f.Contents.Listing, f.Contents.Packages = listing, packages
	f.reportLeftOut(cmd)
	f.Objections = sizeObjections(f.Contents.Rules, listing)
	if len(f.Objections) > 0 {
		return nil
	}
	if files, bytes := listing.Sent(); bytes > noticeableBytes {
		cmd.PrintErrf("hearth: packing %s (% .1f)\n", model.Plural(files, "file"), decor.SizeB1024(bytes))
	}
	dir, err := f.Reader.TempDir()
	if err != nil {
		return err
	}
	if f.forJob { // the masters store a job's archive, and cannot encrypt a part of it
		f.Contents.Apart = f.Contents.IncludedKeytabs()
	}
	f.Archive = filepath.Join(dir, filepath.Base(f.Contents.Rules.Dir())+".zip")
	return f.Contents.Write(f.Archive)
}

// noticeableBytes is the size of a project that takes about a second to pack.
const noticeableBytes = 50 << 20

func (f *PythonFlags) reportLeftOut(cmd *cobra.Command) {
	listing := slices.DeleteFunc(slices.Clone(f.Contents.Listing), func(e project.Entry) bool {
		return f.isEnvFile(e) || f.isPassedEnvFile(e)
	})
	if files := f.envFilesToOffer(); len(files) > 0 {
		cmdutil.Warnf(cmd, "not sending %s (%s); to give the job its variables, encrypted, add --env-file %s",
			safetext.Line(model.JoinFirst(files, MaxNamedPaths)), project.Credentials,
			safetext.Line(run.QuoteAll(files[:1])))
	}
	const include = "to send a path anyway, use --include"
	for _, kind := range []struct {
		reason         project.Reason
		prefix, advice string
	}{
		{project.Ignored, "", include},
		{project.Credentials, "warning: ", "use --secret, or --include to send a file unencrypted"},
		{project.OutsideLink, "warning: ", include},
		{project.Unreadable, "warning: ", "repair the file, or list it in .gitignore"},
		{project.BadNotebook, "warning: ", "resolve any merge conflict in it, and save it in Jupyter"},
		{project.BadName, "warning: ", "rename the file"},
	} {
		if names := listing.LeftOut(kind.reason); len(names) > 0 {
			shown := safetext.Line(model.JoinFirst(names, MaxNamedPaths))
			cmd.PrintErrf("hearth: %snot sending %s (%s); %s\n", kind.prefix, shown, kind.reason, kind.advice)
		}
	}
}

// LoadJob is PythonFlags.load for a job, which gets the project as an artifact. The caller must call Refusal.
func (f *WorkFlags) LoadJob(cmd *cobra.Command, s cmdutil.Streams, script string) error {
	f.Python.forJob, f.Python.envFiles = true, f.envFiles
	if err := f.Python.load(cmd, s, script); err != nil || f.Python.Archive == "" {
		return err
	}
	startsAtTop := !project.IsNotebook(script) && !f.Python.HasChdir
	if name, ok := f.Python.Contents.Rules.Find("."); ok && name != "." && startsAtTop {
		cmdutil.Warnf(cmd,
			"the job starts at the top of the project, not in %s, so its relative paths start there too", name)
	}
	for _, name := range f.Python.Contents.Apart {
		if err := f.Local.Add(filepath.Join(f.Python.Contents.Rules.Dir(), name), name); err != nil {
			return WrapFlag("--include", err)
		}
	}
	file, err := client.HashFile(f.Python.Archive)
	f.Local.Artifacts = append(f.Local.Artifacts, file.Artifact(projectzip.Name))
	f.Python.temporary.Uploads = append(f.Python.temporary.Uploads, file)
	return err
}

// relocateScript makes a command run the job's copy of a script in the project, such as ./etl.py for shop/etl.py.
func (f *PythonFlags) relocateScript(argv []string, script string) []string {
	i := slices.IndexFunc(argv, func(arg string) bool { return filepath.Clean(arg) == script })
	if i < 0 || f.ScriptInProject == "" {
		return argv
	}
	return slices.Replace(slices.Clone(argv), i, i+1, "./"+f.ScriptInProject)
}
