package requirements

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Environment markers have no constants.
const always, never = "python_version >= '3'", "python_version < '3'"

// packagePage returns the option with which workers find one package on an index. With --extra-index-url, they would
// take every other package that the index has from there too.
func packagePage(index, name string) string {
	return "--find-links " + strings.TrimSuffix(index, "/") + "/" + normalize(name) + "/"
}

// completeExport adds to the lines of `uv export` what that format loses of the lock at path: the index of each
// package, and the overrides without which the locked versions conflict.
func completeExport(lines []string, path string) ([]string, error) {
	var lock struct {
		Manifest struct {
			Overrides []struct{ Name string }
			Excludes  []any // a name, or a table for the dependencies of one package
		}
		Package []struct {
			Name   string
			Source struct{ Registry string }
		}
	}
	if err := readTOML(path, &lock); err != nil || len(lock.Package) == 0 {
		return lines, err
	}
	var out []string
	extraIndexes, pins := map[string]bool{}, map[string][]string{}
	for _, line := range lines {
		if index, ok := strings.CutPrefix(line, "--extra-index-url "); ok && isRemote(index) {
			extraIndexes[strings.TrimSuffix(index, "/")] = true
			continue
		}
		name, _ := nameAndExtras(line)
		pins[name], out = append(pins[name], line), append(out, line)
	}
	for _, p := range lock.Package {
		if extraIndexes[strings.TrimSuffix(p.Source.Registry, "/")] && len(pins[p.Name]) > 0 {
			out = append(out, packagePage(p.Source.Registry, p.Name))
		}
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

// poetryPackage is an entry of a poetry.lock.
type poetryPackage struct {
	Name, Version string
	Groups        []string // empty before Poetry 2
	Markers       any      // a text, or one for each group
	Files         []struct{ Hash string }
	Source        struct {
		Type, URL, Subdirectory string
		Commit                  string `toml:"resolved_reference"`
	}
}

// poetryPins returns the lines that hold a project's dependencies to its poetry.lock, if it has one.
func (r *Reader) poetryPins(ctx context.Context, dir string) ([]string, error) {
	var lock struct{ Package []poetryPackage }
	path := filepath.Join(dir, poetryLock)
	if err := readTOML(path, &lock); err != nil {
		return nil, err
	}
	versions := map[string]int{}
	for _, p := range lock.Package {
		versions[p.Name]++
	}
	var lines []string
	for _, p := range lock.Package {
		if len(p.Groups) > 0 && !slices.Contains(p.Groups, "main") {
			continue
		}
		if byGroup, ok := p.Markers.(map[string]any); ok {
			p.Markers = byGroup["main"]
		}
		// A pin installs nothing, so it needs its marker only to choose between versions.
		if marker, _ := p.Markers.(string); versions[p.Name] == 1 {
			lines = append(lines, p.pin(""))
		} else if marker != "" {
			lines = append(lines, p.pin(marker))
		}
	}
	file := requirementsFile{reader: r, location: path, base: dir, source: metadata}
	return file.expand(ctx, strings.Join(lines, "\n"))
}

// pin returns one or two lines that select the package's version and source.
func (p poetryPackage) pin(marker string) string {
	source := p.Source
	version := withMarker(fmt.Sprintf("%s %s==%s", model.ConstrainOption, p.Name, p.Version), marker)
	switch source.Type {
	case "directory", "file":
		return withMarker(p.Name+" @ file:"+source.URL, marker)
	case "git":
		source.URL = "git+" + source.URL + "@" + cmp.Or(source.Commit, "HEAD")
	case "url":
	case "legacy": // another index; the hashes rule out a package of the same name on PyPI
		words := []string{version}
		for _, file := range p.Files {
			words = append(words, "--hash="+file.Hash)
		}
		return packagePage(source.URL, p.Name) + "\n" + strings.Join(words, " ")
	default:
		return version
	}
	if source.Subdirectory != "" {
		source.URL += "#subdirectory=" + source.Subdirectory
	}
	return withMarker(fmt.Sprintf("%s %s @ %s", model.OverrideOption, p.Name, source.URL), marker)
}
