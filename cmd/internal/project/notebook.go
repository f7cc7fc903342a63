package project

import (
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
)

// IsNotebook reports whether name is that of a Jupyter notebook.
func IsNotebook(name string) bool { return strings.EqualFold(path.Ext(name), ".ipynb") }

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

// WithoutOutputs removes the saved results from a notebook, because they often hold private data and tokens. ok is
// false if it cannot find them, as in a file with the markers of a merge conflict, or in the format before version 4.
func WithoutOutputs(data []byte) (cleared []byte, ok bool) {
	var notebook map[string]any
	if json.Unmarshal([]byte(usertext.Lenient(data)), &notebook) != nil {
		return nil, false
	}
	cells, ok := notebook["cells"].([]any)
	if !ok {
		return nil, false
	}
	metadata, _ := notebook["metadata"].(map[string]any)
	delete(metadata, "widgets")
	for _, entry := range cells {
		cell, _ := entry.(map[string]any)
		delete(cell, "outputs")
		if cell["cell_type"] == "code" {
			cell["outputs"], cell["execution_count"] = []any{}, nil
		}
	}
	cleared, _ = json.Marshal(notebook) // it came from JSON
	return cleared, true
}

// MarkBrokenNotebooks leaves out those notebooks of a listing whose outputs cannot be removed. List does not, because
// this reads every notebook, and a session from connect() sends none.
func (r *Rules) MarkBrokenNotebooks(listing Listing) {
	for i, e := range listing {
		if e.LeftOut != "" || !IsNotebook(e.Name) {
			continue
		}
		data, err := usertext.ReadFileBytes(filepath.Join(r.dir, e.Name), MaxNotebookBytes)
		if _, ok := WithoutOutputs(data); err == nil && !ok { // Archive.Write reports the error
			listing[i].LeftOut = BadNotebook
		}
	}
}
