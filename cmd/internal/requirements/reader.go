package requirements

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/project"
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
	// Packages belong in the archive of Reader.Project. They exist for as long as Wheels.
	Packages []project.Package
}

// Reader reads one environment. It runs uv for projects, and so the code of their build backends. It is not safe for
// concurrent use.
type Reader struct {
	Env  []string // of uv
	Warn func(format string, args ...any)
	// Python is the version that the user has chosen, or empty. uv then ignores a .python-version.
	Python string
	// Project is set if a project's archive is sent too. Packages in local directories then travel in that archive, so
	// that an edit does not change the environment.
	Project *project.Rules

	temp    string   // holds the wheels that were built
	wheels  []*wheel // to upload
	version string   // of Python, from the first project that names one

	includes, includedBytes int // what requirements files have included so far

	dir    string          // from which uv would search for its configuration
	base   string          // of the relative packages in a requirements file; empty for the current directory
	script string          // the absolute path of the file with inline
	inline *uvTable        // the settings in a script
	locked map[string]bool // the lines whose source a lock has chosen
}

// Read returns the environment of a requirements file or a pylock.toml.
func (r *Reader) Read(ctx context.Context, location string) (Environment, error) {
	dir, _ := CutExtras(location)
	if slices.Contains([]string{projectFile, uvLock, poetryLock}, filepath.Base(location)) {
		dir = filepath.Dir(location)
	}
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return Environment{}, fmt.Errorf("%s is not a requirements file; for a project, use --project %s",
			location, dir)
	}
	r.dir = filepath.Dir(location)
	return r.readFile(ctx, location)
}

// ReadProject returns the environment of a directory, which extras may follow as in ".[ml]". It has no requirements
// if the directory declares none.
func (r *Reader) ReadProject(ctx context.Context, location string) (Environment, error) {
	dir, extras := CutExtras(location)
	r.dir = dir
	list := filepath.Join(dir, "requirements.txt")
	if exists(list) && !isProject(dir) {
		r.base, r.version = dir, versionInUse(dir)
		return r.readFile(ctx, list)
	}
	if !isProject(dir) {
		r.warnOfOtherLists(dir)
		if exists(filepath.Join(dir, ".python-version")) {
			r.version = versionInUse(dir)
		}
		return Environment{Python: model.Python{Version: r.version}}, nil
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
		r.base = dir
		return r.readFile(ctx, list)
	}
	return r.finish(ctx, lines)
}

func (r *Reader) warnOfOtherLists(dir string) {
	for _, name := range []string{"Pipfile", "environment.yml", "environment.yaml", "pixi.toml"} {
		if exists(filepath.Join(dir, name)) {
			r.Warn("the job does not get the libraries in %s; list them in requirements.txt or %s", name, projectFile)
		}
	}
}

// pinnedPySpark captures the series in a requirement, and in the name of an installed package's metadata.
var pinnedPySpark = regexp.MustCompile(`(?im)(?:^|[ /])pyspark(?:[-_]client)?(?:\[.*\])?\s*\(?(?:[=~]=|-)\s*(\d+\.\d+)`)

// PySpark returns the series of PySpark with which the user runs the code of env, such as 3.5, or "" if that is open.
func (r *Reader) PySpark(env Environment) string {
	text := env.Requirements
	if r.Project != nil {
		installed, _ := fs.Glob(os.DirFS(r.Project.Dir()), ".venv/lib/*/site-packages/pyspark*.dist-info")
		text = strings.Join(append(installed, text), "\n")
	}
	if m := pinnedPySpark.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

func (r *Reader) readFile(ctx context.Context, location string) (Environment, error) {
	text, err := readText(ctx, location)
	if err != nil {
		return Environment{}, err
	}
	if (&model.Python{Requirements: text}).IsPylock() {
		return Environment{Python: model.Python{Requirements: foreignWheel.ReplaceAllString(text, "")}}, nil
	}
	if strings.EqualFold(filepath.Ext(location), ".toml") {
		return Environment{}, fmt.Errorf("%s is not a pylock.toml; name a requirements file, or use --project",
			location)
	}
	lines, err := requirementsFile{reader: r, location: location, base: r.base}.expand(ctx, text)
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
		inArchive := r.Project != nil && isProject(w.source)
		if inArchive {
			env.Packages = append(env.Packages, project.Package{Dir: w.source, Wheel: w.local.Path})
		}
		if inArchive && w.plain { // a library may depend on it, and must not get a stranger's package of that name
			kept = append(kept, model.OverrideOption+" "+withMarker(normalize(w.Package()), never))
			continue
		}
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

// TempDir creates a directory that lasts until Close.
func (r *Reader) TempDir() (dir string, err error) {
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

// CutExtras splits a path such as "lib[a,b]", unless a file has that name.
func CutExtras(location string) (path string, extras []string) {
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
