package spark

import (
	"net/url"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/spark/sparkconf"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

const chdirUsage = "directory on shared storage in which the driver and the executors run, and which keeps what " +
	"they write (default: a new directory)"

// resolveChdir makes a relative sparkconf.Chdir start at the current directory.
func resolveChdir(props map[string]string) (err error) {
	dir := strings.TrimSpace(props[sparkconf.Chdir])
	if dir == "" { // an older master refuses even an empty one
		delete(props, sparkconf.Chdir)
		return nil
	}
	if !filepath.IsAbs(dir) { // cleaning an absolute path could change its meaning on a worker with symbolic links
		dir, err = filepath.Abs(dir)
	}
	props[sparkconf.Chdir] = dir
	return submit.WrapFlag("--chdir", err)
}

// pathInChdir returns the workers' path of an application that lies in dir, the directory of --chdir, or else "". Such
// an application is not sent, so it finds the files beside it, and each run of a schedule gets its latest version.
// With a project, all code is sent.
func (f *sparkFlags) pathInChdir(cmd *cobra.Command, dir, application string) string {
	isPath := application != sparksubmit.NoResource && !urlScheme.MatchString(application)
	if dir == "" || f.Python.Contents != nil || !isPath {
		return ""
	}
	if filepath.IsLocal(application) && !submit.Exists(application) {
		cmd.PrintErrf("hearth: %s does not exist on this host, so it must exist in %s\n", application, dir)
		return filepath.Join(dir, application)
	}
	absolute, _ := filepath.Abs(application) // on an error, the empty path is in no directory
	for _, pair := range [][2]string{{dir, absolute}, {withoutLinks(dir), withoutLinks(absolute)}} {
		if name, err := filepath.Rel(pair[0], pair[1]); err == nil && filepath.IsLocal(name) {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// withoutLinks returns a path unchanged if this host lacks it.
func withoutLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// fileURL names an absolute path on the workers.
func fileURL(path string) string {
	return "file:" + (&url.URL{Path: filepath.Clean(path)}).EscapedPath()
}

// chooseServerDir applies --scratch and --chdir to the properties of a Spark Connect server, in which an empty value
// removes a saved one.
func chooseServerDir(cmd *cobra.Command, props map[string]string, scratch bool) error {
	if scratch {
		props[sparkconf.Scratch] = "true"
	} else if cmd.Flags().Changed("scratch") {
		props[sparkconf.Scratch] = ""
	}
	if props[sparkconf.Chdir] == "" {
		return nil
	}
	return resolveChdir(props)
}
