package web

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

// registerWrites adds the POST methods of api.proto.
func (h *Handler) registerWrites() {
	for pattern, f := range map[string]func(http.ResponseWriter, *http.Request) error{
		"POST /v1/apps": h.v1Submit, "POST /v1/apps/{id}/kill": h.v1Kill,
	} {
		h.mux.Handle(pattern, rejectBrowsers(h.admit(h.action(func(w http.ResponseWriter, r *http.Request) error {
			if r.URL.RawQuery != "" {
				return invalid("%s takes no query parameters; see /v1/openapi.json", pattern)
			}
			return f(w, r)
		}))))
	}
}

// rejectBrowsers keeps web pages from running code on the cluster. A same-origin check would not be
// enough: with DNS rebinding, a page shares the origin of a master that requires no credentials.
func rejectBrowsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			plain(w, http.StatusForbidden, "browsers may not post to the API: send the request without the headers Origin and Sec-Fetch-Site")
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (h *Handler) v1Submit(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSubmitBytes))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return fmt.Errorf("%w: the request body exceeds %d bytes; put large files on shared storage", model.ErrTooLarge, maxSubmitBytes)
	}
	var in apiv1.SubmitRequest
	if err == nil {
		err = protojson.Unmarshal(body, &in)
	}
	if err != nil {
		return invalid("request body: %v; it must be a JSON object such as %s, with the fields of SubmitRequest in /v1/openapi.json", err, exampleBody)
	}
	spec, err := specOf(&in)
	if err != nil {
		return err
	}
	id, err := h.cfg.Actions.Submit(r, tokenOf(r), requestID(readerOf(r), tokenOf(r), &in), spec)
	if err != nil {
		return err
	}
	return writeJSON(w, &apiv1.AppRef{Id: string(id)})
}

// requestID returns the ID by which the FSM deduplicates a submission, or "" if the client set none.
// It covers the user and the whole request, so that a reused request_id never returns other work. The
// token keeps it secret: any submitter who sent the same ID over gRPC would get this application.
func requestID(who api.Reader, token string, in *apiv1.SubmitRequest) string {
	if in.GetRequestId() == "" {
		return ""
	}
	data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(in) // protojson has validated the strings
	return fmt.Sprintf("http-%x", sha256.Sum256(append([]byte(who.Principal+"\x00"+token+"\x00"), data...)))
}

func (h *Handler) v1Kill(w http.ResponseWriter, r *http.Request) error {
	if n, _ := r.Body.Read(make([]byte, 1)); n > 0 {
		return invalid("a kill request takes no body")
	}
	app, err := h.findApp(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	if err := h.cfg.Actions.KillApp(r, tokenOf(r), app.ID); err != nil {
		return err
	}
	return writeJSON(w, &apiv1.AppRef{Id: string(app.ID)})
}
