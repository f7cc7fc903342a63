//go:build linux

package admin

import (
	_ "embed"
	"html/template"
	"net/http"
	"sync"

	"github.com/hearthd/hearth/web/httpserver"
	"github.com/hearthd/hearth/web/static"
	"github.com/hearthd/hearth/web/widget"
)

//go:embed page.html
var pageTemplate string

// statusPage is the input of page.html.
type statusPage struct {
	Title   string // the name of the host
	Version string
	Status  Status
}

// State returns the worker's state in words.
func (p statusPage) State() string {
	switch {
	case p.Status.Stopping:
		return "stopping"
	case p.Status.Restarting:
		return "restarting"
	case p.Status.Leader == "":
		return "no leader"
	}
	return "serving"
}

// servePage returns the handler of the worker's status page. It parses the templates on the first request.
func servePage(cfg HTTPConfig, assets static.Files) http.HandlerFunc {
	page := sync.OnceValue(func() *template.Template {
		return template.Must(widget.Templates(assets).Parse(pageTemplate))
	})
	return func(rw http.ResponseWriter, r *http.Request) {
		s, err := cfg.Worker.Status(r.Context())
		if err != nil {
			httpserver.Plain(rw, http.StatusServiceUnavailable, err.Error())
			return
		}
		data := statusPage{Title: cfg.Hostname, Version: cfg.Version, Status: s}
		if err := widget.Render(rw, http.StatusOK, page(), data); err != nil {
			cfg.Logger.Error("failed to render page", "page", "self", "err", err)
		}
	}
}
