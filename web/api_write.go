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
		"POST /v1/drivers": h.v1SubmitDriver, "POST /v1/drivers/{id}/kill": h.v1KillDriver,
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
			plain(w, http.StatusForbidden,
				"browsers may not post to the API: send the request without the headers Origin and Sec-Fetch-Site")
			return
		}
		r = r.Clone(r.Context())
		r.Header.Del("Cookie") // a stolen session must not run code either
		next.ServeHTTP(w, r)
	})
}

// submission is the body of a request that submits work.
type submission interface {
	proto.Message
	GetRequestId() string
}

func readSubmission(w http.ResponseWriter, r *http.Request, in submission) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSubmitBytes))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return fmt.Errorf("%w: the request body exceeds %d bytes; put large files on shared storage",
			model.ErrTooLarge, maxSubmitBytes)
	}
	if err == nil {
		err = protojson.Unmarshal(body, in)
	}
	if err != nil {
		return invalid("request body: %v; it must be a JSON object such as %s, "+
			"with the fields of %s in /v1/openapi.json",
			err, exampleBody, proto.MessageName(in).Name())
	}
	return nil
}

func (h *Handler) v1Submit(w http.ResponseWriter, r *http.Request) error {
	var in apiv1.SubmitRequest
	if err := readSubmission(w, r, &in); err != nil {
		return err
	}
	spec, err := specOf(&in)
	if err != nil {
		return err
	}
	id, err := h.cfg.Actions.Submit(r, h.tokenOf(r), requestID(readerOf(r), h.tokenOf(r), &in), spec)
	if err != nil {
		return err
	}
	if hint := model.SecretHint(spec.Command.Env, nil); hint != "" {
		w.Header().Set("Hearth-Warning", hint)
	}
	return writeJSON(w, &apiv1.AppRef{Id: string(id)})
}

func (h *Handler) v1SubmitDriver(w http.ResponseWriter, r *http.Request) error {
	var in apiv1.SubmitDriverRequest
	if err := readSubmission(w, r, &in); err != nil {
		return err
	}
	s, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return err
	}
	spec, warning, err := driverSpecOf(&in, s.Cluster, s.SparkDefaults)
	if err != nil {
		return err
	}
	id, err := h.cfg.Actions.SubmitDriver(r, h.tokenOf(r), requestID(readerOf(r), h.tokenOf(r), &in), spec)
	if err != nil {
		return err
	}
	if warning != "" {
		w.Header().Set("Hearth-Warning", warning)
	}
	return writeJSON(w, &apiv1.DriverRef{Id: string(id)})
}

// requestID returns the ID by which the FSM deduplicates a submission, or "" if the client set none.
// It covers the user and the whole request, so that a reused request_id never returns other work.
func requestID(who api.Reader, token string, in submission) string {
	if in.GetRequestId() == "" {
		return ""
	}
	data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(in) // protojson has validated the strings
	identity := fmt.Appendf(nil, "%s\x00%s\x00%s\x00%s", who.Principal, token, proto.MessageName(in), data)
	return fmt.Sprintf("http-%x", sha256.Sum256(identity))
}

func checkNoBody(r *http.Request) error {
	if n, _ := r.Body.Read(make([]byte, 1)); n > 0 {
		return invalid("a kill request takes no body")
	}
	return nil
}

func (h *Handler) v1Kill(w http.ResponseWriter, r *http.Request) error {
	if err := checkNoBody(r); err != nil {
		return err
	}
	job, err := h.kill(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, &apiv1.AppRef{Id: string(job)})
}

func (h *Handler) v1KillDriver(w http.ResponseWriter, r *http.Request) error {
	if err := checkNoBody(r); err != nil {
		return err
	}
	driver, err := h.findDriver(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	if err := h.cfg.Actions.KillDriver(r, h.tokenOf(r), driver.ID); err != nil {
		return err
	}
	return writeJSON(w, &apiv1.DriverRef{Id: string(driver.ID)})
}
