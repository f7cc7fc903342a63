package web

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// noticeServer is a History Server whose event log lacks what the string says.
type noticeServer string

func (s noticeServer) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "text/html;charset=utf-8")
	w.Header().Set(noticeHeader, string(s))
	_, err := io.WriteString(w, `<body class="x">jobs`)
	return w.Result(), err
}

func TestProxy_HistoryPagesSayWhatTheLogLacks(t *testing.T) {
	const banner = `<div id="hearth-notice" class="alert alert-warning mb-0" role="status">&lt;cut&gt;</div>`
	for _, tc := range []struct{ notice, path, want string }{
		{"<cut>", "/history/a/jobs/", `<body class="x">` + banner + "jobs"},
		{"<cut>", "/api/v1/applications", `<body class="x">jobs`},
		{"", "/history/a/jobs/", `<body class="x">jobs`},
	} {
		h, _ := proxyTo(t, "")
		h.cfg.History = func(context.Context, api.Reader, model.JobID) (http.RoundTripper, error) {
			return noticeServer(tc.notice), nil
		}
		w := request(h, http.MethodGet, "/proxy/a"+tc.path, bearer("right"))
		if got := w.Header().Get(noticeHeader); w.Body.String() != tc.want || got != tc.notice {
			t.Errorf("%s: got %q with the notice %q, want %q with %q", tc.path, w.Body, got, tc.want, tc.notice)
		}
	}
}
