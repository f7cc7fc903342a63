package requirements

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
)

// clientPackage is Hearth's own wheel. A project lists it to submit jobs, and its binary is for the user's machine.
const clientPackage = "hearth-spark"

var (
	// foreignWheel matches the lines of a pylock.toml that no worker needs. They are about half of uv's.
	foreignWheel = regexp.MustCompile(`(?m)^[ \t]*\{[^{}\n]*-(macosx_|win|ios_|android_)[\w.]*\.whl"` +
		`[^{}\n]*\{[^{}\n]*\} \},\r?\n`)
	// namedPackage captures the name and the extras of a requirement that does not start with a URL or path.
	namedPackage   = regexp.MustCompile(`^(\w[\w.-]*)\s*(?:\[(.*?)\])?\s*(?:$|[<>=!~;@(])`)
	nameSeparators = regexp.MustCompile(`[-_.]+`)
)

// Environment is what a job needs from the user's machine.
type Environment struct {
	model.Python
	// Wheels must be uploaded before the job is submitted. They exist until Reader.Close.
	Wheels []client.LocalFile
}

// Reader reads one environment. It runs uv for projects, and so the code of their build backends. It is not safe for
// concurrent use.
type Reader struct {
	Env  []string // of uv
	Warn func(format string, args ...any)

	temp    string   // holds the wheels that were built
	wheels  []*wheel // to upload
	version string   // of Python, from the first project that names one

	dir    string          // from which uv would search for its configuration
	script string          // the absolute path of the file with inline
	inline *uvTable        // the settings in a script
	locked map[string]bool // the lines whose source a lock has chosen
}

// Read returns the environment of a requirements file, a pylock.toml or a project. A project is named by its directory,
// which extras may follow as in ".[ml]", or by its pyproject.toml or lock file.
func (r *Reader) Read(ctx context.Context, location string) (Environment, error) {
	if slices.Contains([]string{projectFile, uvLock, poetryLock}, filepath.Base(location)) {
		location = filepath.Dir(location)
	}
	dir, extras := cutExtras(location)
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		r.dir = filepath.Dir(location)
		return r.readFile(ctx, location)
	}
	r.dir = dir
	list := filepath.Join(dir, "requirements.txt")
	if exists(list) && !isProject(dir) {
		return r.readFile(ctx, list)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return Environment{}, err
	}
	lines, err := r.addProject(ctx, localPackage{path: dir, extras: extras})
	if err != nil {
		return Environment{}, err
	}
	if len(lines) == 0 && exists(list) { // the project names its dependencies only there
		return r.readFile(ctx, list)
	}
	return r.finish(ctx, lines)
}

func (r *Reader) readFile(ctx context.Context, location string) (Environment, error) {
	text, err := readText(ctx, location)
	if err != nil {
		return Environment{}, err
	}
	if (&model.Python{Requirements: text}).IsPylock() {
		return Environment{Python: model.Python{Requirements: foreignWheel.ReplaceAllString(text, "")}}, nil
	}
	if filepath.Ext(location) == ".toml" {
		return Environment{}, fmt.Errorf("%s is neither a %s nor a pylock.toml; "+
			"name a project's directory or a requirements file", location, projectFile)
	}
	lines, err := requirementsFile{reader: r, location: location}.expand(ctx, text)
	if err != nil {
		return Environment{}, err
	}
	return r.finish(ctx, lines)
}

// finish joins the lines and the wheels. A line that names an uploaded package must not reach an index, where the
// name may belong to a stranger, so it is replaced by the dependencies of its extras.
func (r *Reader) finish(ctx context.Context, lines []string) (Environment, error) {
	var kept []string
	seen := map[string]bool{}
	for ; len(lines) > 0; lines = lines[1:] {
		line := lines[0]
		name, extras := nameAndExtras(line)
		if seen[line] || name == clientPackage {
			continue
		}
		seen[line] = true
		i := slices.IndexFunc(r.wheels, func(w *wheel) bool { return normalize(w.Package()) == name })
		if i < 0 {
			kept = append(kept, line)
			continue
		}
		more, err := r.dependencies(ctx, r.wheels[i], extras)
		if err != nil {
			return Environment{}, err
		}
		lines = append(lines, more...)
	}
	kept, err := r.addConfiguredIndexes(kept)
	if err != nil {
		return Environment{}, err
	}
	env := Environment{Python: model.Python{Version: r.version}}
	for _, w := range r.wheels {
		env.Wheels = append(env.Wheels, w.local)
		env.Requirements += w.String() + "\n"
	}
	env.Requirements += cmp.Or(strings.Join(kept, "\n"), "# no packages")
	if len(env.Requirements) > model.MaxRequirementsBytes {
		env.Requirements = model.PackHashes(env.Requirements)
	}
	return env, nil
}

// Close removes the wheels that were built. It may be called repeatedly.
func (r *Reader) Close() {
	_ = os.RemoveAll(r.temp) // the system cleans its temporary directory
	r.temp = ""
}

// tempDir creates a directory that lasts until Close.
func (r *Reader) tempDir() (dir string, err error) {
	if r.temp == "" {
		r.temp, err = os.MkdirTemp("", "hearth-wheels-")
		if err != nil {
			return "", err
		}
	}
	return os.MkdirTemp(r.temp, "")
}

// nameAndExtras returns normalized names. The name is empty for an option, a URL or a path.
func nameAndExtras(line string) (name string, extras []string) {
	m := namedPackage.FindStringSubmatch(line)
	if m == nil {
		return "", nil
	}
	return normalize(m[1]), splitExtras(m[2])
}

// cutExtras splits a path such as "lib[a,b]".
func cutExtras(location string) (path string, extras []string) {
	open := strings.LastIndex(location, "[")
	if open < 0 || !strings.HasSuffix(location, "]") || exists(location) {
		return location, nil
	}
	return location[:open], splitExtras(location[open+1 : len(location)-1])
}

func splitExtras(list string) []string {
	return strings.Fields(strings.ReplaceAll(normalize(list), ",", " "))
}

// normalize returns the form in which the names of packages and extras are compared (PEP 503).
func normalize(name string) string {
	return nameSeparators.ReplaceAllString(strings.ToLower(name), "-")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
