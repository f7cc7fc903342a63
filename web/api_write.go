package web

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/rpc"
)

// registerWrites adds the POST methods of api.proto.
func (h *Handler) registerWrites() {
	writes := map[string]func(http.ResponseWriter, *http.Request) error{
		"POST /v1/jobs": h.v1Submit, "POST /v1/jobs/{id}/kill": h.v1Kill, "POST /v1/jobs/{id}/rerun": h.v1Rerun,
		"POST /v1/schedules": h.v1SetSchedule, "POST /v1" + schedulePattern + "/run": h.v1RunSchedule,
	}
	for _, action := range scheduleActions() {
		writes["POST /v1"+schedulePattern+"/"+string(action)] = h.v1ChangeSchedule(action)
	}
	for pattern, f := range writes {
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
			writeError(w, r, fmt.Errorf("%w: browsers may not post to the API: "+
				"send the request without the headers Origin and Sec-Fetch-Site", model.ErrRejected))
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

// readRequest parses the body into in. The error quotes example.
func readRequest(w http.ResponseWriter, r *http.Request, in submission, example string) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSubmitBytes))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return fmt.Errorf("%w: the request body exceeds %d bytes; put large files on shared storage",
			model.ErrTooLarge, maxSubmitBytes)
	}
	var text string
	if err == nil {
		text, err = usertext.Decode(body)
	}
	if err == nil {
		err = protojson.Unmarshal([]byte(text), in)
	}
	if err != nil {
		return invalid("request body: %v; it must be a JSON object such as %s, "+
			"with the fields of %s in /v1/openapi.json",
			err, example, proto.MessageName(in).Name())
	}
	return nil
}

// readOptionalRequest is like readRequest for a body that may be empty, because it has only request_id.
func readOptionalRequest(w http.ResponseWriter, r *http.Request, in submission) error {
	body := bufio.NewReader(r.Body)
	if _, err := body.Peek(1); errors.Is(err, io.EOF) {
		return nil
	}
	r.Body = io.NopCloser(body)
	return readRequest(w, r, in, `{"request_id": "retry-42"}`)
}

func setWarning(w http.ResponseWriter, warnings ...string) {
	warnings = slices.DeleteFunc(warnings, func(text string) bool { return text == "" })
	if len(warnings) > 0 {
		w.Header().Set("Hearth-Warning", strings.Join(warnings, "; "))
	}
}

func (h *Handler) v1Submit(w http.ResponseWriter, r *http.Request) error {
	var in apiv1.SubmitRequest
	if err := readRequest(w, r, &in, exampleBody); err != nil {
		return err
	}
	spec, warning, err := h.submittedJob(&in)
	if err != nil {
		return err
	}
	resp, err := write(h, r, requestID(readerOf(r), h.tokenOf(r), &in), rpc.MasterClient.SubmitJob, spec)
	if err != nil {
		return err
	}
	setWarning(w, warning, resp.Warning)
	return writeJSON(w, &apiv1.JobRef{Id: string(resp.Job)})
}

// submittedJob calls specOf with the cluster's current masters and defaults.
func (h *Handler) submittedJob(in *apiv1.SubmitRequest) (_ model.JobSpec, warning string, _ error) {
	if in.GetSpark() == nil { // only Spark needs a snapshot, which is costly on a busy master
		return specOf(in, api.ClusterView{}, nil)
	}
	s, err := h.cfg.Cache.Snapshot()
	if err != nil {
		return model.JobSpec{}, "", err
	}
	return specOf(in, s.Cluster, s.SparkDefaults)
}

func (h *Handler) v1Rerun(w http.ResponseWriter, r *http.Request) error {
	var in apiv1.RerunRequest
	if err := readOptionalRequest(w, r, &in); err != nil {
		return err
	}
	if in.GetId() != "" {
		return invalid("id belongs in the path, not in the body")
	}
	in.Id = r.PathValue("id")
	req := api.RerunRequest{ID: model.JobID(in.GetId()), Only: in.GetOnly()}
	resp, err := write(h, r, requestID(readerOf(r), h.tokenOf(r), &in), rpc.MasterClient.Rerun, req)
	if err != nil {
		return err
	}
	return writeJSON(w, &apiv1.JobRef{Id: string(resp.ID)})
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

func checkNoBody(r *http.Request, action string) error {
	if n, _ := r.Body.Read(make([]byte, 1)); n > 0 {
		return invalid("a %s request takes no body", action)
	}
	return nil
}

func (h *Handler) v1Kill(w http.ResponseWriter, r *http.Request) error {
	if err := checkNoBody(r, "kill"); err != nil {
		return err
	}
	job, err := h.kill(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	return writeJSON(w, &apiv1.JobRef{Id: string(job)})
}
