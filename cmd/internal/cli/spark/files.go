package spark

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// This file sends the local files of a Spark job. A path that exists is taken literally. Only otherwise does a comma
// separate entries, a "#" start an alias, and a glob or a URL have its meaning.

// splitList splits a list of files at the commas that are not part of a name. Like Spark, it trims the entries and
// skips empty ones.
func splitList(list string) (entries []string) {
	const maxCommas = 16 // in one path; it bounds the work for a long list
	for parts := strings.Split(list, ","); len(parts) > 0; {
		n := min(len(parts), maxCommas+1)
		for ; n > 1; n-- {
			path, alias, _ := submit.CutAfterPath(strings.TrimSpace(strings.Join(parts[:n], ",")), "#")
			if submit.Exists(path) && !strings.Contains(alias, ",") {
				break
			}
		}
		if entry := strings.TrimSpace(strings.Join(parts[:n], ",")); entry != "" {
			entries = append(entries, entry)
		}
		parts = parts[n:]
	}
	return entries
}

// expandList splits a list of files and expands the globs that match local files.
func expandList(list string) (entries []string) {
	for _, entry := range splitList(list) {
		pattern, _, _ := submit.CutAfterPath(entry, "#")
		matches, _ := filepath.Glob(pattern) // a malformed pattern is a plain name
		if submit.Exists(pattern) || len(matches) == 0 {
			matches = []string{pattern}
		}
		for _, match := range matches {
			entries = append(entries, match+entry[len(pattern):])
		}
	}
	return entries
}

// locate turns an absolute path that does not exist on this host into a URL for the workers, where
// Standalone would look for it.
func locate(cmd *cobra.Command, location string) string {
	path, _, _ := submit.CutAfterPath(location, "#")
	if _, err := os.Stat(path); !filepath.IsAbs(path) || !errors.Is(err, os.ErrNotExist) {
		return location
	}
	cmd.PrintErrf("hearth: %s does not exist on this host, so it must exist on the workers\n", path)
	return fileURL(path) + location[len(path):]
}

var (
	urlScheme = regexp.MustCompile(`^[A-Za-z][\w+.-]*:/`)
	// misreadBySpark matches what spark-submit takes for syntax in a list of files. The driver protects the names of
	// a script, a SQL file, -i and --files; see SentFiles.java.
	misreadBySpark = regexp.MustCompile(`[,#:*?\[\]{}\\]`)
	// misreadBeforeAlias matches what keeps Spark from parsing PATH#ALIAS as a URI.
	misreadBeforeAlias = regexp.MustCompile(`[,#:*?\[\]{}\\\s%"<>^|\x60]`)
)

// ship adds a local file to the job and returns its location on the worker. It returns a URL unchanged.
// A #suffix is the name to give the file. Only YARN implements that, except for the directory of an archive.
func (f *sparkFlags) ship(what, location string, ps *submit.Problems) string {
	path, alias, _ := submit.CutAfterPath(location, "#")
	if urlScheme.MatchString(location) && !submit.Exists(path) {
		return location
	}
	name, suffix := filepath.Base(path), ""
	switch {
	case alias != "" && what == "--archives":
		name, suffix = misreadBeforeAlias.ReplaceAllString(name, "_"), "#"+alias
	case alias != "":
		name = filepath.Clean(alias)
	case what == "--archives" && misreadBySpark.MatchString(name):
		ps.Add(fmt.Errorf("%s %q: Spark cannot unpack an archive under that name; name its directory, as in %q",
			what, path, path+"#data"))
	}
	ext := strings.ToLower(filepath.Ext(name))
	if what == "--py-files" { // executors import only from these, in lower case
		if !slices.Contains([]string{".py", ".zip", ".egg", ".jar"}, ext) {
			name = strings.TrimSuffix(name, filepath.Ext(path)) + filepath.Ext(path)
		}
		name = strings.TrimSuffix(name, filepath.Ext(name)) + strings.ToLower(filepath.Ext(name))
	}
	isMainJar := what == "application" && ext == ".jar"
	if what == "--py-files" || what == "--jars" || isMainJar { // programs use only what is inside them
		name = misreadBySpark.ReplaceAllString(name, "_")
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		ps.Add(fmt.Errorf("%s %q: must be a regular file; for a local directory use --project, "+
			"and for a remote one use a URL", what, path))
	} else if err := f.Local.Add(path, name); err != nil {
		ps.Add(fmt.Errorf("%s %q: %w; for a remote file, use a URL such as file:/PATH", what, path, err))
	}
	if what == "--files" {
		return sparkconf.SentEntry(name)
	}
	return "./" + name + suffix
}
