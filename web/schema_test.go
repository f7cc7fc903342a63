package web

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
)

var update = flag.Bool("update", false, "update schema.json and docs/reference/metrics.md")

// apiSchema maps each API path to its response fields and their types. Nested fields have dotted
// names.
type apiSchema struct {
	Version   int                          `json:"version"`
	Responses map[string]map[string]string `json:"responses"`
}

// currentSchema derives the schema from the response types of this build.
func currentSchema() apiSchema {
	s := apiSchema{Version: api.ViewVersion, Responses: make(map[string]map[string]string)}
	for path, view := range map[string]any{
		"/v1/cluster":       api.ClusterView{},
		"/v1/masters":       MastersView{},
		"/v1/workers":       WorkersView{},
		"/v1/workers/{id}":  WorkerDetail{},
		"/v1/jobs":          api.JobsResponse{},
		"/v1/jobs/{id}":     JobDetail{},
		"/v1/usage":         api.UsageView{},
		"/v1/alarms":        AlarmsView{},
		"/v1/queues":        api.QueuesView{},
		"/v1/jobs/{id}/why": api.Why{},
		"/v1/schema":        apiSchema{},
		"/json":             sparkMaster{},

		"/v1/schedules":                          api.SchedulesView{},
		"/v1/schedules/{user}/{name}":            ScheduleDetail{},
		"/v1/schedules/{user}/{name}/submission": api.SubmissionView{},
		"/v1/jobs/{id}/submission":               api.SubmissionView{},
		"/v1/webhooks":                           api.WebhooksView{},
	} {
		fields := make(map[string]string)
		schemaOf(reflect.TypeOf(view), "", fields)
		s.Responses[path] = fields
	}
	return s
}

// schemaOf adds the fields of struct t to out.
func schemaOf(t reflect.Type, prefix string, out map[string]string) {
	fields := make(map[string]reflect.Type)
	jsonFields(t, fields)
	for name, ft := range fields {
		kind, nested := jsonType(ft)
		out[prefix+name] = kind
		if nested != nil {
			schemaOf(nested, prefix+name+".", out)
		}
	}
}

// jsonFields collects the fields that encoding/json writes. Outer fields shadow embedded ones.
func jsonFields(t reflect.Type, out map[string]reflect.Type) {
	for _, embedded := range []bool{true, false} {
		for f := range t.Fields() {
			if f.Anonymous != embedded {
				continue
			}
			if embedded {
				jsonFields(f.Type, out)
				continue
			}
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
				out[name] = f.Type
			}
		}
	}
}

// jsonType returns the JSON type name of t and the struct type it contains, if any.
func jsonType(t reflect.Type) (kind string, nested reflect.Type) {
	switch t.Kind() {
	case reflect.Bool:
		return "boolean", nil
	case reflect.String:
		return "string", nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return "integer", nil
	case reflect.Float64:
		return "number", nil
	case reflect.Slice:
		inner, nested := jsonType(t.Elem())
		return "array of " + inner, nested
	case reflect.Map:
		inner, nested := jsonType(t.Elem())
		return "map of " + inner, nested
	case reflect.Struct:
		return "object", t
	case reflect.Pointer:
		return jsonType(t.Elem())
	default:
		panic(fmt.Sprintf("no JSON type for %s", t))
	}
}

func TestSchema_BackwardCompatible(t *testing.T) {
	now := currentSchema()
	if *update {
		data, err := json.MarshalIndent(now, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile("schema.json", append(data, '\n'), 0o600); err != nil {
			t.Fatal(err)
		}
		schemaJSON = append(data, '\n')
	}
	var recorded apiSchema
	if err := json.Unmarshal(schemaJSON, &recorded); err != nil {
		t.Fatal(err)
	}
	for path, fields := range recorded.Responses {
		for name, kind := range fields {
			switch present, found := now.Responses[path][name]; {
			case !found:
				t.Errorf("%s has lost the field %s within version %d", path, name, recorded.Version)
			case present != kind:
				t.Errorf("%s: field %s was %s and is %s now", path, name, kind, present)
			}
		}
	}
	for path, fields := range now.Responses {
		for name := range fields {
			if _, found := recorded.Responses[path][name]; !found {
				t.Errorf("%s: field %s is not in schema.json; run go test ./web -run TestSchema -update", path, name)
			}
		}
	}
	if recorded.Version == 0 || recorded.Version != now.Version {
		t.Errorf("version %d recorded, %d now", recorded.Version, now.Version)
	}
}

func TestSchema_MatchesResponses(t *testing.T) {
	h := handlerOf(waitingFake())
	schema := currentSchema()
	for path, target := range map[string]string{
		"/v1/cluster": "/v1/cluster", "/v1/masters": "/v1/masters", "/v1/workers": "/v1/workers?q=alpha", "/v1/workers/{id}": "/v1/workers/worker-1111111111",
		"/v1/jobs": "/v1/jobs?all", "/v1/jobs/{id}": "/v1/jobs/app-20261130120000-0001", "/v1/alarms": "/v1/alarms",
		"/v1/schema": "/v1/schema", "/json": "/json", "/v1/usage": "/v1/usage",
		"/v1/queues": "/v1/queues", "/v1/jobs/{id}/why": "/v1/jobs/app-20261130120000-0002/why",
		"/v1/schedules": "/v1/schedules", "/v1/webhooks": "/v1/webhooks",
	} {
		var response map[string]any
		if err := json.Unmarshal(request(h, http.MethodGet, target).Body.Bytes(), &response); err != nil {
			t.Errorf("%s: %v", target, err)
			continue
		}
		if response["version"] == nil {
			t.Errorf("%s has no version", target)
		}
		for name, kind := range schema.Responses[path] {
			if strings.Contains(name, ".") {
				continue // only top-level fields are checked
			}
			value, found := response[name]
			if got := jsonKind(value); !found || !strings.HasPrefix(kind, got) {
				t.Errorf("%s: field %s is %s (there: %t); the schema says %s", target, name, got, found, kind)
			}
		}
		for name := range response {
			if schema.Responses[path][name] == "" {
				t.Errorf("%s has the field %s, which the schema lacks", target, name)
			}
		}
	}
}

// jsonKind returns the prefix of the schema type for a decoded value.
func jsonKind(v any) string {
	switch v.(type) {
	case bool:
		return "boolean"
	case string:
		return "string"
	case float64:
		return "integer"
	case []any:
		return "array of "
	case map[string]any:
		return "" // an object or a map
	}
	return "null"
}

func TestSchema_EmbeddedStructs(t *testing.T) {
	fields := currentSchema().Responses["/json"]
	for name, want := range map[string]string{
		"workers": "array of object", "workers.resources": "map of object",
		"workers.coresused": "integer", "workers.cores_allocated": "integer", "resources": "array of map of object",
	} {
		if fields[name] != want {
			t.Errorf("%s: got %q, want %q", name, fields[name], want)
		}
	}
}
