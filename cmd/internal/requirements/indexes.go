package requirements

import (
	"fmt"
	"net/url"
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
	r.warnOfFallThrough(lines)
	config, err := r.machineSettings(hasDefault)
	if err != nil {
		return nil, err
	}
	for _, x := range config.indexes {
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
		if err := r.checkNeedsNoPassword(x); err != nil {
			return nil, err
		}
		if !pypi.MatchString(x.URL) {
			r.Warn("the job takes packages from %s, which %s names; to use the workers' own index, %s",
				x.URL, x.origin, x.ignore)
		}
		lines = slices.Concat(lines, added, config.trust(x))
	}
	if config.noIndex {
		lines = append(lines, "--no-index")
	}
	return lines, nil
}

// machineSettings combines the settings of uv and pip, because the user may install with either. hasDefault says that
// the requirements have --index-url, which in pip also replaces the extra indexes.
func (r *Reader) machineSettings(hasDefault bool) (*settings, error) {
	config, err := r.uvSettings(r.dir, ".") // `uv pip install` searches from the current directory
	if err != nil || hasDefault {
		return config, err
	}
	pip, err := r.pipSettings()
	if err != nil {
		return nil, err
	}
	pip.indexes = slices.DeleteFunc(pip.indexes, func(x index) bool { return x.Default && pypi.MatchString(x.URL) })
	if main := config.defaultIndex(); main.URL != "" && !sameURL(main.URL, pip.defaultIndex().URL) {
		// An index of pip's would then replace or outrank the one that uv uses.
		for _, x := range pip.indexes {
			known := slices.ContainsFunc(config.indexes, func(y index) bool { return sameURL(x.URL, y.URL) })
			if !known && x.Format != flatFormat {
				return nil, fmt.Errorf("%s and %s name different package indexes; to choose one, %s or %s",
					main.origin, x.origin, main.ignore, x.ignore)
			}
		}
	}
	config.indexes, config.noIndex = append(config.indexes, pip.indexes...), config.noIndex || pip.noIndex
	config.trustedHosts = append(config.trustedHosts, pip.trustedHosts...)
	return config, nil
}

// defaultIndex returns the index that replaces PyPI, or the zero index.
func (s *settings) defaultIndex() index {
	for _, x := range s.indexes {
		if x.Default {
			return x
		}
	}
	return index{}
}

// trust returns the lines that turn off the check of x's certificate, if the user has done that.
func (s *settings) trust(x index) (lines []string) {
	parsed, err := url.Parse(x.URL)
	for _, host := range s.trustedHosts {
		if err == nil && slices.Contains([]string{parsed.Host, parsed.Hostname()}, host) {
			lines = append(lines, "--trusted-host "+host)
		}
	}
	return lines
}

// checkNeedsNoPassword fails if workers would ask an index from this machine's settings without its password. Some
// indexes then respond with 404, and uv goes on to PyPI. The password of a named index can come from the job's secrets.
func (r *Reader) checkNeedsNoPassword(x index) error {
	var problem string
	netrc := r.netrcWith(x.URL)
	switch {
	case model.CheckRequirementURLs(x.URL) != nil:
		problem = "with a password, which masters would store unencrypted"
	case netrc != "" && x.Name == "" && !pypi.MatchString(x.URL):
		problem = "whose password is in " + netrc + ", which workers lack"
	default:
		return nil
	}
	return fmt.Errorf("%s names a package index %s; "+
		"in a requirements file, name that index as https://USER:${NAME}@HOST/PATH and pass NAME as a secret, "+
		"or %s if the job needs no package from there", x.origin, problem, x.ignore)
}

// warnOfFallThrough warns of an index with a password if there is another index to ask after it. uv cannot tell a
// package that the index lacks from one that it hides.
func (r *Reader) warnOfFallThrough(lines []string) {
	hasExtra, hasPassword := false, false
	for _, line := range lines {
		option, value, _ := strings.Cut(line, " ")
		hasExtra = hasExtra || option == "--extra-index-url"
		if strings.HasSuffix(option, "index-url") && strings.Contains(value, "${") {
			hasPassword = true
		}
	}
	if hasExtra && hasPassword {
		r.Warn("if your private index responds to a wrong password with 404, the job gets public packages of the " +
			"same names; replace its line with `NAME --index-url URL` for each private package, or use a uv.lock")
	}
}

// bindings returns the lines that apply [tool.uv.sources] to the requirements that come from x. `uv export` writes a
// requirements file without that information.
func (s *settings) bindings(x index, requirements []string) (lines []string) {
	for _, line := range requirements {
		name, _ := nameAndExtras(line)
		for _, source := range s.sources[name] {
			if x.Name != "" && source.index == x.Name {
				lines = append(lines, x.bind(withMarker(name, source.marker), markerOf(line)))
			}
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
