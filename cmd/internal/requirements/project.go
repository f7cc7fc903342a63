package requirements

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/hearthd/hearth/internal/usertext"
)

const (
	projectFile = "pyproject.toml"
	uvLock      = "uv.lock"
	poetryLock  = "poetry.lock"
)

// minorVersion captures the version in a .python-version or a pyvenv.cfg. Workers need not have the same patch release.
var minorVersion = regexp.MustCompile(`(?m)^(?:cpython[-@]|python|version(?:_info)? = )?(3\.\d+)`)

// pyproject is the part of a pyproject.toml that a wheel's metadata cannot replace.
type pyproject struct {
	BuildSystem map[string]any `toml:"build-system"`
	Project     struct {
		Name           string
		RequiresPython string `toml:"requires-python"`
		Dependencies   []string
		Optional       map[string][]string `toml:"optional-dependencies"`
	}
	Tool struct {
		UV, PDM map[string]any
		Poetry  struct {
			PackageMode  *bool `toml:"package-mode"`
			Dependencies map[string]any
			Source       []map[string]any
		}
	}
}

// readTOML leaves v alone if the file does not exist.
func readTOML(path string, v any) error {
	if _, err := decodeTOML(path, v); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func decodeTOML(path string, v any) (toml.MetaData, error) {
	limit := int64(maxTOMLBytes)
	if filepath.Ext(path) == ".lock" {
		limit = maxLockBytes
	}
	text, err := usertext.ReadFile(path, limit)
	if err != nil {
		return toml.MetaData{}, err
	}
	keys, err := parseTOML(text, v)
	if err != nil {
		return keys, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// isProject is false for a directory whose pyproject.toml only configures tools.
func isProject(dir string) bool {
	if exists(filepath.Join(dir, "setup.py")) || exists(filepath.Join(dir, uvLock)) {
		return true
	}
	path := filepath.Join(dir, projectFile)
	keys, err := decodeTOML(path, new(struct{}))
	if err != nil {
		return exists(path) // addProject reports the error
	}
	return keys.IsDefined("project") || keys.IsDefined("build-system") || keys.IsDefined("tool", "poetry") ||
		keys.IsDefined("tool", "uv", "workspace")
}

// FindProject returns the directory of the project that contains path, relative to the current one, or "".
func FindProject(path string) string {
	dir, _ := filepath.Abs(path)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if isProject(dir) {
			current, _ := os.Getwd()
			relative, _ := filepath.Rel(current, dir)
			return relative
		}
	}
	return ""
}

// addProject returns the dependencies of the project in a directory, and adds its wheel and Python version.
func (r *Reader) addProject(ctx context.Context, p localPackage) (lines []string, err error) {
	if !isProject(p.path) {
		return nil, fmt.Errorf("%s has no Python project; name a directory with a %s, or a requirements file",
			p.path, projectFile)
	}
	var project pyproject
	if err := readTOML(filepath.Join(p.path, projectFile), &project); err != nil {
		return nil, err
	}
	own := project.withoutCode(p.path)
	if project.isPackage(p.path) {
		own, err = r.addWheel(ctx, p)
		if err != nil && r.Project != nil && exists(filepath.Join(p.path, "requirements.txt")) {
			err = fmt.Errorf("%w\nto send the directory without building it, add --requirements requirements.txt", err)
		}
		if own == nil {
			return nil, err
		}
	} else if project.Tool.UV["workspace"] == nil && r.Project == nil {
		r.Warn("%s is not a package, so the job gets only its dependencies; to send its modules, use --project", p.path)
	}
	root := p.path
	if project.Project.Name != "" { // otherwise uv would find an unrelated project in a parent directory
		workspace, _ := r.uv(ctx, p.path, []string{"workspace", "dir"}) // a project without a package needs no uv
		root = cmp.Or(strings.TrimSpace(workspace), root)
	}
	r.version = cmp.Or(r.version, versionInUse(p.path), versionInUse(root), versionRange(own.python))
	if !exists(filepath.Join(root, uvLock)) {
		return r.unlockedDependencies(ctx, p, root, own)
	}
	// Unlike --frozen, --locked fails if a dependency was added to pyproject.toml by hand.
	args := []string{"--locked", "--no-default-groups", "--no-emit-project"}
	for _, extra := range p.extras {
		args = append(args, "--extra="+extra)
	}
	return r.export(ctx, p.path, filepath.Join(root, uvLock), args...)
}

// unlockedDependencies returns what a project without a uv.lock names, in the versions of its poetry.lock if it has
// one. root is the directory of its workspace, or its own.
func (r *Reader) unlockedDependencies(ctx context.Context, p localPackage, root string, own *wheel) ([]string, error) {
	var workspace pyproject
	if err := readTOML(filepath.Join(root, projectFile), &workspace); err != nil {
		return nil, err
	}
	if err := workspace.checkSources(root); err != nil {
		return nil, err
	}
	lines, err := r.dependencies(ctx, own, p.extras)
	if err != nil || !exists(filepath.Join(p.path, poetryLock)) {
		return lines, err
	}
	return r.addPoetryPins(ctx, p, lines)
}

// isPackage follows uv and Poetry. A project without a build system is also one if pip can find its code, in src.
func (p *pyproject) isPackage(dir string) bool {
	if chosen, ok := p.Tool.UV["package"].(bool); ok {
		return chosen
	}
	if chosen := p.Tool.Poetry.PackageMode; chosen != nil {
		return *chosen
	}
	if p.BuildSystem != nil || exists(filepath.Join(dir, "setup.py")) {
		return true
	}
	module := filepath.Join(strings.ReplaceAll(normalize(p.Project.Name), "-", "_"), "__init__.py")
	return exists(filepath.Join(dir, "src", module))
}

// withoutCode returns the metadata of a project that is not built.
func (p *pyproject) withoutCode(dir string) *wheel {
	w := &wheel{source: dir, requires: p.Project.Dependencies, python: p.Project.RequiresPython}
	w.File, w.expanded = strings.ReplaceAll(p.Project.Name, "-", "_"), map[string]bool{}
	for _, extra := range slices.Sorted(maps.Keys(p.Project.Optional)) {
		w.extras = append(w.extras, normalize(extra))
		for _, line := range p.Project.Optional[extra] {
			w.requires = append(w.requires, withMarker(line, fmt.Sprintf("extra == %q", extra)))
		}
	}
	return w
}

// checkSources fails for a project without a uv.lock that says where its dependencies come from. Its wheel lacks that
// information, so workers could take a stranger's package of the same name from PyPI.
func (p *pyproject) checkSources(dir string) error {
	const unlocked = "%s chooses the sources of its dependencies, which only a lock can apply; run `%s` there"
	var settings map[string]any
	if err := readTOML(filepath.Join(dir, "uv.toml"), &settings); err != nil {
		return err
	}
	for _, key := range []string{
		"workspace", "sources", "index", "index-url", "extra-index-url",
		"override-dependencies", "constraint-dependencies", "exclude-dependencies",
	} {
		if p.Tool.UV[key] != nil || settings[key] != nil {
			return fmt.Errorf(unlocked, dir, "uv lock")
		}
	}
	if p.Tool.PDM["source"] != nil {
		return fmt.Errorf("%s has indexes that only PDM reads; "+
			"name a file with the output of `pdm export` and the path of the wheel from `pdm build`", dir)
	}
	poetry := p.Tool.Poetry
	delete(poetry.Dependencies, "python")
	if len(poetry.Dependencies) > 0 && len(p.Project.Dependencies) == 0 && !p.isPackage(dir) {
		return fmt.Errorf("%s has its dependencies in a format that only Poetry reads; "+
			"move them to the table [project], or name the output of `poetry export`", dir)
	}
	refinesDependencies := len(poetry.Dependencies) > 0 && len(p.Project.Dependencies) > 0
	needsLock := refinesDependencies || len(poetry.Source) > 0
	if needsLock && !exists(filepath.Join(dir, poetryLock)) {
		return fmt.Errorf(unlocked, dir, "poetry lock")
	}
	return nil
}

// versionInUse returns the minor version of Python with which the user runs the project in dir, or "".
func versionInUse(dir string) string {
	for _, name := range []string{".python-version", ".venv/pyvenv.cfg"} {
		text, _ := usertext.ReadSettings(filepath.Join(dir, name)) // a larger file names no version
		if m := minorVersion.FindStringSubmatch(usertext.Lenient(text)); m != nil {
			return m[1]
		}
	}
	return ""
}

// versionRange converts requires-python to the form of model.Python.Version.
func versionRange(specifiers string) string { return strings.Join(strings.Fields(specifiers), "") }
