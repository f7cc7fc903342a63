package widget

import (
	"bytes"
	"embed"
	"html/template"
	"net/http"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/web/httpserver"
	"github.com/hearthd/hearth/web/static"
)

//go:embed *.html
var templateFS embed.FS

// Templates returns a new set with the templates of this package. The caller adds the template "main", and may
// redefine the blocks in layout.html. It panics if an embedded template is invalid.
func Templates(assets static.Files) *template.Template {
	set := template.New("").Funcs(template.FuncMap{
		"asset":      assets.URL,
		"memory":     Memory,
		"statebadge": StateBadge,
		"usedcores":  UsedCores,
		"usedmemory": UsedMemory,
		"useddisk":   UsedDisk,
	})
	return template.Must(set.ParseFS(templateFS, "*.html"))
}

// Render responds with the layout of page, a set from Templates. data must have the field Title. Render buffers the
// output, so that a template error yields a clean 500. It returns that error for the log.
func Render(w http.ResponseWriter, code int, page *template.Template, data any) error {
	var b bytes.Buffer
	if err := page.ExecuteTemplate(&b, "layout", data); err != nil {
		httpserver.Plain(w, http.StatusInternalServerError, "failed to render page; see the server log")
		return err
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = safetext.NewWriter(w).Write(b.Bytes())
	return nil
}
