package project

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// Package is a Python package that was built from a directory on this machine: the project itself, a member of its
// workspace or a path dependency.
type Package struct {
	Dir   string    // absolute
	Wheel string    // the path of the result
	Built time.Time // when the build began
}

// importRoot returns the directory from which the build has taken a file of the wheel, such as Dir/src, or "".
func (p Package) importRoot(file string) string {
	candidates := []string{"src", "."}
	children, _ := os.ReadDir(p.Dir) // the build has read it
	for _, child := range children {
		candidates = append(candidates, child.Name())
	}
	for ; file != "."; file = path.Dir(file) { // a generated file belongs where its directory is
		for _, candidate := range candidates {
			if root := filepath.Join(p.Dir, candidate); exists(filepath.Join(root, file)) {
				return root
			}
		}
	}
	return ""
}

func isMetadata(file string) bool {
	top, _, _ := strings.Cut(file, "/")
	return path.Ext(top) == ".dist-info"
}

// CheckBuilt returns why a file in the wheel of p must stay on this machine, or "". Most build backends take
// everything inside a package. p must lie in the directory of the rules.
func (r *Rules) CheckBuilt(p Package, file string) Reason {
	if isMetadata(file) {
		return ""
	}
	root, found := r.Find(p.importRoot(file))
	if !found {
		root = "."
	}
	name := path.Join(root, file)
	reason := r.check(name)
	if reason == "" {
		reason = r.checkBehindLink(name)
	}
	linkedModule := reason == OutsideLink && isCode(file) // a monorepo shares modules in this way
	if linkedModule || (reason == Ignored && p.hasGenerated(filepath.Join(r.dir, name))) {
		return ""
	}
	return reason
}

// hasGenerated reports whether a module is a result of the build, such as _version.py or compiled code.
func (p Package) hasGenerated(location string) bool {
	if path.Ext(location) == ".so" {
		return true
	}
	info, err := os.Stat(location)
	return isCode(location) && (err != nil || info.ModTime().After(p.Built))
}

// addPackage is like an editable installation: a package inside the project is imported from its place there, so that
// it finds files such as ../conf/app.yml. Its metadata, and any other package, go to siteDir.
func (a *Archive) addPackage(w *zipWriter, p Package) error {
	wheel, err := zip.OpenReader(p.Wheel)
	if err != nil {
		return err
	}
	defer func() { _ = wheel.Close() }()
	tooLarge := map[string]bool{}
	for _, name := range a.Listing.Names(TooLarge) {
		tooLarge[path.Clean(name)] = true
	}
	for _, file := range wheel.File {
		if !fs.ValidPath(file.Name) { // a directory
			continue
		}
		name := path.Join(a.placeOf(p, file.Name), file.Name)
		if hasPathOrParent(tooLarge, name) {
			continue
		}
		if err := w.addFrom(wheel, file.Name, name); err != nil {
			return err
		}
	}
	return addScripts(w, wheel)
}

// placeOf returns the entry of sys.path that gets a file of a wheel.
func (a *Archive) placeOf(p Package, file string) string {
	root, inProject := a.Rules.Find(p.importRoot(file))
	if isMetadata(file) || !inProject {
		return siteDir
	}
	a.addRoot(root)
	return root
}

func hasPathOrParent(set map[string]bool, name string) bool {
	for name != "." && !set[name] {
		name = path.Dir(name)
	}
	return set[name]
}

var (
	consoleScripts = regexp.MustCompile(`(?m)^\[console_scripts\]\s*\n(?:[^\[\n].*\n?)*`)
	// entryPoint captures the command, the module and the function.
	entryPoint = regexp.MustCompile(`(?m)^(\w[\w.-]*)\s*=\s*([\w.]+):([\w.]+)`)
)

const scriptTemplate = `#!/usr/bin/env python3
import importlib, sys
if __name__ == "__main__":
    sys.exit(importlib.import_module(%q).%s())
`

// addScripts creates the commands of a wheel, as an installer would.
func addScripts(w *zipWriter, wheel fs.FS) error {
	lists, _ := fs.Glob(wheel, "*.dist-info/entry_points.txt") // the pattern is valid
	if len(lists) == 0 {
		return nil
	}
	text, err := fs.ReadFile(wheel, lists[0])
	if err != nil {
		return err
	}
	for _, m := range entryPoint.FindAllStringSubmatch(string(consoleScripts.Find(text)), -1) {
		if err := w.addText(path.Join(scriptsDir, m[1]), 0o700, fmt.Sprintf(scriptTemplate, m[2], m[3])); err != nil {
			return err
		}
	}
	return nil
}
