package openapitest

import (
	"cmp"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

// Document is the part of the OpenAPI document that tests need.
type Document struct {
	Paths map[string]map[string]struct {
		Parameters []struct{ Name, In string }
		Responses  map[string]struct{ Schema Schema }
	}
	Definitions map[string]struct{ Properties map[string]Schema }
}

// Schema is the type of a field or a response.
type Schema struct {
	Type                 string
	Ref                  string `json:"$ref"`
	Items                *Schema
	AdditionalProperties *Schema
}

func (s Schema) message() string { return strings.TrimPrefix(s.Ref, "#/definitions/") }

// String describes the type, as in "list of Job".
func (s Schema) String() string {
	switch {
	case s.Items != nil:
		return "list of " + s.Items.String()
	case s.AdditionalProperties != nil:
		return "map to " + s.AdditionalProperties.String()
	}
	return cmp.Or(s.message(), s.Type)
}

// Load parses the document of this build.
func Load(t testing.TB) (doc Document) {
	t.Helper()
	if err := json.Unmarshal([]byte(apiv1.OpenAPI), &doc); err != nil || len(doc.Paths) == 0 {
		t.Fatalf("the OpenAPI document has %d paths: %v", len(doc.Paths), err)
	}
	return doc
}

// Responses maps each route, such as "GET /v1/jobs", to the message of its response, or to "" for plain text.
func (d Document) Responses() map[string]string {
	messages := map[string]string{}
	for path, methods := range d.Paths {
		for method, operation := range methods {
			messages[strings.ToUpper(method)+" "+path] = operation.Responses["200"].Schema.message()
		}
	}
	return messages
}

// Check reports each field of a message that the JSON of view's type lacks, or has with another type.
func (d Document) Check(t testing.TB, message string, view any) {
	t.Helper()
	if _, known := d.Definitions[message]; !known || view == nil {
		t.Fatalf("cannot compare the message %q with %T", message, view)
	}
	d.check(t, message, Schema{Ref: message}, reflect.TypeOf(view))
}

func (d Document) check(t testing.TB, path string, want Schema, got reflect.Type) {
	t.Helper()
	if got == nil {
		t.Errorf("%s is documented, but is not in the JSON", path)
		return
	}
	value := reflect.Zero(got)
	scalars := map[string]bool{
		"string": got.Kind() == reflect.String, "boolean": got.Kind() == reflect.Bool,
		"integer": value.CanInt(), "number": value.CanInt() || value.CanFloat(),
	}
	switch {
	case got.Kind() == reflect.Pointer:
		d.check(t, path, want, got.Elem())
	case got.Kind() == reflect.Slice && want.Items != nil:
		d.check(t, path, *want.Items, got.Elem())
	case got.Kind() == reflect.Map && want.AdditionalProperties != nil:
		d.check(t, path, *want.AdditionalProperties, got.Elem())
	case got.Kind() == reflect.Struct && want.Ref != "":
		for name, field := range d.Definitions[want.message()].Properties {
			d.check(t, path+"."+name, field, Field(got, name))
		}
	case !scalars[want.Type]:
		t.Errorf("%s is documented as %s, but is a %s", path, want, got)
	}
}

// Field returns the type of the JSON field at a path such as "servers.own", or nil if there is none.
func Field(t reflect.Type, path string) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	first, rest, nested := strings.Cut(path, ".")
	for _, f := range reflect.VisibleFields(t) {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case name == first && nested:
			return Field(f.Type, rest)
		case name == first:
			return f.Type
		}
	}
	return nil
}

// Outputs reads the table in compatibility.md. It maps each command to what its -o json promises: the name of a
// message, or paths that begin with a dot.
func Outputs(t testing.TB, file string) map[string][]string {
	t.Helper()
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	outputs := map[string][]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `(.*)` \\| `(.*)` \\|$").FindAllStringSubmatch(string(page), -1) {
		for command := range strings.SplitSeq(row[1], "`, `") {
			outputs[command] = append(outputs[command], strings.Split(row[2], "`, `")...)
		}
	}
	if len(outputs) == 0 {
		t.Fatalf("%s has no table of commands", file)
	}
	return outputs
}
