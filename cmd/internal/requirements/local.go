package requirements

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/model"
)

var (
	// pathRequirement captures the name with its extras, the path or file URL with its extras, the marker and the
	// options of a line such as "lib[a] @ file:///src/lib ; os_name == 'posix' --config-settings b=c".
	pathRequirement = regexp.MustCompile(`^([\w.-]+\s*(?:\[.*?\])?\s*@\s*)?` +
		`((?:file:|[./]|[\w.-]+/|[\w.+-]+\.(?i:whl|zip|tar\.gz)\b)[^;]*?)` +
		`(?:\s*;\s*(.*?))?(\s+-(?:-[a-z]|C).*)?$`)
	// editableName matches a directory that only -e distinguishes from the name of a package.
	editableName = regexp.MustCompile(`^\w[\w.-]*(\[.*\])?\s*(;|$)`)
	sha256InLine = regexp.MustCompile(`sha256[:=]([0-9a-f]{64})`)
)

// localPackage is a project's directory, a source archive or a wheel on this machine.
type localPackage struct {
	name     string // normalized; empty unless the line has one
	path     string
	extras   []string
	marker   string
	settings []string // for the build backend, as KEY=VALUE
	digests  []string // if there are any, a file must have one of them
}

// parseLocal returns nil for a line that names no path.
func parseLocal(line string) (*localPackage, error) {
	m := pathRequirement.FindStringSubmatch(line)
	if m == nil || strings.Contains(m[2], "${") { // the worker has the variable
		return nil, nil
	}
	p := &localPackage{marker: m[3]}
	p.name, p.extras = nameAndExtras(m[1])
	path, extras := CutExtras(m[2])
	p.path, p.extras = path, append(p.extras, extras...)
	if u, err := url.Parse(path); err == nil && u.Scheme == "file" {
		fragment, _ := url.ParseQuery(u.Fragment)
		p.path = filepath.Join(u.Opaque+u.Path, fragment.Get("subdirectory"))
	}
	for _, digest := range sha256InLine.FindAllStringSubmatch(line, -1) {
		p.digests = append(p.digests, digest[1])
	}
	options, err := model.PipOptions(strings.TrimSpace(m[4]))
	for _, o := range options {
		if o.Name == "--config-settings" {
			p.settings = append(p.settings, o.Value)
		}
	}
	return p, err
}

// expandPackage replaces a package on this machine with its dependencies, and adds its wheel to the reader. It keeps
// any other line, including an absolute path that only the workers have. prefix is "-e " or empty.
func (f requirementsFile) expandPackage(ctx context.Context, prefix, line string) ([]string, error) {
	if prefix != "" && editableName.MatchString(line) {
		line = "./" + line
	}
	p, err := parseLocal(line)
	if p == nil || err != nil || isRemote(f.location) { // a downloaded file must not read this machine
		return []string{prefix + line}, err
	}
	if p.name == clientPackage || strings.HasPrefix(filepath.Base(p.path), "hearth_spark-") {
		return nil, nil
	}
	if !filepath.IsAbs(p.path) {
		p.path, err = filepath.Abs(filepath.Join(f.base, p.path))
	} else if !exists(p.path) {
		return []string{prefix + line}, nil
	}
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(p.path)
	if err != nil {
		return nil, fmt.Errorf("%.120q: %w; submit from the directory in which you run pip", line, err)
	}
	if info.IsDir() && f.source == usersFile {
		return f.reader.addProject(ctx, *p)
	}
	if info.IsDir() && f.source == metadata {
		var library pyproject
		_ = readTOML(filepath.Join(p.path, projectFile), &library) // the build reports an error
		if library.Tool.UV["sources"] != nil {
			return nil, fmt.Errorf("%s chooses the sources of its dependencies, which only a lock can apply; "+
				"run `uv lock` for the project or script that depends on it", p.path)
		}
	}
	w, err := f.reader.addWheel(ctx, *p)
	if w == nil || f.source == lockFile {
		return nil, err
	}
	return f.reader.dependencies(ctx, w, p.extras)
}
