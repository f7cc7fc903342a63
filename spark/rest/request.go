package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/submit"
)

const createAction = "CreateSubmissionRequest"

// supportedSeries matches Spark 3.4 and later. Scripts often send an ancient clientSparkVersion
// copied from an example, which Spark ignores.
var supportedSeries = regexp.MustCompile(`^(3\.[4-9]|[4-9]\.\d{1,2})\b`)

// scalar is a JSON string, number or Boolean. Spark accepts all three where it expects a string.
type scalar string

// UnmarshalJSON implements json.Unmarshaler.
func (s *scalar) UnmarshalJSON(data []byte) error {
	switch data[0] {
	case '"', 'n':
		return json.Unmarshal(data, (*string)(s))
	case '[', '{':
		return errors.New("want a string, not an array or object")
	}
	*s = scalar(data)
	return nil
}

// parseCreate parses a CreateSubmissionRequest and lists its unknown fields. Errors wrap
// model.ErrInvalid.
func parseCreate(body []byte) (req submit.Request, unknown []string, err error) {
	var raw map[string]json.RawMessage
	text, err := usertext.Decode(body)
	if err == nil {
		err = json.Unmarshal([]byte(text), &raw)
	}
	if err != nil {
		return req, nil, fmt.Errorf("%w: the request body must be a JSON object: %w", model.ErrInvalid, err)
	}
	var action, version, message string
	var args []scalar
	var props, env map[string]scalar
	known := map[string]any{
		"action": &action, "clientSparkVersion": &version, "message": &message, "appResource": &req.Resource,
		"mainClass": &req.MainClass, "appArgs": &args, "sparkProperties": &props, "environmentVariables": &env,
	}
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		if into, ok := known[name]; !ok {
			unknown = append(unknown, name)
		} else if err := json.Unmarshal(raw[name], into); err != nil {
			return req, nil, fmt.Errorf("%w: field %s: %w", model.ErrInvalid, name, err)
		}
	}
	if action != createAction {
		return req, nil, fmt.Errorf("%w: action %.64q: must be %s", model.ErrInvalid, action, createAction)
	}
	for _, arg := range args {
		req.Args = append(req.Args, string(arg))
	}
	req.Properties, req.Env = stringMap(props), stringMap(env)
	req.User = req.Env["SPARK_USER"]
	if supportedSeries.MatchString(version) {
		req.Version = version
	}
	return req, unknown, nil
}

func stringMap(m map[string]scalar) map[string]string {
	out := make(map[string]string, len(m))
	for key, value := range m {
		out[key] = string(value)
	}
	return out
}
