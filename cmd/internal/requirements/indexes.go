package requirements

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

var pypi = regexp.MustCompile(`^https?://pypi\.(python\.)?org/simple/?$`)

// index is a source of packages in the settings of uv or pip. The exported fields are those of uv's [[index]].
type index struct {
	Name, URL, Format string
	Default, Explicit bool

	origin string // the file or variable that names the index
	ignore string // how the user makes the tool, and so Hearth, ignore origin
}

// flatFormat is the Format of a page or directory of files, as for --find-links.
const flatFormat = "flat"

// option returns the line that adds x to the sources of all packages.
func (x index) option() string {
	name, value := "--extra-index-url", x.URL
	if x.Default {
		name = "--index-url"
	}
	if x.Format == flatFormat {
		name = "--find-links"
	} else if x.Name != "" { // for UV_INDEX_NAME_PASSWORD
		value = x.Name + "=" + value
	}
	if strings.ContainsAny(value, " \t") {
		value = `"` + value + `"`
	}
	return name + " " + value
}

// bind returns the line that makes workers install a package from x, or fail.
func (x index) bind(name, marker string) string {
	x.Default = true
	return withMarker(name, marker) + " " + x.option()
}

// sameURL ignores credentials and a final slash.
func sameURL(a, b string) bool {
	plain := func(location string) string {
		location = strings.TrimSuffix(strings.Trim(location, `"`), "/")
		if _, rest, found := strings.Cut(location, "://"); found {
			location = rest
		}
		return location[strings.LastIndex(location, "@")+1:]
	}
	return plain(a) == plain(b)
}

// addConfiguredIndexes adds the indexes that uv and pip would use on this machine, unless a lock has chosen the source
// of every package. Workers would otherwise look for a private package on PyPI, where a stranger may own its name.
func (r *Reader) addConfiguredIndexes(lines []string) ([]string, error) {
	var unlocked, named []string
	hasDefault := false
	for _, line := range lines {
		option, value, _ := strings.Cut(line, " ")
		switch {
		case option == "--no-index":
			return lines, nil
		case slices.Contains([]string{"--index-url", "--extra-index-url", "--find-links"}, option):
			named = append(named, value)
			hasDefault = hasDefault || option == "--index-url"
		case !strings.HasPrefix(line, "--") && !r.locked[line]:
			unlocked = append(unlocked, line)
		}
	}
	if len(unlocked) == 0 {
		return lines, nil
	}
	config, err := r.uvSettings(r.dir)
	if err != nil {
		return nil, err
	}
	if !hasDefault { // in pip, a file's --index-url also replaces the extra indexes
		pip := r.pipSettings()
		config.indexes, config.noIndex = append(config.indexes, pip.indexes...), config.noIndex || pip.noIndex
	}
	var main index
	for _, x := range config.indexes {
		if x.Default && !hasDefault {
			if main.URL != "" && !sameURL(main.URL, x.URL) {
				return nil, fmt.Errorf("%s and %s name different package indexes; to choose one, %s or %s",
					main.origin, x.origin, main.ignore, x.ignore)
			}
			main = x
		}
		replaced := x.Default && hasDefault
		isNamed := slices.ContainsFunc(named, func(location string) bool { return sameURL(location, x.URL) })
		added := config.bindings(x, unlocked)
		switch {
		case replaced, isNamed, x.Explicit:
		case x.Format == flatFormat && !isRemote(x.URL) && !config.noIndex:
			r.warnOfLocalFiles(x, unlocked)
		default:
			added, named = append(added, x.option()), append(named, x.URL)
		}
		if len(added) == 0 {
			continue
		}
		if err := model.CheckRequirementURLs(x.URL); err != nil {
			return nil, fmt.Errorf("%s names a package index with a password, which masters would store unencrypted; "+
				"in a requirements file, name that index as https://USER:${NAME}@HOST/PATH and pass NAME as a secret, "+
				"or %s if the job needs no package from there", x.origin, x.ignore)
		}
		if !pypi.MatchString(x.URL) {
			r.Warn("the job takes packages from %s, which %s names; to use the workers' own index, %s",
				x.URL, x.origin, x.ignore)
		}
		lines = append(lines, added...)
	}
	return lines, nil
}

// bindings returns the lines that apply [tool.uv.sources] to the requirements that come from x. `uv export` writes a
// requirements file without that information.
func (s *settings) bindings(x index, requirements []string) (lines []string) {
	for _, line := range requirements {
		name, _ := nameAndExtras(line)
		if x.Name != "" && s.indexByPackage[name] == x.Name {
			lines = append(lines, x.bind(name, markerOf(line)))
		}
	}
	return lines
}

// warnOfLocalFiles warns if a directory of --find-links has a required package. Workers lack the directory. It is no
// reason to fail, because pip and uv would also take a newer version from PyPI.
func (r *Reader) warnOfLocalFiles(x index, requirements []string) {
	files, _ := os.ReadDir(filepath.Clean(strings.TrimPrefix(x.URL, "file:"))) // pip ignores a missing directory
	for _, line := range requirements {
		name, _ := nameAndExtras(line)
		for _, file := range files {
			if prefix, _, _ := strings.Cut(file.Name(), "-"); normalize(prefix) == name {
				r.Warn("workers take %s from an index, not from %s, which %s names; "+
					"to send your copy, write its path in the requirements", name, x.URL, x.origin)
				return
			}
		}
	}
}
