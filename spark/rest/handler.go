package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	protocolVersion = "v1"
	// statusUnknownVersion is Spark's own status code for a protocol version it does not support.
	statusUnknownVersion = 468
	// maxBodyBytes leaves room for JSON escapes in the largest driver spec.
	maxBodyBytes = 4 * model.MaxSpecBytes
	// maxUnpacedBytes is the size up to which limit.ConnectionCost also covers the parsing of a body.
	maxUnpacedBytes = 32 << 10
)

// Handler serves the API. It is safe for concurrent use.
type Handler struct {
	Service submit.Service
	// Ready reports whether this master knows a leader.
	Ready func() bool
	// BySubmissionID limits the API to status and kill requests that name a model.SubmissionID.
	BySubmissionID bool
	// User, if set, verifies a token or Spark secret in the local replica, and returns the holder of its
	// share of the connections.
	User func(ctx context.Context, token model.Secret) (limit.User, error)
	// Turns, if set, paces each user's requests.
	Turns *limit.Queue
}

// ServeHTTP implements http.Handler.
func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	if h.BySubmissionID {
		r.Header.Del("Authorization")
		if _, _, action, _ := splitPath(r); action != "status" && action != "kill" {
			// spark-submit falls back from REST to RPC only if the connection fails.
			panic(http.ErrAbortHandler)
		}
	}
	h.route(r).write(w)
}

// splitPath ignores empty segments and anything after the submission ID, like Spark.
func splitPath(r *http.Request) (version, collection, action, id string) {
	segments := append(strings.FieldsFunc(r.URL.Path, func(c rune) bool { return c == '/' }), "", "", "", "")
	return segments[0], segments[1], segments[2], segments[3]
}

func (h Handler) route(r *http.Request) response {
	// Any web page could otherwise run code on the cluster through a visitor's browser.
	if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
		return errorResponse(http.StatusForbidden, "Requests from browsers are not allowed; use spark-submit or curl.")
	}
	version, collection, action, id := splitPath(r)
	if version != protocolVersion && version != "" {
		problem := fmt.Sprintf("Unknown protocol version %.32q; use /v1/submissions.", version)
		resp := errorResponse(statusUnknownVersion, problem)
		resp.fields["highestProtocolVersion"] = protocolVersion
		return resp
	}
	needsID := action == "status" || action == "kill"
	if needsID && id == "" {
		problem := fmt.Sprintf("The submission ID is missing; use /v1/submissions/%s/ID.", action)
		return errorResponse(http.StatusBadRequest, problem)
	}
	request := r.Method + " " + collection + "/" + action
	if request == "POST submissions/create" {
		return h.create(r)
	}
	if err := h.admit(r, bearer(r), r.ContentLength == 0, 0); err != nil {
		return failure(err)
	}
	switch request {
	case "GET submissions/status":
		return h.status(r, id)
	case "POST submissions/kill":
		return h.kill(r, id)
	case "POST submissions/killall":
		if err := h.Service.KillAll(r.Context(), bearer(r)); err != nil {
			return failure(err)
		}
		return result("KillAllSubmissionResponse", true, fields{"message": "Kill request for all drivers submitted"})
	case "POST submissions/clear":
		return result("ClearResponse", false,
			fields{"message": "Hearth does not clear its history on request; " +
				"see the settings history_retention and history_max_records."})
	case "GET submissions/readyz":
		if !h.Ready() {
			return errorResponse(http.StatusServiceUnavailable, "Master is not ready.")
		}
		return result("ReadyzResponse", true, fields{"message": ""})
	}
	return errorResponse(http.StatusBadRequest,
		"Unknown request; under /v1/submissions, use POST create, kill/ID or killall, or GET status/ID or readyz.")
}

// admit waits for the turn of the token's user, who pays cost for the body. It also protects a complete request from
// eviction while it waits for the leader. Until then its body counts as anonymous, because spark-submit's credential
// is in the body. A request without a valid token still goes to the leader, which decides and audits it.
func (h Handler) admit(r *http.Request, token model.Secret, complete bool, cost time.Duration) error {
	host := limit.HostOf(r)
	queuedAs := limit.Stranger(host)
	if h.User != nil && token != "" {
		user, err := h.User(r.Context(), token)
		if err == nil {
			queuedAs = user.Named(host)
		}
		if err == nil && complete {
			_ = limit.AdmitHTTP(r.Context(), user) // see above
		}
	}
	return h.pace(r, queuedAs, cost+limit.ConnectionCost) // Service opens a connection for each request
}

func (h Handler) pace(r *http.Request, user limit.User, cost time.Duration) error {
	turn, err := h.Turns.Wait(r.Context(), user, cost)
	turn.End()
	return err
}

func (h Handler) create(r *http.Request) response {
	body, err := limit.ReadAll(r.Body)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return failure(fmt.Errorf("%w: the request body exceeds %d bytes", model.ErrTooLarge, maxBodyBytes))
	} else if err != nil {
		return failure(fmt.Errorf("%w: read the request body: %w", model.ErrInvalid, err))
	}
	if len(body) > maxUnpacedBytes { // the user is not known before the body is parsed
		if err := h.pace(r, limit.Stranger(limit.HostOf(r)), time.Duration(len(body))*limit.ByteCost); err != nil {
			return failure(err)
		}
	}
	req, unknown, invalid := parseCreate(body)
	token := cmp.Or(bearer(r), req.OwnSecret())
	cost := time.Duration(len(body)) * submit.ByteCost
	if err := cmp.Or(h.admit(r, token, true, cost), invalid); err != nil {
		return failure(err)
	}
	id, message, err := h.Service.Submit(r.Context(), token, "", req)
	if err != nil {
		return failure(err)
	}
	resp := result("CreateSubmissionResponse", true, fields{"submissionId": id, "message": message})
	if len(unknown) > 0 {
		resp.fields["unknownFields"] = unknown
	}
	return resp
}

func (h Handler) status(r *http.Request, id string) response {
	const action = "SubmissionStatusResponse"
	status, err := h.Service.Status(r.Context(), bearer(r), id)
	switch {
	case errors.Is(err, model.ErrNotFound):
		return result(action, false, fields{"submissionId": id})
	case err != nil:
		// Airflow fails its task on a response that has a submissionId but no state. It keeps
		// polling after an ErrorResponse.
		return failure(err)
	}
	f := fields{"submissionId": id, "driverState": status.State}
	if status.WorkerAddr != "" {
		f["workerId"], f["workerHostPort"] = status.Worker, status.WorkerAddr
	}
	if status.Failure != "" {
		f["message"] = "Exception from the cluster:\n" + status.Failure
	}
	return result(action, true, f)
}

func (h Handler) kill(r *http.Request, id string) response {
	err := h.Service.Kill(r.Context(), bearer(r), id)
	message := "Kill request for " + id + " submitted"
	switch {
	case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrEnded):
		message = "Driver " + id + " has already finished or does not exist"
	case err != nil:
		return failure(err)
	}
	return result("KillSubmissionResponse", err == nil, fields{"submissionId": id, "message": message})
}

// bearer returns the unverified token in the Authorization header, if there is one.
func bearer(r *http.Request) model.Secret {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return model.Secret(strings.TrimSpace(token))
}
