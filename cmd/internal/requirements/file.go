package requirements

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

const (
	// maxIncludes bounds the files that one environment includes, because each may include the next several times.
	maxIncludes = 256
	// maxFileBytes bounds a requirements file, and also all the files that it includes.
	maxFileBytes = 1 << 20
	// includeTimeout bounds the download of an included file.
	includeTimeout = time.Minute
)

// pipVariable is the only form of a variable that pip expands.
var pipVariable = regexp.MustCompile(`\$\{[A-Z0-9_]+\}`)

// source says where requirements come from, and so what a local project among them adds to its wheel.
type source int

const (
	usersFile source = iota // its lock and its Python version
	metadata                // the dependencies that it names, because a library's own lock does not count
	lockFile                // nothing, because the lock is complete
)

// requirementsFile is a path or URL from which requirements are read.
type requirementsFile struct {
	reader      *Reader
	location    string
	base        string // of relative packages; as in pip, it is the current directory for a usersFile
	source      source
	constraints bool     // it was named with -c
	parents     []string // the locations of the files that include it
}

// expand returns the lines of the file's text, without includes and local packages.
func (f requirementsFile) expand(ctx context.Context, text string) (lines []string, err error) {
	for _, line := range model.RequirementLines(withPlainSpaces(text)) {
		if err := model.CheckRequirementURLs(line); err != nil { // first, because other errors quote the line
			return nil, fmt.Errorf("%s: %w", f.location, err)
		}
		expanded, err := f.expandLine(ctx, line)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.location, err)
		}
		lines = append(lines, expanded...)
	}
	return lines, nil
}

func (f requirementsFile) expandLine(ctx context.Context, line string) (lines []string, err error) {
	options, err := model.PipOptions(line)
	switch {
	case err != nil:
		return nil, err
	case options == nil && f.constraints:
		return []string{model.ConstrainOption + " " + line}, nil
	case options == nil:
		return f.expandPackage(ctx, "", line)
	}
	for _, o := range options {
		switch o.Name {
		case "--requirement", "--constraint":
			if o.Name == "--constraint" && strings.Contains(o.Value, "${") { // the worker has the secret
				return []string{line}, nil
			}
			return f.include(ctx, o)
		case "--editable":
			return f.expandPackage(ctx, "-e ", o.Value)
		case model.ConstrainOption, model.OverrideOption:
			return []string{line}, nil
		case "--find-links":
			o.Value = f.absoluteLinks(o.Value)
		}
		if strings.ContainsAny(o.Value, " \t") {
			o.Value = `"` + o.Value + `"`
		}
		lines = append(lines, strings.TrimSpace(o.Name+" "+o.Value))
	}
	return lines, nil
}

func (f requirementsFile) include(ctx context.Context, o model.PipOption) ([]string, error) {
	other := f
	other.location, other.constraints = f.sibling(o.Value), o.Name == "--constraint"
	other.parents = append(slices.Clip(f.parents), f.location)
	readsThisHost := !isRemote(other.location) || strings.Contains(o.Value, "${")
	if isRemote(f.location) && readsThisHost {
		return nil, fmt.Errorf("%s %s: a downloaded file must not read your files or variables; "+
			"include a local copy", o.Name, o.Value)
	}
	if slices.Contains(other.parents, other.location) {
		return nil, fmt.Errorf("%s includes itself; remove that line", o.Value)
	}
	text, err := readText(ctx, expandVariables(other.location))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", o.Name, o.Value, err)
	}
	f.reader.includes++
	f.reader.includedBytes += len(text)
	if f.reader.includes > maxIncludes || f.reader.includedBytes > maxFileBytes {
		return nil, fmt.Errorf("%s %s: requirements may include at most %d files with %d MiB in total; merge some",
			o.Name, o.Value, maxIncludes, maxFileBytes>>20)
	}
	return other.expand(ctx, text)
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

// readText reads a path or URL.
func readText(ctx context.Context, location string) (string, error) {
	if u, err := url.Parse(location); err == nil && u.Scheme == "file" {
		location = u.Path
	} else if strings.Contains(location, "://") {
		data, err := download(ctx, location)
		if err != nil {
			return "", err
		}
		return usertext.Decode(data, usertext.HashComment)
	}
	return usertext.ReadFile(location, maxFileBytes, usertext.HashComment)
}

func download(ctx context.Context, location string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, includeTimeout)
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
	return io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxFileBytes))
}
