package web

import (
	"context"
	"errors"
	"html/template"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/metrics"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/web/httpserver"
	"github.com/hearthd/hearth/web/static"
)

// Config configures a master's Handler.
type Config struct {
	Source Source
	// Cache caches Source.Snapshot and is shared with package exporter.
	Cache *SnapshotCache
	// Metrics serves /metrics.
	Metrics http.Handler
	// Gate authenticates requests, except health checks and static files. If it is nil, all
	// requests are allowed.
	Gate Gate
	// SignOn is nil if single sign-on is off. It needs a Gate and Secure.
	SignOn SignOn
	// Actions changes the cluster.
	Actions Actions
	// Proxy is nil if the reverse proxy is disabled.
	Proxy *ProxyConfig
	// History, if set, returns the History Server of a finished application, which it starts if necessary. It
	// returns a WaitingError until that is ready, model.ErrRejected unless who may read the application, and
	// model.ErrNotFound if it can have none.
	History func(ctx context.Context, who api.Reader, id model.JobID) (http.RoundTripper, error)
	// Audit, if set, queues an audit event.
	Audit func(model.AuditLine)
	// Profiles is nil if pprof is disabled.
	Profiles *ProfileConfig
	// SparkAddr is the advertised host:port of the Spark gateway, or empty if it is closed.
	SparkAddr string
	// ConnectAddr is the host:port of Spark Connect for notebooks, or empty if it is off.
	ConnectAddr string
	// PublicURL is the address of a load balancer or public name for the web UI, or empty.
	PublicURL string
	// Secure is set if the listener uses TLS. It affects links and cookies.
	Secure bool
	Logger hclog.Logger
	// Limited is told when a limit refuses a request.
	Limited limit.Observer
}

// Handler serves a master's web UI, JSON API, metrics and health checks.
type Handler struct {
	cfg    Config
	pages  func() map[string]*template.Template // parsed on first use
	static static.Files
	mux    *http.ServeMux
	ended  endedCache
	failed failedCache

	requests, scrapes, logs, follows, bodies, actions, proxied, signIns *limit.Pool

	turns *limit.Queue
}

// New returns a Handler for cfg.
func New(cfg Config) *Handler {
	h := &Handler{
		cfg: cfg, static: static.Load(),
		requests: limit.NewPool("HTTP requests", maxRequests, cfg.Limited),
		scrapes:  limit.NewPool("scrapes", metrics.MaxScrapes, cfg.Limited),
		logs:     limit.NewPool("HTTP log reads", maxLogReads, cfg.Limited),
		follows:  limit.NewPool("HTTP log streams", maxLogStreams, cfg.Limited),
		bodies:   limit.NewPool("HTTP request bodies", maxBodies, cfg.Limited),
		actions:  limit.NewPool("HTTP changes", maxActions, cfg.Limited),
		proxied:  limit.NewPool("proxied requests", maxProxied, cfg.Limited),
		signIns:  limit.NewPool("sign-in requests", maxSignIns, cfg.Limited),
		turns:    limit.NewQueue("HTTP requests", cfg.Limited),
	}
	h.pages = sync.OnceValue(func() map[string]*template.Template {
		return loadPages(h.static, cfg.Secure, cfg.Proxy != nil)
	})
	h.mux = http.NewServeMux()
	h.registerPublic()
	h.registerSignOn()
	h.registerPages()
	h.registerProtected()
	h.registerActions()
	h.registerWrites()
	h.registerProfiles()
	h.mux.HandleFunc("GET /proxy/{id}/{path...}", h.proxyOnMainPort)
	h.post("/proxy/{id}/{path...}", http.HandlerFunc(h.proxyOnMainPort))
	return h
}

func (h *Handler) registerPublic() {
	h.mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		httpserver.Plain(w, http.StatusOK, "ok")
	})
	h.mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if why := h.cfg.Source.Unready(); why != "" {
			httpserver.Plain(w, http.StatusServiceUnavailable, why)
			return
		}
		httpserver.Plain(w, http.StatusOK, "ready")
	})
	h.mux.Handle("GET /static/{name}", h.static)
	h.mux.HandleFunc("GET /login", h.loginForm)
	h.post("/login", http.HandlerFunc(h.login))
	h.post("/logout", http.HandlerFunc(h.logout))
}

// snapshotFunc is a handler that needs the cluster's state. The snapshot hides nothing, so the handler must pass
// each of its jobs and drivers through the Reader before it shows them.
type snapshotFunc func(w http.ResponseWriter, r *http.Request, s *Snapshot) error

func (h *Handler) withSnapshot(f snapshotFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		s, err := h.cfg.Cache.Snapshot()
		if err != nil {
			return err
		}
		return f(w, r, s)
	}
}

// registerPages adds the web UI.
func (h *Handler) registerPages() {
	for pattern, f := range map[string]snapshotFunc{
		"GET /{$}":                        h.overview,
		"GET /banner":                     h.banner,
		"GET /jobs":                       h.jobs,
		"GET /jobs/{id}":                  h.job,
		"GET /app/{$}":                    h.sparkAppPage,
		"GET /schedules":                  h.schedules,
		"GET " + schedulePattern:          h.schedule,
		"GET " + pipelinePattern:          h.pipeline,
		"GET " + pipelinePattern + "/run": h.runDialog,
		"GET /workers":                    h.workers,
		"GET /workers/{id}":               h.worker,
		"GET /queues":                     h.queues,
		"GET /usage":                      h.usage,
		"GET /masters":                    h.masters,
	} {
		h.mux.Handle(pattern, h.admit(h.bounded(h.withSnapshot(f))))
	}
	// The other pages wait for the leader or for workers, so they must not hold the slots that those above need.
	h.mux.Handle("GET /secrets", h.admit(h.limited(h.actions, h.withSnapshot(h.secrets))))
	h.mux.Handle("GET /users", h.admit(h.limited(h.actions, h.withSnapshot(h.users))))
	h.mux.Handle("GET /logs/{job}/{executor}/{stream}", h.admit(h.readingLog(h.logPage)))
	h.mux.Handle("GET /logs/{job}/{executor}/{stream}/search", h.admit(h.readingLog(h.inTurn(h.searchLog))))
	h.mux.Handle("GET /logs/{job}/{executor}/{stream}/find", h.admit(h.readingLog(h.inTurn(h.findInLog))))
	h.mux.Handle("GET /jobs/{id}/slow", h.admit(h.readingLog(h.slowNotes)))
	h.mux.Handle("GET /jobs/{id}/search", h.admit(h.limitedTaking(h.logs, searchReads, h.inTurn(h.searchJob))))
}

func (h *Handler) registerProtected() {
	route := func(pattern string, f snapshotFunc) { h.mux.Handle(pattern, h.admit(h.bounded(h.withSnapshot(f)))) }
	route("GET /json", h.sparkJSON)
	route("GET /json/{$}", h.sparkJSON)
	route("GET /json/{field}", h.sparkJSON)
	route("GET /metrics/master/json", h.sparkMetrics)
	route("GET /metrics/master/json/{$}", h.sparkMetrics)
	route("GET /v1/cluster", h.v1Cluster)
	route("GET /v1/masters", h.v1Masters)
	route("GET /v1/workers", h.v1Workers)
	route("GET /v1/workers/{id}", h.v1Worker)
	route("GET /v1/jobs", h.v1Jobs)
	route("GET /v1/jobs/{id}", h.v1Job)
	route("GET /v1/jobs/{id}/why", h.v1Why)
	route("GET /v1/jobs/{id}/submission", h.v1JobSubmission)
	route("GET /v1/schedules", h.v1Schedules)
	route("GET /v1"+schedulePattern, h.v1Schedule)
	route("GET /v1"+schedulePattern+"/submission", h.v1ScheduleSubmission)
	route("GET /v1/queues", h.v1Queues)
	route("GET /v1/usage", h.v1Usage)
	route("GET /v1/alarms", h.v1Alarms)
	h.mux.Handle("GET /v1/openapi.json", h.admit(h.bounded(v1OpenAPI)))
	// This read waits for the leader, so it must not hold one of the slots that pages need.
	h.mux.Handle("GET /v1/webhooks", h.admit(h.limited(h.actions, h.v1Webhooks)))
	h.mux.Handle("GET /v1/logs/{job}/{executor}/{stream}", h.admit(http.HandlerFunc(h.v1Logs)))
	if h.cfg.Metrics != nil {
		scrape := func(w http.ResponseWriter, r *http.Request) error {
			h.cfg.Metrics.ServeHTTP(w, r)
			return nil
		}
		h.mux.Handle("GET /metrics", h.admit(h.limited(h.scrapes, h.inTurn(scrape))))
	}
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.hardened(http.HandlerFunc(h.route)).ServeHTTP(w, r)
}

// hardened sets the security headers and the write deadline before it calls next.
func (h *Handler) hardened(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		httpserver.Harden(w.Header())
		// Disconnect slow clients. Log streams extend this deadline.
		err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
		if err != nil && !errors.Is(err, http.ErrNotSupported) {
			h.cfg.Logger.Debug("failed to set write deadline", "err", err)
		}
		next.ServeHTTP(w, r)
	})
}

// handlerFunc is a handler that leaves the response to its error to the caller.
type handlerFunc func(http.ResponseWriter, *http.Request) error

// bounded runs f in the user's turn, limits the number of concurrent requests and converts errors to responses.
func (h *Handler) bounded(f handlerFunc) http.Handler {
	return h.limited(h.requests, h.inTurn(f))
}

// limited runs f within the user's share of slots.
func (h *Handler) limited(slots *limit.Pool, f handlerFunc) http.Handler {
	return h.limitedTaking(slots, 1, f)
}

// limitedTaking is like limited for a request that takes n slots.
func (h *Handler) limitedTaking(slots *limit.Pool, n int, f handlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		release, err := slots.WaitBriefly(r.Context(), limit.UserFrom(r.Context()), n)
		if err == nil {
			defer release()
			err = f(w, r)
		}
		if err != nil {
			h.fail(w, r, err)
		}
	})
}

// fail writes an error as HTML for browsers and otherwise as writeError does.
func (h *Handler) fail(w http.ResponseWriter, r *http.Request, err error) {
	code := statusOf(err)
	if code == http.StatusInternalServerError {
		h.cfg.Logger.Warn("HTTP request failed", "path", r.URL.Path, "err", err)
	}
	if !wantsPage(r) || code == http.StatusTooManyRequests { // a refusal must cost less than a page
		writeError(w, r, err)
		return
	}
	body := errorBody{Code: code, Text: sentenceOf(err)}
	if refused, ok := errors.AsType[refusedError](err); ok {
		body.Back = refused.back
		if code < http.StatusInternalServerError { // otherwise the change may have been made
			body.Heading = refused.heading
		}
	}
	f := frame{Title: http.StatusText(code), Body: body}
	if readerOf(r).Role != model.RoleNone {
		f.Snap, _ = h.cfg.Cache.Snapshot() // for the banner, which may explain the error
	}
	h.render(w, r, code, "error", f)
}

func statusOf(err error) int {
	switch api.CodeOf(err) {
	case api.CodeUnauthenticated:
		return http.StatusUnauthorized
	case api.CodeNotFound, api.CodeUnknownJob:
		return http.StatusNotFound
	case api.CodeInvalid:
		return http.StatusBadRequest
	case api.CodeTooLarge:
		return http.StatusRequestEntityTooLarge
	case api.CodeConflict:
		return http.StatusConflict
	case api.CodeRejected:
		return http.StatusForbidden
	case api.CodeOverloaded:
		return http.StatusTooManyRequests
	case api.CodeUnavailable, api.CodeOutcomeUnknown, api.CodeTimeout, api.CodeCanceled:
		return http.StatusServiceUnavailable
	default:
		return http.StatusInternalServerError
	}
}

// writeError responds with err: as JSON in the HTTP API, and otherwise as plain text.
func writeError(w http.ResponseWriter, r *http.Request, err error) {
	limit.SetRetryAfter(w.Header(), err)
	if !strings.HasPrefix(r.URL.Path, "/v1/") {
		httpserver.Plain(w, statusOf(err), err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(statusOf(err))
	_ = api.WriteError(w, api.CodeOf(err), err.Error()) // the client has gone
}
