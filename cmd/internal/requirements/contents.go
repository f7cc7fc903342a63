package requirements

import (
	"archive/zip"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/model"
)

// maxNamedFiles bounds the files that a warning lists.
const maxNamedFiles = 3

// notData matches the files of a package that its code does not read.
var notData = regexp.MustCompile(`(?i)(^|/)(\.|tests?/)|\.(py[cix]?|pxd|so|c|h|cpp|md|typed|env)$`)

// packageDir returns the source of a directory at the top of a project's wheel, or "".
func packageDir(source, top string) string {
	for _, dir := range []string{filepath.Join(source, "src", top), filepath.Join(source, top)} {
		if dir, err := filepath.EvalSymlinks(dir); err == nil {
			return dir
		}
	}
	return ""
}

// privateFiles returns the files in a package's wheel that must stay on this machine.
func (r *Reader) privateFiles(ctx context.Context, p project.Package, wheel *zip.Reader) (_ []string, err error) {
	rules, inProject := r.Project, false
	if rules != nil {
		_, inProject = rules.Find(p.Dir)
	}
	if !inProject {
		rules, err = project.NewRules(ctx, p.Dir)
	}
	if err != nil {
		return nil, err
	}
	var private []string
	for _, entry := range wheel.File {
		if fs.ValidPath(entry.Name) && rules.CheckBuilt(p, entry) != "" {
			private = append(private, entry.Name)
		}
	}
	if err := rules.Err(); err != nil {
		return nil, err
	}
	if inProject { // its listing names the private files, and has the undeclared ones
		return private, nil
	}
	if len(private) > 0 {
		r.Warn("not sending %s, because what Git ignores, well-known key files and links to other data stay on this "+
			"machine; use --secret, or commit the data inside the package", model.JoinFirst(private, maxNamedFiles))
	}
	if missing := undeclaredData(p.Dir, wheel); len(missing) > 0 {
		r.Warn("setuptools has left %s out of the package; if the job reads that, list it as package-data",
			model.JoinFirst(missing, maxNamedFiles))
	}
	return private, nil
}

// copyWithoutPrivateFiles copies the wheel of a package.
func (r *Reader) copyWithoutPrivateFiles(ctx context.Context, p project.Package, to string) (err error) {
	in, err := zip.OpenReader(p.Wheel)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	private, err := r.privateFiles(ctx, p, &in.Reader)
	if err != nil {
		return err
	}
	omitted := map[string]bool{}
	for _, name := range private {
		omitted[name] = true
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
func undeclaredData(source string, wheel fs.FS) (missing []string) {
	lists, _ := fs.Glob(wheel, "*.dist-info/top_level.txt") // only setuptools writes it
	if len(lists) == 0 {
		return nil
	}
	packages, _ := fs.ReadFile(wheel, lists[0])
	for top := range strings.FieldsSeq(string(packages)) {
		_ = fs.WalkDir(os.DirFS(packageDir(source, top)), ".", func(name string, entry fs.DirEntry, err error) error {
			name = path.Join(top, name)
			if err != nil || entry.IsDir() || notData.MatchString(name) {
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
