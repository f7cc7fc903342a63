package project

import (
	"archive/zip"
	"cmp"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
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

// sourcesOf returns the names from which the build of p may have taken a file of its wheel, or none if the build has
// generated it. A backend can be told to take a file from anywhere, so the last resort is to compare contents.
func (r *Rules) sourcesOf(p Package, file *zip.File) (names []string) {
	for _, root := range []string{"src", "."} {
		if name, ok := r.Find(filepath.Join(p.Dir, root, file.Name)); ok {
			return []string{name}
		}
	}
	for _, name := range r.filesOfSize(file.FileInfo().Size()) {
		data, _ := os.ReadFile(filepath.Join(r.dir, name)) // the build cannot have read it either
		isEvidence := len(data) > 0 || strings.HasSuffix(name, "/"+file.Name)
		if isEvidence && crc32.ChecksumIEEE(data) == file.CRC32 {
			names = append(names, name)
		}
	}
	for _, link := range r.linkedDirs {
		_, below, ok := strings.Cut("/"+file.Name, "/"+path.Base(link)+"/")
		if ok && exists(filepath.Join(r.dir, link, below)) {
			names = append(names, path.Join(link, below))
		}
	}
	return names
}

// filesOfSize includes the files that are left out, except for those in environments and caches. Its first call also
// fills r.linkedDirs, which it does not enter, because they may lead to a data set of any size.
func (r *Rules) filesOfSize(size int64) []string {
	if r.bySize != nil {
		return r.bySize[size]
	}
	r.bySize = map[int64][]string{}
	_ = fs.WalkDir(os.DirFS(r.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return fs.SkipDir
		}
		if entry.IsDir() && name != "." && r.checkEntry(name) == ToolState {
			return fs.SkipDir
		}
		info, err := os.Stat(filepath.Join(r.dir, name))
		if err == nil && info.Mode().IsRegular() {
			r.bySize[info.Size()] = append(r.bySize[info.Size()], name)
		} else if err == nil && info.IsDir() && !entry.IsDir() {
			r.linkedDirs = append(r.linkedDirs, name)
		}
		return nil
	})
	return r.bySize[size]
}

func topOf(file string) string {
	top, _, _ := strings.Cut(file, "/")
	return top
}

func isMetadata(file string) bool { return path.Ext(topOf(file)) == ".dist-info" }

// CheckBuilt returns why a file in the wheel of p must stay on this machine, or "". Most build backends take
// everything inside a package. p must lie in the directory of the rules.
func (r *Rules) CheckBuilt(p Package, file *zip.File) (reason Reason) {
	if isMetadata(file.Name) {
		return ""
	}
	sources := r.sourcesOf(p, file)
	if len(sources) == 0 && r.isKeyFile(file) {
		return Credentials
	}
	for _, name := range sources {
		reason = cmp.Or(r.check(name), r.checkBehindLink(name))
		generated := reason == Ignored && p.hasGenerated(filepath.Join(r.dir, name))
		if reason == "" || generated {
			return ""
		}
	}
	return reason
}

func (r *Rules) isKeyFile(file *zip.File) bool {
	return r.credentials.Match(strings.ToLower(file.Name)) || holdsCredentials(file.FileInfo(), file.Open)
}

// hasGenerated reports whether a module is a result of the build, such as _version.py or compiled code.
func (p Package) hasGenerated(location string) bool {
	if path.Ext(location) == ".so" {
		return true
	}
	info, err := os.Stat(location)
	return IsPython(location) && err == nil && info.ModTime().After(p.Built)
}

// importRoots maps each top-level name in a wheel to the directory of the project that holds it, such as src.
func (r *Rules) importRoots(p Package, files []*zip.File) map[string]string {
	roots := map[string]string{}
	if _, inProject := r.Find(p.Dir); !inProject {
		return roots
	}
	for _, file := range files {
		if !IsPython(file.Name) || roots[topOf(file.Name)] != "" {
			continue
		}
		for _, name := range r.sourcesOf(p, file) {
			if root, ok := strings.CutSuffix("./"+name, "/"+file.Name); ok && r.check(name) == "" {
				roots[topOf(file.Name)] = path.Clean(root)
			}
		}
	}
	return roots
}

// addPackage is like an editable installation: a package inside the project is imported from its place there, so that
// it finds files such as ../conf/app.yml. Its metadata, and any other package, go to siteDir.
func (a *Archive) addPackage(w *zipWriter, p Package) error {
	wheel, err := zip.OpenReader(p.Wheel)
	if err != nil {
		return err
	}
	defer func() { _ = wheel.Close() }()
	roots := a.Rules.importRoots(p, wheel.File)
	for _, root := range slices.Sorted(maps.Values(roots)) {
		a.addRoot(root)
	}
	for _, file := range wheel.File {
		if !fs.ValidPath(file.Name) { // a directory
			continue
		}
		name := path.Join(cmp.Or(roots[topOf(file.Name)], siteDir), file.Name)
		if err := w.addFrom(wheel, file.Name, name); err != nil {
			return err
		}
	}
	return addScripts(w, wheel)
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
