package requirements

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Environment markers have no constants.
const always, never = "python_version >= '3'", "python_version < '3'"

// markLocked records that a lock has chosen the sources of lines, and returns them.
func (r *Reader) markLocked(lines []string) []string {
	if r.locked == nil {
		r.locked = map[string]bool{}
	}
	for _, line := range lines {
		r.locked[line] = true
	}
	return lines
}

// lockedPackage is an entry of a uv.lock or of a pylock.toml.
type lockedPackage struct {
	Name, Version string
	Wheels        []any
	Source        struct{ Registry string } // only in a uv.lock
	Marker, Index string                    // only in a pylock.toml
	Directory     any                       // likewise
}

// exportedPackages returns the entries of the uv.lock at path that `uv export` has selected, with their Marker and
// Index. It reports false if there is no lock, or if a version in it comes from several indexes.
func exportedPackages(path, export string) (selected []lockedPackage, ok bool) {
	var lock struct{ Package []lockedPackage }
	if err := readTOML(path, &lock); err != nil || len(lock.Package) == 0 {
		return nil, false
	}
	byPin := map[string][]lockedPackage{}
	for _, p := range lock.Package {
		pin := p.Name + "==" + p.Version
		if p.Source.Registry == "" {
			pin = p.Name // as in "NAME @ URL"
		} else {
			p.Index = requirementsFile{location: path}.sibling(p.Source.Registry)
		}
		byPin[pin] = append(byPin[pin], p)
	}
	for _, line := range model.RequirementLines(export) {
		matches := byPin[strings.Fields(line)[0]]
		if len(matches) > 1 {
			return nil, false
		}
		for _, p := range matches {
			p.Marker = markerOf(line)
			selected = append(selected, p)
		}
	}
	return selected, true
}

func markerOf(line string) string {
	line, _, _ = strings.Cut(line, " --")
	_, marker, _ := strings.Cut(line, ";")
	return strings.TrimSpace(marker)
}

// bindAll returns the lines that bind each package to its index, unless that is PyPI, for which workers may have a
// mirror. configured supplies the name and format of an index, which a lock lacks.
func bindAll(packages []lockedPackage, configured []index) (lines []string) {
	for i, x := range configured {
		if u, err := url.Parse(x.URL); err == nil && u.User != nil { // as in the lock
			u.User = nil
			configured[i].URL = u.String()
		}
	}
	workersBuild := false
	for _, p := range packages {
		if pypi.MatchString(p.Index) || p.Directory != nil {
			continue
		}
		workersBuild = workersBuild || len(p.Wheels) == 0
		if p.Index == "" { // its line has a URL
			continue
		}
		x := index{URL: p.Index}
		if u, err := url.Parse(p.Index); err == nil && u.Scheme == "file" {
			x.URL = u.Path
		}
		if !isRemote(x.URL) && !exists(filepath.Join(x.URL, p.Name)) {
			x.Format = flatFormat
		}
		if i := slices.IndexFunc(configured, func(c index) bool { return sameURL(c.URL, x.URL) }); i >= 0 {
			x = configured[i]
		} else {
			configured = append(configured, x)
		}
		lines = append(lines, x.bind(p.Name, p.Marker))
	}
	// A lock lists neither build dependencies nor what workers add for PySpark. An extra index is left out unless a
	// build may need it, because it could hide a version that the lock takes from PyPI.
	for _, x := range configured {
		needed := x.Default || x.Format == flatFormat || workersBuild
		if needed && !x.Explicit {
			lines = append(lines, x.option())
		}
	}
	return lines
}

// lockedOverrides returns the overrides of the uv.lock at path, without which the versions in lines conflict.
func lockedOverrides(lines []string, path string) ([]string, error) {
	var lock struct {
		Manifest struct {
			Overrides []struct{ Name string }
			Excludes  []any // a name, or a table for the dependencies of one package
		}
	}
	if err := readTOML(path, &lock); err != nil {
		return nil, err
	}
	var out []string
	pins := map[string][]string{}
	for _, line := range lines {
		name, _ := nameAndExtras(line)
		pins[name] = append(pins[name], line)
	}
	overridden := lock.Manifest.Excludes
	for _, override := range lock.Manifest.Overrides {
		overridden = append(overridden, override.Name)
	}
	for _, entry := range overridden {
		name, _ := entry.(string)
		if name == "" {
			continue
		}
		if len(pins[name]) == 0 {
			pins[name] = []string{withMarker(name, never)}
		}
		for _, pin := range pins[name] {
			out = append(out, model.OverrideOption+" "+pin)
		}
	}
	return out, nil
}

type poetryFile struct{ File, Hash string }

// poetryPackage is an entry of a poetry.lock.
type poetryPackage struct {
	Name, Version string
	Groups        []string // empty before Poetry 2
	Markers       any      // a text, or one for each group
	Files         []poetryFile
	Source        struct {
		Type, URL, Subdirectory string
		Reference               string // the name of an index
		Commit                  string `toml:"resolved_reference"`
	}
}

// addPoetryPins holds the dependencies of a project to its poetry.lock.
func (r *Reader) addPoetryPins(ctx context.Context, project localPackage, dependencies []string) ([]string, error) {
	dir := project.path
	var lock struct{ Package []poetryPackage }
	path := filepath.Join(dir, poetryLock)
	if err := readTOML(path, &lock); err != nil {
		return nil, err
	}
	versions := map[string]int{}
	for _, p := range lock.Package {
		versions[normalize(p.Name)]++
	}
	for _, line := range dependencies { // only the lock knows a dependency's source
		name, _ := nameAndExtras(line)
		if name != "" && versions[name] == 0 && !strings.Contains(line, ";") { // Poetry omits what no Python needs
			return nil, fmt.Errorf("%s lacks the dependency %s; run `poetry lock`", path, name)
		}
	}
	var lines []string
	for _, p := range lock.Package {
		if len(p.Groups) > 0 && !slices.Contains(p.Groups, "main") {
			continue
		}
		if byGroup, ok := p.Markers.(map[string]any); ok {
			p.Markers = byGroup["main"]
		}
		marker, _ := p.Markers.(string)
		if p.Source.Type == "legacy" { // another index than PyPI
			if len(p.Groups) == 0 {
				return nil, fmt.Errorf("%s does not say whether the job needs %s from its index; "+
					"run `poetry lock` with Poetry 2 or later", path, p.Name)
			}
			lines = append(lines, p.sources(marker, project.extras)...)
		}
		// A pin installs nothing, so it needs its marker only to choose between versions.
		if versions[normalize(p.Name)] == 1 {
			lines = append(lines, p.pin(""))
		} else if marker != "" {
			lines = append(lines, p.pin(marker))
		}
	}
	file := requirementsFile{reader: r, location: path, base: dir, source: metadata}
	lines, err := file.expand(ctx, strings.Join(lines, "\n"))
	return r.markLocked(append(dependencies, lines...)), err
}

// sources returns the lines that bind the package to its index, if the project needs it with these extras.
func (p poetryPackage) sources(marker string, extras []string) []string {
	x := index{Name: normalize(strings.ReplaceAll(p.Source.Reference, " ", "-")), URL: p.Source.URL}
	marker, _ = selectExtras(marker, extras)
	lines := []string{x.bind(p.Name, marker)}
	hasWheel := slices.ContainsFunc(p.Files, func(f poetryFile) bool { return strings.HasSuffix(f.File, ".whl") })
	if !hasWheel { // for its build dependencies
		lines = append(lines, x.option())
	}
	return lines
}

// pin returns the line that selects the package's version, path or URL.
func (p poetryPackage) pin(marker string) string {
	source := p.Source
	version := withMarker(fmt.Sprintf("%s %s==%s", model.ConstrainOption, p.Name, p.Version), marker)
	switch source.Type {
	case "directory", "file":
		return withMarker(p.Name+" @ file:"+source.URL, marker)
	case "git":
		source.URL = "git+" + source.URL + "@" + cmp.Or(source.Commit, "HEAD")
	case "url":
	case "legacy":
		words := []string{version}
		for _, file := range p.Files {
			words = append(words, "--hash="+file.Hash)
		}
		return strings.Join(words, " ")
	default:
		return version
	}
	if source.Subdirectory != "" {
		source.URL += "#subdirectory=" + source.Subdirectory
	}
	return withMarker(fmt.Sprintf("%s %s @ %s", model.OverrideOption, p.Name, source.URL), marker)
}
