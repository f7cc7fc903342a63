package requirements

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/model"
)

// extraTest captures the name of an extra in a marker.
var extraTest = regexp.MustCompile(`\bextra\s*==\s*["']([^"']*)["']`)

// wheel is a package to upload.
type wheel struct {
	model.Wheel
	source   string // the path of its localPackage
	local    client.LocalFile
	plain    bool            // it has only files that any Python can import where they are, so it needs no installer
	requires []string        // Requires-Dist
	python   string          // Requires-Python
	extras   []string        // Provides-Extra, normalized
	expanded map[string]bool // the lines that Reader.dependencies has returned
}

// addWheel builds a package, unless it is a wheel, and adds it to the uploads. It returns nil for a package that has a
// marker and is for another operating system, as a lock for several systems may list it.
func (r *Reader) addWheel(ctx context.Context, p localPackage) (*wheel, error) {
	if i := slices.IndexFunc(r.wheels, func(w *wheel) bool { return w.source == p.path }); i >= 0 {
		return r.wheels[i], nil
	}
	file, err := p.path, p.checkDigest()
	if err == nil && !strings.EqualFold(filepath.Ext(file), ".whl") {
		file, err = r.build(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	archive, err := zip.OpenReader(file)
	if err != nil {
		return nil, fmt.Errorf("%s is not a wheel: %w", file, err)
	}
	defer func() { _ = archive.Close() }()
	name := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)) + ".whl" // uv knows no other spelling
	if foreign := foreignCode(name, archive.File); foreign != "" {
		if p.marker != "" {
			r.Warn("not sending %s, because %s is not for Linux", p.path, foreign)
			return nil, nil
		}
		return nil, fmt.Errorf("%s has compiled code that Linux workers cannot run (%s); in a requirements file, "+
			"name a wheel that was built for Linux, or the package's Git URL, which workers build", p.path, foreign)
	}
	w := &wheel{source: p.path, expanded: map[string]bool{}}
	isData := func(f *zip.File) bool { return strings.Contains(f.Name, ".data/") }
	w.plain = strings.HasSuffix(name, "-any.whl") && !slices.ContainsFunc(archive.File, isData)
	w.local, err = client.HashFile(file)
	if err := errors.Join(err, w.readMetadata(archive)); err != nil {
		return nil, fmt.Errorf("%s: %w", p.path, err)
	}
	w.Wheel = model.Wheel{File: name, SHA256: w.local.SHA256, Marker: p.marker}
	r.wheels = append(r.wheels, w)
	return w, nil
}

func (p localPackage) checkDigest() error {
	if len(p.digests) == 0 {
		return nil
	}
	file, err := client.HashFile(p.path)
	if err == nil && !slices.Contains(p.digests, file.SHA256) {
		return fmt.Errorf("%s has the hash sha256:%s, which the requirements do not list; lock them again",
			p.path, file.SHA256)
	}
	return err
}

// foreignCode returns the name of the wheel, or of a library in it, if that needs another operating system than
// Linux. A wheel for "any" platform has such a library if it was compiled in the source tree. Workers check the rest
// of a wheel's tags, such as the CPU.
func foreignCode(file string, entries []*zip.File) (name string) {
	platform := file[strings.LastIndex(file, "-")+1:]
	if platform != "any.whl" && !strings.Contains(platform, "linux") {
		return filepath.Base(file)
	}
	for _, entry := range entries {
		if !slices.Contains([]string{".so", ".dylib", ".pyd"}, strings.ToLower(path.Ext(entry.Name))) {
			continue
		}
		if isELF(entry) { // the package has a library for each system
			return ""
		}
		name = entry.Name
	}
	return name
}

func isELF(entry *zip.File) bool {
	content, err := entry.Open()
	if err != nil {
		return false
	}
	defer content.Close()
	magic, _ := io.ReadAll(io.LimitReader(content, 4))
	return string(magic) == "\x7fELF"
}

func (w *wheel) readMetadata(archive fs.FS) error {
	names, _ := fs.Glob(archive, "*.dist-info/METADATA") // the pattern is valid
	if len(names) != 1 {
		return errors.New("a wheel must have one METADATA file")
	}
	data, err := fs.ReadFile(archive, names[0])
	for line := range strings.Lines(string(data)) {
		key, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		value = strings.TrimSpace(value)
		switch key {
		case "": // the description follows
			return err
		case "Requires-Dist":
			w.requires = append(w.requires, value)
		case "Requires-Python":
			w.python = value
		case "Provides-Extra":
			w.extras = append(w.extras, normalize(value))
		}
	}
	return err
}

// dependencies returns the requirements of a wheel and its extras. It returns each only once, which ends a cycle of
// local packages.
func (r *Reader) dependencies(ctx context.Context, w *wheel, extras []string) ([]string, error) {
	for _, extra := range extras {
		if !slices.Contains(w.extras, extra) {
			r.Warn("%s has no extra named %q", w.Package(), extra)
		}
	}
	var lines []string
	for _, line := range w.requires {
		line, selected := selectExtras(line, extras)
		if selected && !w.expanded[line] {
			w.expanded[line] = true
			lines = append(lines, withMarker(line, w.Marker))
		}
	}
	file := requirementsFile{reader: r, location: w.source, base: w.source, source: metadata}
	return file.expand(ctx, strings.Join(lines, "\n"))
}

// selectExtras replaces each test of "extra" in a requirement's marker with its result, because the test has no
// meaning outside a package. selected is false if the requirement belongs only to other extras.
func selectExtras(line string, extras []string) (_ string, selected bool) {
	selected = !extraTest.MatchString(line)
	line = extraTest.ReplaceAllStringFunc(line, func(test string) string {
		if !slices.Contains(extras, normalize(extraTest.FindStringSubmatch(test)[1])) {
			return never
		}
		selected = true
		return always
	})
	return line, selected
}

// withMarker restricts a requirement to the environments that marker selects.
func withMarker(line, marker string) string {
	if marker == "" {
		return line
	}
	requirement, own, found := strings.Cut(line, ";")
	if found {
		marker = "(" + strings.TrimSpace(own) + ") and (" + marker + ")"
	}
	return strings.TrimSpace(requirement) + " ; " + marker
}

// build returns the path of a package's wheel. The same sources give the same bytes, so that masters, workers and
// Connect servers recognize a project that has not changed.
func (r *Reader) build(ctx context.Context, p localPackage) (string, error) {
	dir, err := r.TempDir()
	if err != nil {
		return "", err
	}
	// By default, setuptools builds inside the project, and takes deleted modules from its previous build.
	setuptools := filepath.Join(dir, "setup.cfg")
	config := fmt.Sprintf("[build]\nbuild_base = %s/build\n[egg_info]\negg_base = %[1]s\n", dir)
	if err := os.WriteFile(setuptools, []byte(config), 0o600); err != nil {
		return "", err
	}
	out := filepath.Join(dir, "out")
	args := []string{"build", "--wheel", "--out-dir", out, p.path}
	for _, setting := range p.settings {
		args = append(args, "--config-setting="+setting)
	}
	workDir := p.path
	if !isProject(workDir) { // a source archive
		workDir = dir
	}
	const earliestZipTime = "SOURCE_DATE_EPOCH=315532800"
	began := time.Now()
	if _, err := r.uv(ctx, workDir, args, earliestZipTime, "DIST_EXTRA_CONFIG="+setuptools); err != nil {
		return "", fmt.Errorf("build %s: %w", p.path, err)
	}
	built, _ := fs.Glob(os.DirFS(out), "*.whl") // the pattern is valid
	if len(built) != 1 {
		return "", fmt.Errorf("build %s: `uv build --wheel` has written %d wheels instead of one", p.path, len(built))
	}
	result := project.Package{Dir: workDir, Wheel: filepath.Join(out, built[0]), Built: began}
	if workDir == dir {
		return result.Wheel, nil
	}
	file := filepath.Join(dir, built[0])
	return file, r.copyWithoutPrivateFiles(ctx, result, file)
}
