package web

import (
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

// schemaJSON is the recorded API schema. A test fails if a field is removed or changes type.
//
//go:embed schema.json
var schemaJSON []byte

// Schema maps each API path to its response fields and their types. Nested fields have dotted
// names.
type Schema struct {
	Version   int                          `json:"version"`
	Responses map[string]map[string]string `json:"responses"`
}

// CurrentSchema derives the schema from the response types of this build.
func CurrentSchema() Schema {
	s := Schema{Version: model.ViewVersion, Responses: make(map[string]map[string]string)}
	for path, view := range map[string]any{
		"/v1/cluster": model.ClusterView{}, "/v1/masters": MastersView{}, "/v1/workers": WorkersView{}, "/v1/workers/{id}": WorkerDetail{},
		"/v1/apps": AppsView{}, "/v1/apps/{id}": AppDetail{}, "/v1/alarms": AlarmsView{}, "/v1/drivers": DriversView{}, "/v1/drivers/{id}": DriverDetail{}, "/v1/queue": model.WaitingView{}, "/v1/why/{id}": model.Why{}, "/v1/schema": Schema{}, "/json": sparkMaster{},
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

func v1OpenAPI(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = io.WriteString(w, apiv1.OpenAPI)
	return nil
}

func (h *Handler) v1Schema(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = w.Write(schemaJSON)
	return nil
}
