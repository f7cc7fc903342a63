package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/submit"
)

// serverVersion fills a field that Spark's client requires. A master has no Spark version.
const serverVersion = "hearth"

// fields holds strings, Booleans and lists of strings by JSON key.
type fields map[string]any

type response struct {
	code   int
	fields fields
	err    error // of a failure
}

// result returns the response to a request that was processed, with or without success.
func result(action string, success bool, f fields) response {
	f["action"], f["success"] = action, success
	return response{code: http.StatusOK, fields: f}
}

func errorResponse(code int, message string) response {
	return response{code: code, fields: fields{"action": "ErrorResponse", "message": message}}
}

func failure(err error) response {
	code := http.StatusInternalServerError
	switch {
	case submit.Unavailable(err):
		code = http.StatusServiceUnavailable
	case errors.Is(err, model.ErrUnauthenticated):
		code = http.StatusUnauthorized
	case errors.Is(err, model.ErrRejected):
		code = http.StatusForbidden
	case errors.Is(err, model.ErrTooLarge):
		code = http.StatusRequestEntityTooLarge
	case errors.Is(err, model.ErrInvalid):
		code = http.StatusBadRequest
	}
	resp := errorResponse(code, err.Error())
	resp.err = err
	return resp
}

// write uses Spark's layout: sorted keys, one per line, with a space on both sides of the colon.
// Airflow splits lines at " : " instead of parsing the JSON.
func (r response) write(w http.ResponseWriter) {
	r.fields["serverSparkVersion"] = serverVersion
	lines := make([]string, 0, len(r.fields))
	for _, key := range slices.Sorted(maps.Keys(r.fields)) {
		value, _ := json.Marshal(r.fields[key]) //nolint:errchkjson // the types in fields always encode
		lines = append(lines, fmt.Sprintf("  %q : %s", key, safetext.JSON(value)))
	}
	w.Header().Set("Content-Type", "application/json;charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if r.code == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	limit.SetRetryAfter(w.Header(), r.err)
	w.WriteHeader(r.code)
	_, _ = fmt.Fprintf(w, "{\n%s\n}\n", strings.Join(lines, ",\n")) // the client may be gone
}
