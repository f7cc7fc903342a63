package uv

import (
	_ "embed" // for go:embed
	"fmt"
	"path"
	"strings"

	"github.com/hearthd/hearth/model"
)

//go:embed overlay.py
var overlaySource string

const installOverlay = `"$uv" pip install -q --no-cache --no-index --no-deps -r wheels.txt
rm ./*.whl
venv/bin/python -I overlay.py`

// Overlay returns the command that installs uploaded wheels in an environment which also sees everything in base, the
// result of Install. An edit to the wheels' code therefore installs no dependency again.
func (t Tool) Overlay(base string, wheels []model.Wheel) Command {
	var list strings.Builder
	for _, w := range wheels {
		fmt.Fprintf(&list, "%s @ ./%s", w.Package(), w.File)
		if w.Marker != "" {
			fmt.Fprintf(&list, " ; %s", w.Marker)
		}
		list.WriteString("\n")
	}
	files := map[string]string{"wheels.txt": list.String(), "base.txt": base, "overlay.py": overlaySource}
	c := t.command(path.Join(base, "bin", "python"), pipFile{}, installOverlay+seal, files)
	c.Wheels = wheels
	return c
}
