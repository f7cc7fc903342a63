package requirements

import (
	"archive/zip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// maxNamedFiles bounds the files that a warning lists.
const maxNamedFiles = 3

var (
	// privateFile matches what a build backend takes if it lies inside a package, but what must stay on this machine.
	privateFile = regexp.MustCompile(`(^|/)([^/]*\.env|\.env\.[^/]*|\.envrc|\.git|\.venv)(/|$)`)
	// notData matches the files of a package that its code does not read.
	notData = regexp.MustCompile(`(^|/)(\.|tests?/)|\.(py[cix]?|pxd|so|c|h|cpp|md|typed)$`)
)

// packageDir returns the source of a directory at the top of a project's wheel, or "".
func packageDir(project, top string) string {
	for _, dir := range []string{filepath.Join(project, "src", top), filepath.Join(project, top)} {
		if dir, err := filepath.EvalSymlinks(dir); err == nil {
			return dir
		}
	}
	return ""
}

// linksOutside reports whether a file of a wheel is no module, and lies outside its package. Some build backends follow
// symbolic links, such as one to a directory with data.
func linksOutside(project, name string) bool {
	top, rest, _ := strings.Cut(name, "/")
	dir := packageDir(project, top)
	if dir == "" || rest == "" || path.Ext(name) == ".py" {
		return false
	}
	target, err := filepath.EvalSymlinks(filepath.Join(dir, rest))
	return err == nil && !strings.HasPrefix(target, dir+"/")
}

// copyWithoutPrivateFiles copies the wheel that was built from a project.
func (r *Reader) copyWithoutPrivateFiles(project, from, to string) (err error) {
	in, err := zip.OpenReader(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	var private []string
	omitted := map[string]bool{}
	for _, entry := range in.File {
		if privateFile.MatchString(entry.Name) || linksOutside(project, entry.Name) {
			private, omitted[entry.Name] = append(private, entry.Name), true
		}
	}
	if len(private) > 0 {
		r.Warn("not sending %s, because files with passwords and links to data outside a package stay on this "+
			"machine; use --secret, or copy the data into the package", model.JoinFirst(private, maxNamedFiles))
	}
	if missing := undeclaredData(project, in); len(missing) > 0 {
		r.Warn("setuptools has left %s out of the package; if the job reads that, list it as package-data",
			model.JoinFirst(missing, maxNamedFiles))
	}
	file, err := os.Create(to)
	if err != nil {
		return err
	}
	out := zip.NewWriter(file)
	defer func() { err = errors.Join(err, out.Close(), file.Close()) }()
	for _, entry := range in.File {
		if strings.HasSuffix(entry.Name, ".dist-info/RECORD") {
			err = copyRecord(out, in, entry.Name, omitted)
		} else if !omitted[entry.Name] {
			err = out.Copy(entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyRecord copies the list of a wheel's files, without the names and hashes of the omitted ones.
func copyRecord(out *zip.Writer, in fs.FS, name string, omitted map[string]bool) error {
	data, err := fs.ReadFile(in, name)
	if err != nil {
		return err
	}
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(string(data))), func(line string) bool {
		file, _, _ := strings.Cut(line, ",")
		return omitted[file]
	})
	record, err := out.Create(name)
	if err == nil {
		_, err = io.WriteString(record, strings.Join(lines, ""))
	}
	return err
}

// undeclaredData returns the data files that a wheel from setuptools lacks. Unlike other backends, it takes only those
// that the project declares, and an editable installation hides that from the user.
func undeclaredData(project string, wheel fs.FS) (missing []string) {
	lists, _ := fs.Glob(wheel, "*.dist-info/top_level.txt") // only setuptools writes it
	if len(lists) == 0 {
		return nil
	}
	packages, _ := fs.ReadFile(wheel, lists[0])
	for top := range strings.FieldsSeq(string(packages)) {
		_ = fs.WalkDir(os.DirFS(packageDir(project, top)), ".", func(name string, entry fs.DirEntry, err error) error {
			name = path.Join(top, name)
			if err != nil || entry.IsDir() || notData.MatchString(name) || privateFile.MatchString(name) {
				return err
			}
			if _, err := fs.Stat(wheel, name); err != nil {
				missing = append(missing, name)
			}
			return nil
		})
	}
	return missing
}
