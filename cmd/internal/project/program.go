package project

import (
	_ "embed" // for go:embed
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

//go:embed run.py
var runner []byte

// Runner returns the script with which spark-submit runs a module or a notebook. Its arguments are "-m MODULE ARG..."
// or the notebook's path.
func Runner() model.File { return model.File{Name: ".hearth-run.py", Mode: 0o600, Data: runner} }

var moduleName = regexp.MustCompile(`^[\pL\d_-]+(\.[\pL\d_-]+)*$`)

// FindModule reports whether the module of `python -m` belongs to dir or its src. Otherwise it may be a library's.
// It fails if the module cannot run.
func FindModule(dir, module string) (found bool, err error) {
	if !moduleName.MatchString(module) || isCode(module) {
		return false, fmt.Errorf("-m %q: must be the name of a module, such as shop.etl; omit -m for a file", module)
	}
	name := strings.ReplaceAll(module, ".", "/")
	top, _, _ := strings.Cut(module, ".")
	has := func(file string) bool {
		return exists(filepath.Join(dir, file)) || exists(filepath.Join(dir, "src", file))
	}
	switch {
	case has(name + ".py"), has(name + "/__main__.py"):
		return true, nil
	case has(top + "/__init__.py"):
		return true, fmt.Errorf("-m %s: there is neither %s.py nor %[2]s/__main__.py; name a module that can run",
			module, name)
	}
	return false, nil
}

// IncludedKeytabs returns the names of the keytabs that are sent, because the user has included each by its name.
func (a *Archive) IncludedKeytabs() []string {
	return slices.DeleteFunc(a.Listing.sentNames(), func(name string) bool {
		return !slices.Contains(a.Rules.included, name) || !IsKeytabFile(filepath.Join(a.Rules.dir, name))
	})
}

// IsKeytabFile reports whether a file is a keytab. One of over 1 MiB is data that only starts like a keytab.
func IsKeytabFile(location string) bool {
	data, _ := usertext.ReadFileBytes(location, 1<<20)
	return model.IsKeytab(data)
}

// Code returns the text of the Python files that are sent, except for tests.
func (a *Archive) Code() string {
	var code strings.Builder
	for _, name := range a.Listing.sentNames() {
		if isCode(name) && !within(name, "tests") && path.Base(name) != "conftest.py" {
			// Write reports an unreadable file, and one past the limit is generated data.
			text, _ := usertext.ReadFileBytes(filepath.Join(a.Rules.dir, name), MaxFileBytes)
			code.Write(text)
		}
	}
	return code.String()
}
