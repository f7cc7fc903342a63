package app

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hearthd/hearth/model"
)

const (
	// maxIncludeDepth ends a cycle of requirements files.
	maxIncludeDepth = 16
	// includeTimeout and maxIncludeBytes bound the download of an included file.
	includeTimeout  = time.Minute
	maxIncludeBytes = 16 << 20
)

var (
	// foreignWheel matches the lines of a pylock.toml that no worker needs. They are about half of uv's.
	foreignWheel = regexp.MustCompile(`(?m)^[ \t]*\{[^{}\n]*-(macosx_|win|ios_|android_)[\w.]*\.whl"` +
		`[^{}\n]*\{[^{}\n]*\} \},\r?\n`)
	// relativePackage captures a package's relative path, its extras, and its marker and options.
	relativePackage = regexp.MustCompile(`^(?:file:)?(\.[^\[;]*?|[\w.-]+/[^\[;]*?|[\w.+-]+\.(?:whl|zip|tar\.gz))` +
		`(\[.*?\])?(\s*;.*|\s+-.*)?$`)
	// packageName captures the name at the start of a wheel's, zip file's or tarball's file name.
	packageName = regexp.MustCompile(`^([\w.-]+?)-\d`)
	// pipVariable is the only form of a variable that pip expands.
	pipVariable = regexp.MustCompile(`\$\{[A-Z0-9_]+\}`)
)

// readRequirements returns what workers need of a file. That includes the files that it names with -r and -c.
func readRequirements(path string) (string, error) {
	text, err := readText(path)
	if err != nil {
		return "", err
	}
	if (&model.Python{Requirements: text}).IsPylock() {
		return foreignWheel.ReplaceAllString(text, ""), nil
	}
	if ext := filepath.Ext(path); ext == ".toml" || filepath.Base(path) == "uv.lock" {
		return "", fmt.Errorf("%s is neither a requirements file nor a pylock.toml; "+
			"convert it with `uv export --no-emit-project`", path)
	}
	lines, err := requirementsFile{location: path}.expand(text)
	text = cmp.Or(strings.Join(lines, "\n"), "# no packages")
	if len(text) > model.MaxRequirementsBytes {
		text = model.PackHashes(text)
	}
	return text, err
}

// requirementsFile is a path or URL from which requirements are read.
type requirementsFile struct {
	location    string
	constraints bool // it was named with -c
	depth       int
}

// expand returns the lines of the file's text, without includes and relative paths.
func (f requirementsFile) expand(text string) (lines []string, err error) {
	for _, line := range model.RequirementLines(text) {
		if err := model.CheckRequirementURLs(line); err != nil { // first, because other errors quote the line
			return nil, fmt.Errorf("%s: %w", f.location, err)
		}
		expanded, err := f.expandLine(line)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.location, err)
		}
		lines = append(lines, expanded...)
	}
	return lines, nil
}

func (f requirementsFile) expandLine(line string) (lines []string, err error) {
	options, err := model.PipOptions(line)
	switch {
	case err != nil:
		return nil, err
	case options == nil && f.constraints:
		return []string{model.ConstrainOption + " " + line}, nil
	case options == nil:
		line, err = absolutePackage(line)
		return []string{line}, err
	}
	for _, o := range options {
		switch o.Name {
		case "--requirement", "--constraint":
			if o.Name == "--constraint" && strings.Contains(o.Value, "${") { // the worker has the secret
				return []string{line}, nil
			}
			return f.include(o)
		case "--editable":
			o.Value, err = absolutePackage(o.Value)
			return []string{"-e " + strings.TrimPrefix(o.Value, "-e ")}, err
		case "--find-links":
			o.Value = f.absoluteLinks(o.Value)
		}
		if strings.ContainsAny(o.Value, " \t") && o.Name != model.ConstrainOption {
			o.Value = `"` + o.Value + `"`
		}
		lines = append(lines, strings.TrimSpace(o.Name+" "+o.Value))
	}
	return lines, nil
}

func (f requirementsFile) include(o model.PipOption) ([]string, error) {
	other := requirementsFile{location: f.sibling(o.Value), constraints: o.Name == "--constraint", depth: f.depth + 1}
	readsThisHost := !isRemote(other.location) || strings.Contains(o.Value, "${")
	if isRemote(f.location) && readsThisHost {
		return nil, fmt.Errorf("%s %s: a downloaded file must not read your files or variables; "+
			"include a local copy", o.Name, o.Value)
	}
	if other.depth > maxIncludeDepth {
		return nil, fmt.Errorf("%s includes itself; remove that line", o.Value)
	}
	text, err := readText(expandVariables(other.location))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", o.Name, o.Value, err)
	}
	return other.expand(text)
}

// expandVariables replaces each pipVariable that is set with its value.
func expandVariables(location string) string {
	location = model.ReplaceCredentialVariables(location, func(name string) string {
		return cmp.Or(model.EscapeCredential(os.Getenv(name)), "${"+name+"}")
	})
	return pipVariable.ReplaceAllStringFunc(location, func(reference string) string {
		return cmp.Or(os.Getenv(strings.Trim(reference, "${}")), reference)
	})
}

func isRemote(location string) bool {
	return strings.Contains(location, "://") && !strings.HasPrefix(strings.ToLower(location), "file:")
}

// sibling resolves a location that the file names.
func (f requirementsFile) sibling(location string) string {
	switch {
	case isRemote(f.location) && strings.HasPrefix(location, "/"): // on the same server
		scheme, rest, _ := strings.Cut(f.location, "://")
		server, _, _ := strings.Cut(rest, "/")
		return scheme + "://" + server + location
	case isAbsolute(location):
		return location
	case strings.Contains(f.location, "://"):
		return f.location[:strings.LastIndex(f.location, "/")+1] + location
	}
	return filepath.Join(filepath.Dir(f.location), location)
}

func isAbsolute(location string) bool {
	return filepath.IsAbs(location) || strings.Contains(location, "://") || strings.HasPrefix(location, "${")
}

// absoluteLinks resolves a directory of wheels like pip: beside the file, or else in the current directory.
func (f requirementsFile) absoluteLinks(dir string) string {
	if isAbsolute(dir) {
		return dir
	}
	if _, err := os.Stat(f.sibling(dir)); err == nil {
		dir = f.sibling(dir)
	}
	abs, _ := filepath.Abs(dir) // validation rejects ""
	return abs
}

// absolutePackage resolves a package's relative path in the current directory, like pip. Workers reuse an
// environment while its requirements stay the same. A file therefore gets its hash, and a directory becomes editable.
func absolutePackage(line string) (string, error) {
	m := relativePackage.FindStringSubmatch(line)
	if m == nil {
		return line, nil
	}
	path, err := filepath.Abs(m[1])
	if err != nil {
		return "", err
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("%.120q: %w; submit from the directory in which you run pip", line, err)
	}
	location, extras, rest := (&url.URL{Scheme: "file", Path: path}).String(), m[2], " "+strings.TrimSpace(m[3])
	name := packageName.FindStringSubmatch(filepath.Base(path))
	switch {
	case info.IsDir():
		return strings.TrimSpace("-e " + location + extras + rest), nil
	case name == nil:
		return strings.TrimSpace(location + extras + rest), nil
	}
	digest, err := hashFile(path)
	return strings.TrimSpace(fmt.Sprintf("%s%s @ %s#sha256=%x%s", name[1], extras, location, digest, rest)), err
}

func hashFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	digest := sha256.New()
	_, err = io.Copy(digest, file)
	return digest.Sum(nil), err
}

// readText reads a path or URL.
func readText(location string) (string, error) {
	read := os.ReadFile
	if u, err := url.Parse(location); err == nil && u.Scheme == "file" {
		location = u.Path
	} else if strings.Contains(location, "://") {
		read = download
	}
	data, err := read(location)
	return decodeText(data), err
}

func download(location string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), includeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, errors.New("not a valid URL; set the variables in it")
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server responded with %s", resp.Status)
	}
	return io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxIncludeBytes))
}

// decodeText converts a file to UTF-8. PowerShell redirects output as UTF-16. Older encodings differ from ASCII
// only in comments, so any of them will do.
func decodeText(data []byte) string {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return strings.TrimPrefix(strings.ToValidUTF8(string(data), string(utf8.RuneError)), "\ufeff")
	}
	var units []uint16
	for data = data[2:]; len(data) >= 2; data = data[2:] {
		if unit := order.Uint16(data); unit != 0 { // UTF-32 has the same mark, and a zero after each unit
			units = append(units, unit)
		}
	}
	return string(utf16.Decode(units))
}
