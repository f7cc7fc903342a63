package uv

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// uv takes a package only from the first index that has its name, and fails if an index before that one fails. This
// file puts the sources of the requirements at the front of that list. It writes them as uv's configuration, because
// options in a requirements file rank below the host's uv.toml, and there --find-links only adds candidates.

// configureSources writes the two files that uv reads. They may hold passwords, so they do not outlast the script.
const configureSources = `trap 'command -p rm -rf uv.toml bound' EXIT
` + expandVariables + ` <indexes.toml >uv.toml
bound=
[ ! -e bound.toml ] || { mkdir bound; bound=bound/pyproject.toml; ` + expandVariables + ` <bound.toml >$bound; }
unset UV_NO_CONFIG UV_NO_SOURCES
# uv would read UV_CONFIG_FILE instead of uv.toml, so that file becomes the user's configuration, which ranks below.
[ -z "$UV_CONFIG_FILE" ] || {
	mkdir -p config/uv; ln -s "$UV_CONFIG_FILE" config/uv/uv.toml
	export XDG_CONFIG_HOME="$PWD/config"; unset UV_CONFIG_FILE
}
`

var (
	// indexName captures the name in uv's notation NAME=URL. The name selects UV_INDEX_NAME_PASSWORD.
	indexName = regexp.MustCompile(`^([\w.-]+)=(.*)`)
	pypi      = regexp.MustCompile(`^https?://pypi\.(python\.)?org/simple/?$`)
)

// index is a source of packages. A flat one is a page or directory of files, as for --find-links.
type index struct {
	name, url string
	flat      bool
}

func indexOf(o model.PipOption) index {
	x := index{url: o.Value, flat: o.Name == "--find-links"}
	if m := indexName.FindStringSubmatch(o.Value); m != nil {
		x.name, x.url = m[1], m[2]
	}
	if path.IsAbs(x.url) && !strings.Contains(x.url, "${") { // uv calls a missing path an invalid URL
		x.url = (&url.URL{Scheme: "file", Path: x.url}).String()
	}
	return x
}

// table returns x as an element of a TOML array of tables.
func (x index) table(array string) string {
	text := fmt.Sprintf("[[%s]]\nurl = %q\n", array, x.url)
	if x.name != "" {
		text += fmt.Sprintf("name = %q\n", x.name)
	}
	if x.flat {
		text += "format = \"flat\"\n"
	}
	return text
}

// binding is a requirement that only one index may satisfy, such as "corp --index-url URL". The CLI writes one for
// each package that a lock does not take from PyPI.
type binding struct {
	name, marker string
	index        index
}

// sources says where the packages of a requirements file come from.
type sources struct {
	extra    []index // of --extra-index-url and --find-links, in the file's order
	main     []index // of --index-url, the last one first
	bindings []binding
	// namesPyPI is set instead of listing PyPI. Anybody can publish there, so it always comes last, and the worker's
	// index stands in for it.
	namesPyPI bool
	noIndex   bool
}

func (s *sources) add(o model.PipOption) {
	x := indexOf(o)
	switch {
	case o.Name == "--no-index":
		s.noIndex = true
	case pypi.MatchString(x.url):
		s.namesPyPI = true
	case slices.Contains(s.extra, x), slices.Contains(s.main, x): // uv rejects a repeated name
	case o.Name == "--index-url":
		s.main = slices.Insert(s.main, 0, x)
	default:
		s.extra = append(s.extra, x)
	}
}

// configure makes c use s, and then workersIndex, which is Tool.Index.
func (s *sources) configure(c *Command, workersIndex string) {
	first := slices.Concat(s.extra, s.main)
	last := indexOf(model.PipOption{Value: workersIndex})
	last.flat = path.IsAbs(workersIndex)
	if len(s.main) > 0 && !s.namesPyPI {
		last = index{url: s.main[0].url}
	}
	var config strings.Builder
	if s.noIndex { // which also turns off flat indexes
		config.WriteString("no-index = true\nfind-links = [")
		for _, x := range append(first, last) {
			if x.flat {
				fmt.Fprintf(&config, "%q, ", x.url)
			}
		}
		c.Files["indexes.toml"] = config.String() + "]\n"
		return
	}
	if len(first) > 0 || last.flat {
		config.WriteString("[pip]\nindex-strategy = \"first-index\"\n")
		c.NotInherited = []string{"UV_INDEX", "UV_EXTRA_INDEX_URL", "UV_FIND_LINKS", "UV_INDEX_STRATEGY"}
	}
	for _, x := range first {
		config.WriteString(x.table("index"))
	}
	if last.url != "" {
		config.WriteString(last.table("index") + "default = true\n")
		c.NotInherited = append(c.NotInherited, "UV_DEFAULT_INDEX", "UV_INDEX_URL")
	}
	c.Files["indexes.toml"] = config.String()
}

// overridden returns the names of the bound packages that have an override. An override would make uv forget the
// binding, so resolutions exclude these packages, and installOverridden adds them. Only a lock has both, and it lists
// their dependencies too.
func (f *pipFile) overridden() (names []string) {
	for _, b := range f.bindings {
		overrides := func(line string) bool { return packageName.FindString(line) == b.name }
		if slices.ContainsFunc(f.overrides, overrides) && !isSparkPackage(b.name) {
			names = append(names, b.name)
		}
	}
	return names
}

func isSparkPackage(name string) bool {
	return slices.Contains(strings.Split(sparkPackages, "|"), name)
}

// boundProject returns a pyproject.toml that depends on the bound packages. uv accepts explicit indexes only there.
func (f *pipFile) boundProject() string {
	var dependencies, overridden, tables strings.Builder
	names := map[index]string{}
	for _, b := range f.bindings {
		if names[b.index] == "" {
			x := b.index
			x.name = cmp.Or(x.name, fmt.Sprintf("bound-%d", len(names)))
			names[b.index] = x.name
			tables.WriteString(x.table("tool.uv.index") + "explicit = true\n")
		}
		fmt.Fprintf(&tables, "[[tool.uv.sources.%q]]\nindex = %q\n", b.name, names[b.index])
		requirement := b.name
		if b.marker != "" {
			fmt.Fprintf(&tables, "marker = %q\n", b.marker)
			requirement += " ; " + b.marker
		}
		fmt.Fprintf(&dependencies, "%q, ", requirement)
	}
	excluded := f.overridden()
	for _, line := range f.overrides {
		if slices.Contains(excluded, packageName.FindString(line)) {
			fmt.Fprintf(&overridden, "%q, ", packageOption.Split(line, 2)[0])
		}
	}
	return fmt.Sprintf("[project]\nname = \"your-requirements\"\nversion = \"0\"\ndependencies = [%s]\n"+
		"[dependency-groups]\noverridden = [%s]\n%s", &dependencies, &overridden, &tables)
}
