package model

import (
	"reflect"
	"strings"
	"testing"
)

// Masters of all versions and architectures must compute these values.
func TestSizeOf_HasFixedCosts(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		spec JobSpec
		want int64
	}{
		"nothing":            {JobSpec{Executors: 5}, 0},
		"empty, but not nil": {JobSpec{Prefer: map[string]string{}, ProcessSpec: ProcessSpec{Files: make([]File, 0, 9)}}, 0},
		"a string":           {JobSpec{Name: strings.Repeat("a", 17)}, 32},
		"empty strings":      {JobSpec{Spark: &SparkSpec{Args: make([]string, 1000)}}, 256 + 16_000},
		"a file":             {JobSpec{ProcessSpec: ProcessSpec{Files: []File{{Name: "a", Data: make([]byte, 160)}}}}, 96 + 16 + 160},
		"a label":            {JobSpec{Prefer: map[string]string{"a": ""}}, 64 + 8*32 + 16},
	} {
		if got := SizeOf(&tc.spec); got != tc.want {
			t.Errorf("%s: got %d bytes, want %d", name, got, tc.want)
		}
	}
}

// A field of a kind that SizeOf does not follow would be free, and a message that it measures would let masters of
// different versions disagree.
func TestSizeOf_KnowsEveryFieldOfTheRecords(t *testing.T) {
	t.Parallel()
	var visit func(path string, typ reflect.Type)
	visit = func(path string, typ reflect.Type) {
		switch kind := typ.Kind(); {
		case isScalar(typ), kind == reflect.String:
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			visit(path, typ.Elem())
		case kind == reflect.Struct:
			for field := range typ.Fields() {
				if field.Tag.Get("size") != "" {
					continue
				}
				if field.Name == "Reason" || field.Name == "FirstFailure" {
					t.Errorf("%s.%s is a message, and needs a size tag", path, field.Name)
				}
				visit(path+"."+field.Name, field.Type)
			}
		default:
			t.Errorf("%s: SizeOf does not measure the kind %s", path, kind)
		}
	}
	for _, record := range []any{Job{}, JobSpec{}, NamedJob{}, HistoryRecord{}} {
		visit(reflect.TypeOf(record).Name(), reflect.TypeOf(record))
	}
}
