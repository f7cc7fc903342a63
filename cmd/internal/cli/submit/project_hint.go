package submit

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/cmd/internal/requirements"
	"github.com/hearthd/hearth/cmd/internal/run"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// This file turns a failure for a module or file that the job lacks, but this machine has, into a command that works.

var (
	missingModule = regexp.MustCompile(`No module named '?([\w.]*\w)`)
	// workerDir matches the directory of a process, part of which a job's reason may have lost. It ends as in
	// /0/.hearth-project/, /driver-20270103062507-0003/1/, /.../1/ or /.../.
	workerDir = regexp.MustCompile(`^.*/\.hearth-project/|^.*?(?:-\d{4,}|\.\.\.)/\d+/|^.*\.\.\./`)
)

// missingPaths returns the relative paths whose absence may have caused a failure.
func missingPaths(reason string) (paths []string) {
	if m := missingModule.FindStringSubmatch(reason); m != nil {
		name := strings.ReplaceAll(m[1], ".", "/")
		return []string{name, name + ".py"}
	}
	for _, word := range diagnose.MissingPaths(reason) {
		name := path.Clean(workerDir.ReplaceAllString(word, ""))
		if !path.IsAbs(name) && name != "." {
			paths = append(paths, name)
		}
	}
	return paths
}

// SuggestProject follows the report of a job that has failed for the given reason.
func (f *PythonFlags) SuggestProject(cmd *cobra.Command, s cmdutil.Streams, reason string) {
	missesOwnFile := f.HasChdir && !missingModule.MatchString(reason) // a project would not supply it
	if !f.forJob || missesOwnFile {
		return
	}
	if f.Contents == nil {
		if dir := f.projectWith(reason); dir != "" {
			cmd.PrintErrf("hearth: to send your directory and its dependencies with the job, run:\n  %s\n",
				CommandWith(s, "--project", dir))
		}
		return
	}
	if file := f.envFileFor(reason); file != "" {
		cmd.PrintErrf("hearth: the job lacks the variables of %s; to pass them encrypted, run:\n  %s\n",
			safetext.Line(file), CommandWith(s, "--env-file", file))
		return
	}
	entry, found := f.leftOutFor(reason)
	if !found && !missingModule.MatchString(reason) { // a program's own error need not name the path
		entry, found = f.ignoredAmong(cmd.Flags().Args())
	}
	switch {
	case found && entry.LeftOut == project.Credentials:
		cmd.PrintErrf("hearth: %s was not sent (%s); pass it with --secret file:VARIABLE=NAME, or with --include\n",
			safetext.Line(entry.Name), entry.LeftOut)
	case found && entry.LeftOut == project.Excluded:
		cmd.PrintErrf("hearth: %s was not sent, because of --exclude\n", safetext.Line(entry.Name))
	case found:
		dir, _ := requirements.CutExtras(f.project)
		cmd.PrintErrf("hearth: %s was not sent (%s); to send it, run:\n  %s\n",
			safetext.Line(entry.Name), entry.LeftOut, CommandWith(s, "--include", filepath.Join(dir, entry.Name)))
	case missingModule.MatchString(reason):
		cmd.PrintErrln("hearth: the job has your project, but only the libraries that it declares, without the " +
			"development ones; use `uv add PACKAGE`, or name a complete list with --requirements")
	}
}

// projectWith returns the directory that would give a job what it has missed, or "".
func (f *PythonFlags) projectWith(reason string) string {
	declared := requirements.FindProject(f.Script)
	if declared != "" && missingModule.MatchString(reason) {
		return declared
	}
	scriptDir := filepath.Dir(f.Script)
	around := scriptDir
	if filepath.IsLocal(scriptDir) {
		around = "."
	}
	for _, name := range missingPaths(reason) {
		switch {
		case hasMatch(".", name), hasMatch("src", name):
			return "."
		case hasMatch(scriptDir, name):
			return cmp.Or(declared, around)
		}
	}
	if _, err := os.Stat("requirements.txt"); err == nil && f.Requirements == "" && missingModule.MatchString(reason) {
		return "."
	}
	return ""
}

func hasMatch(dir, pattern string) bool {
	matches, _ := filepath.Glob(filepath.Join(dir, pattern)) // a malformed pattern has none
	return len(matches) > 0
}

// ignoredAmong returns the first of a program's arguments that names a path which Git ignores, and so was not sent.
func (f *PythonFlags) ignoredAmong(args []string) (project.Entry, bool) {
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			_, arg, _ = strings.Cut(arg, "=")
		}
		name, exists := f.Contents.Rules.Find(arg)
		if !exists {
			continue
		}
		entry, found := f.Contents.Listing.LeftOutAt(name)
		if found && entry.LeftOut == project.Ignored {
			entry.Name = name
			return entry, true
		}
	}
	return project.Entry{}, false
}

// leftOutFor returns the entry of the project that a job has missed. For a file in a directory that was left out,
// that is only the file.
func (f *PythonFlags) leftOutFor(reason string) (project.Entry, bool) {
	for _, missing := range missingPaths(reason) {
		for _, root := range append([]string{".", "src"}, f.Contents.Roots...) {
			name := path.Join(root, missing)
			entry, found := f.Contents.Listing.LeftOutAt(name)
			if !found {
				continue
			}
			if _, exists := f.Contents.Rules.Find(filepath.Join(f.Contents.Rules.Dir(), name)); exists {
				entry.Name = name
			}
			return entry, true
		}
	}
	return project.Entry{}, false
}

// CommandWith returns the running command with more flags, and without any password in it.
func CommandWith(s cmdutil.Streams, flags ...string) string {
	at := len(s.Args)
	if i := slices.Index(s.Args, "submit"); i >= 0 { // its last arguments are the program's
		at = i + 1
	}
	return safetext.Line("hearth " + run.QuoteAll(model.Redact(slices.Insert(slices.Clone(s.Args), at, flags...))))
}
