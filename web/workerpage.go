package web

import (
	"context"
	"html/template"
	"net/http"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// WorkerSelf is the data shown on a worker's status page.
type WorkerSelf struct {
	ID, Hostname, Version string
	Leader                string // gRPC address, "" without a session
	State                 string // display text
	Cores                 int
	MemoryMiB             int64
	HostUsed              api.UsedView
	Fault                 string // why some use is not measured
	Executors             []WorkerExecutor
}

// WorkerExecutor is an executor that is running or whose exit the leader has not acknowledged.
type WorkerExecutor struct {
	Ref   string // app/number
	State model.ExecutorState
	PID   int
	// Cores and MemoryMiB are allocated.
	Cores     int
	MemoryMiB int64
	Used      api.UsedView
}

// NewWorkerPages serves a worker's status page at "/" and its assets at "/static/".
func NewWorkerPages(self func(context.Context) (WorkerSelf, error), secure bool, log hclog.Logger) http.Handler {
	h := &Handler{cfg: Config{Secure: secure, Logger: log}, static: loadStatic()}
	h.pages = sync.OnceValue(func() map[string]*template.Template { return loadPages(h.static, secure, false) })
	mux := http.NewServeMux()
	mux.Handle("GET /static/{name}", h.static)
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		s, err := self(r.Context())
		if err != nil {
			plain(w, http.StatusServiceUnavailable, err.Error())
			return
		}
		h.render(w, r, http.StatusOK, "self", frame{Title: s.Hostname, Bare: true, Reload: true, Body: s})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Harden(w.Header())
		mux.ServeHTTP(w, r)
	})
}
