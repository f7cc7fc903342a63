package project

import (
	_ "embed" // for go:embed
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

//go:embed run.py
var runner []byte

// Runner returns the script with which spark-submit runs a module or a notebook. Its arguments are "-m MODULE ARG..."
// or the notebook's path.
func Runner() model.File { return model.File{Name: ".hearth-run.py", Mode: 0o600, Data: runner} }

// NotebookRequirements are the libraries that Runner needs for a notebook.
const NotebookRequirements = "nbclient>=0.7\nipykernel>=6"

// MaxNotebookBytes leaves room for the saved outputs, which are not sent.
const MaxNotebookBytes = 256 << 20

// CheckNotebook fails unless a file is a Jupyter notebook with Python code. It returns that code.
func CheckNotebook(location string) (code string, err error) {
	text, err := usertext.ReadFile(location, MaxNotebookBytes)
	if err != nil {
		return "", err
	}
	var notebook struct {
		Metadata struct{ Kernelspec struct{ Language string } }
		Cells    []struct {
			Type   string          `json:"cell_type"`
			Source json.RawMessage // a text, or a list of lines
		}
	}
	if err := json.Unmarshal([]byte(text), &notebook); err != nil {
		return "", fmt.Errorf("%s is not a Jupyter notebook (%w); open and save it in Jupyter", location, err)
	}
	if language := notebook.Metadata.Kernelspec.Language; language != "" && !strings.EqualFold(language, "python") {
		return "", fmt.Errorf("%s is a notebook for %q, but only Python notebooks can run as jobs", location, language)
	}
	var all strings.Builder
	for _, cell := range notebook.Cells {
		lines := []string{""}
		if json.Unmarshal(cell.Source, &lines[0]) != nil {
			_ = json.Unmarshal(cell.Source, &lines) // nbformat reports anything else
		}
		if cell.Type == "code" {
			all.WriteString(strings.Join(lines, "") + "\n")
		}
	}
	code = all.String()
	if strings.TrimSpace(code) == "" {
		return "", fmt.Errorf("%s has no code to run; save the notebook first", location)
	}
	return code, nil
}

// WithoutOutputs removes the saved results from a notebook, because they often hold private data and tokens. It
// returns anything else unchanged.
func WithoutOutputs(data []byte) []byte {
	var notebook map[string]any
	if json.Unmarshal([]byte(usertext.Lenient(data)), &notebook) != nil {
		return data
	}
	metadata, _ := notebook["metadata"].(map[string]any)
	delete(metadata, "widgets")
	cells, _ := notebook["cells"].([]any)
	for _, entry := range cells {
		if cell, ok := entry.(map[string]any); ok && cell["cell_type"] == "code" {
			cell["outputs"], cell["execution_count"] = []any{}, nil
		}
	}
	cleared, _ := json.Marshal(notebook) // it came from JSON
	return cleared
}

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

// SentFiles returns the local paths of the files that are sent.
func (a *Archive) SentFiles() (paths []string) {
	for _, name := range a.Listing.sentNames() {
		paths = append(paths, filepath.Join(a.Rules.dir, name))
	}
	return paths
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
