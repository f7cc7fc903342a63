package requirements

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"unicode"

	"github.com/hearthd/hearth/internal/usertext"
)

var (
	// namedIndex captures the parts of uv's notation NAME=URL.
	namedIndex = regexp.MustCompile(`^([\w.-]+)=(.*)`)
	// iniEntry captures the key and the value of a line of pip.conf.
	iniEntry = regexp.MustCompile(`^(?:--)?([\w-]+)\s*[=:](.*)`)
)

// settings is what the configuration files and variables of uv or pip say about the sources of packages.
type settings struct {
	indexes      []index // by precedence
	noIndex      bool
	trustedHosts []string
	sources      map[string][]packageSource // from [tool.uv.sources], by package
}

// packageSource says that a package comes from the index with this name, where the marker holds.
type packageSource struct{ index, marker string }

// add appends an index, unless an earlier one replaces it.
func (s *settings) add(x index) {
	replaced := slices.ContainsFunc(s.indexes, func(earlier index) bool {
		bothDefault, sameName := earlier.Default && x.Default, x.Name != "" && earlier.Name == x.Name
		return bothDefault || sameName
	})
	if x.URL != "" && !replaced {
		s.indexes = append(s.indexes, x)
	}
}

// addAll adds a copy of like for each location.
func (s *settings) addAll(like index, locations ...string) {
	for _, location := range locations {
		like.Name, like.URL = "", location
		if m := namedIndex.FindStringSubmatch(location); m != nil {
			like.Name, like.URL = m[1], m[2]
		}
		s.add(like)
	}
}

// uvTable is a uv.toml, or the table [tool.uv].
type uvTable struct {
	Index     []index
	IndexURL  string   `toml:"index-url"`
	Extra     []string `toml:"extra-index-url"`
	FindLinks []string `toml:"find-links"`
	NoIndex   bool     `toml:"no-index"`
	Insecure  []string `toml:"allow-insecure-host"`
	Sources   map[string]any
	Pip       *uvTable
}

func (s *settings) addTable(t *uvTable, file, ignore string) {
	if t == nil {
		return
	}
	s.addTable(t.Pip, file, ignore)
	before := len(s.indexes)
	for _, x := range t.Index {
		s.add(x)
	}
	s.addAll(index{}, t.Extra...)
	s.addAll(index{Default: true}, t.IndexURL)
	s.addAll(index{Format: flatFormat}, t.FindLinks...)
	for i := before; i < len(s.indexes); i++ {
		x := &s.indexes[i]
		x.origin, x.ignore = file, ignore
		x.URL = requirementsFile{location: file}.sibling(x.URL)
	}
	s.noIndex = s.noIndex || t.NoIndex
	s.trustedHosts = append(s.trustedHosts, t.Insecure...)
	for name, value := range t.Sources {
		if s.sources[normalize(name)] == nil {
			s.sources[normalize(name)] = packageSources(value)
		}
	}
}

// packageSources reads an entry of [tool.uv.sources], which is a table or a list of tables.
func packageSources(value any) (sources []packageSource) {
	switch value := value.(type) {
	case map[string]any:
		name, _ := value["index"].(string)
		marker, _ := value["marker"].(string)
		return []packageSource{{index: name, marker: marker}}
	case []map[string]any:
		for _, table := range value {
			sources = append(sources, packageSources(table)...)
		}
	case []any:
		for _, table := range value {
			sources = append(sources, packageSources(table)...)
		}
	}
	return sources
}

// uvSettings returns the settings that uv has in any of dirs. It does not need uv.
func (r *Reader) uvSettings(dirs ...string) (*settings, error) {
	s := &settings{sources: map[string][]packageSource{}}
	for _, x := range []index{
		{origin: "UV_INDEX"},
		{origin: "UV_EXTRA_INDEX_URL"},
		{origin: "UV_DEFAULT_INDEX", Default: true},
		{origin: "UV_INDEX_URL", Default: true},
		{origin: "UV_FIND_LINKS", Format: flatFormat},
	} {
		x.ignore = "unset " + x.origin
		s.addAll(x, strings.Fields(strings.ReplaceAll(r.getenv(x.origin), ",", " "))...)
	}
	s.addTable(r.inline, r.script, "remove the index there")
	files, ignore := r.uvFiles(dirs)
	for _, file := range files {
		if err := checkNotPlanted(file); err != nil {
			return nil, fmt.Errorf("%w; move your files elsewhere, or %s", err, ignore)
		}
		var content struct {
			uvTable
			Tool struct{ UV *uvTable }
		}
		if err := readTOML(file, &content); err != nil {
			return nil, err
		}
		s.addTable(cmp.Or(content.Tool.UV, &content.uvTable), file, ignore)
	}
	return s, nil
}

// uvFiles returns the paths at which uv looks for its configuration, by precedence, and the value of index.ignore.
func (r *Reader) uvFiles(dirs []string) (files []string, ignore string) {
	if file := r.getenv("UV_CONFIG_FILE"); file != "" {
		return []string{file}, "unset UV_CONFIG_FILE"
	}
	if isTrue(r.getenv("UV_NO_CONFIG")) {
		return nil, ""
	}
	for _, dir := range dirs {
		files = append(files, projectConfigFiles(dir)...)
	}
	for _, dir := range append(r.configDirs(), "/etc") {
		files = append(files, filepath.Join(dir, "uv", "uv.toml"))
	}
	return files, "set UV_NO_CONFIG=1"
}

// projectConfigFiles returns the paths of the nearest configuration in or above dir, and those of its workspace.
func projectConfigFiles(dir string) (files []string) {
	for dir, _ = filepath.Abs(dir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		var project pyproject
		own, shared := filepath.Join(dir, "uv.toml"), filepath.Join(dir, projectFile)
		_ = readTOML(shared, &project) // uv also passes over a file that it cannot parse
		isWorkspace := project.Tool.UV["workspace"] != nil
		if len(files) > 0 && !isWorkspace {
			continue
		}
		if exists(own) {
			files = append(files, own)
		}
		if project.Tool.UV != nil {
			files = append(files, shared)
		}
		if isWorkspace {
			break
		}
	}
	return files
}

// checkNotPlanted fails if another user has created path in a directory such as /tmp. That user must not choose the
// packages of a job whose files lie below that directory.
func checkNotPlanted(path string) error {
	info, _ := os.Lstat(path)
	parent, _ := os.Stat(filepath.Dir(path))
	if info == nil || parent == nil || parent.Mode()&0o002 == 0 {
		return nil
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid != 0 && int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user, and lies in a directory to which anyone can write", path)
	}
	return nil
}

// netrcWith returns the user's netrc file if that has an entry for the host of an index, and otherwise "".
func (r *Reader) netrcWith(location string) string {
	parsed, err := url.Parse(location)
	file := cmp.Or(r.getenv("NETRC"), r.getenv("HOME")+"/.netrc")
	data, _ := usertext.ReadSettings(file) // a larger file is no netrc
	words := strings.Fields(usertext.HashComment.ReplaceAllString(withPlainSpaces(usertext.Lenient(data)), ""))
	for i := 1; err == nil && i < len(words); i++ {
		if words[i-1] == "machine" && strings.EqualFold(words[i], parsed.Hostname()) {
			return file
		}
	}
	return ""
}

// configDirs returns the user's directory for configuration, and then the system's.
func (r *Reader) configDirs() []string {
	own := cmp.Or(r.getenv("XDG_CONFIG_HOME"), r.getenv("HOME")+"/.config")
	return append([]string{own}, filepath.SplitList(cmp.Or(r.getenv("XDG_CONFIG_DIRS"), "/etc/xdg"))...)
}

// pipSettings returns the settings of `pip install`. It does not need pip.
func (r *Reader) pipSettings() (*settings, error) {
	files := r.pipFiles()
	var contents []map[string]string
	for _, file := range files {
		data, err := usertext.ReadSettings(file)
		if err != nil {
			return nil, err
		}
		contents = append(contents, parseINI(data))
	}
	lookUp := func(key string) (index, string) {
		variable := "PIP_" + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
		if value := r.getenv(variable); value != "" {
			return index{origin: variable, ignore: "unset " + variable}, value
		}
		for _, section := range []string{"[install]", "[global]"} {
			for i, content := range contents {
				if value, ok := content[section+key]; ok {
					return index{origin: files[i], ignore: "set PIP_CONFIG_FILE=" + os.DevNull}, value
				}
			}
		}
		return index{}, ""
	}
	_, noIndex := lookUp("no-index")
	_, trustedHosts := lookUp("trusted-host")
	s := &settings{noIndex: isTrue(noIndex), trustedHosts: strings.Fields(trustedHosts)}
	for _, key := range []string{"find-links", "extra-index-url", "index-url"} {
		x, value := lookUp(key)
		x.Default = key == "index-url"
		if key == "find-links" {
			x.Format = flatFormat
		}
		s.addAll(x, strings.Fields(value)...)
	}
	return s, nil
}

// pipFiles returns the paths at which pip looks for its configuration on Linux and macOS, by precedence.
func (r *Reader) pipFiles() []string {
	const macOS = "/Library/Application Support/pip"
	files := []string{r.getenv("PIP_CONFIG_FILE")}
	if files[0] == os.DevNull {
		return nil
	}
	home, configDirs := r.getenv("HOME"), r.configDirs()
	var dirs []string
	venv := cmp.Or(r.getenv("VIRTUAL_ENV"), r.getenv("CONDA_PREFIX"), filepath.Join(r.dir, ".venv"))
	if checkNotPlanted(venv) == nil {
		dirs = append(dirs, venv)
	}
	if !exists(files[0]) {
		dirs = append(dirs, home+macOS, configDirs[0]+"/pip", home+"/.pip")
	}
	dirs = append(dirs, "/etc", macOS)
	for _, dir := range configDirs[1:] {
		dirs = append(dirs, dir+"/pip")
	}
	for _, dir := range dirs {
		files = append(files, filepath.Join(dir, "pip.conf"))
	}
	return files
}

// parseINI returns the values of a pip.conf under keys such as "[global]index-url".
func parseINI(data []byte) map[string]string {
	values := map[string]string{}
	section, key, keyIndent := "", "", 0
	for line := range strings.Lines(withPlainSpaces(usertext.Lenient(data))) {
		text := strings.TrimSpace(line)
		indent, entry := strings.Index(line, text), iniEntry.FindStringSubmatch(text)
		switch {
		case text == "", text[0] == '#', text[0] == ';':
		case key != "" && indent > keyIndent:
			values[key] += " " + text
		case text[0] == '[':
			section, key = text[:strings.Index(text, "]")+1], ""
		case entry != nil:
			key, keyIndent = section+normalize(entry[1]), indent
			values[key] = entry[2]
		}
	}
	return values
}

// withPlainSpaces replaces the no-break spaces in text that was copied from a web page. For pip they are white space,
// but not for Go's regular expressions.
func withPlainSpaces(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Zs, r) {
			return ' '
		}
		return r
	}, text)
}

func isTrue(value string) bool {
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(strings.TrimSpace(value)))
}

func (r *Reader) getenv(name string) string {
	for _, kv := range slices.Backward(r.Env) {
		if value, ok := strings.CutPrefix(kv, name+"="); ok {
			return value
		}
	}
	return ""
}
