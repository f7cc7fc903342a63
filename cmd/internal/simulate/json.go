package simulate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// maxDepth is the maximum nesting depth.
const maxDepth = 32

// object is a JSON object with ordered, case-sensitive, unique keys. encoding/json would accept
// duplicate and miscapitalized keys, so a typo could silently change a scenario.
type object struct {
	names  []string
	values map[string]any
}

// readJSON parses exactly one value into nil, bool, json.Number, string, []any or *object. Errors
// inside a step are of type *StepError.
func readJSON(data []byte) (any, error) {
	r := reader{Decoder: json.NewDecoder(bytes.NewReader(data)), step: noStep}
	r.UseNumber()
	v, err := r.value(0)
	switch {
	case err != nil && r.step != noStep:
		return nil, &StepError{Step: r.step, Err: err}
	case err != nil:
		return nil, err
	}
	if _, err := r.Token(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: trailing data after the scenario", model.ErrInvalid)
	}
	return v, nil
}

// noStep means that the reader is outside the steps array.
const noStep = -1

// reader tracks the current step for error messages.
type reader struct {
	*json.Decoder
	field string // current top-level key
	step  int
}

func (r *reader) value(depth int) (any, error) {
	tok, err := r.Token()
	switch {
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%w: unexpected end of input", model.ErrInvalid)
	case err != nil:
		return nil, fmt.Errorf("%w: not JSON: %w", model.ErrInvalid, err)
	case depth > maxDepth:
		return nil, fmt.Errorf("%w: nesting exceeds %d levels", model.ErrInvalid, maxDepth)
	}
	delim, ok := tok.(json.Delim)
	if !ok {
		return tok, nil
	}
	if delim == '[' {
		return r.list(depth)
	}
	return r.object(depth)
}

func (r *reader) list(depth int) (any, error) {
	list, ofSteps := []any{}, depth == 1 && r.field == "steps"
	for r.More() {
		if ofSteps {
			r.step = len(list)
		}
		v, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	if ofSteps {
		r.step = noStep
	}
	return list, r.end()
}

func (r *reader) object(depth int) (any, error) {
	o := &object{values: make(map[string]any)}
	for r.More() {
		tok, err := r.Token()
		if err != nil {
			return nil, fmt.Errorf("%w: not JSON: %w", model.ErrInvalid, err)
		}
		name, _ := tok.(string)
		if _, twice := o.values[name]; twice {
			return nil, fmt.Errorf("%w: %q appears twice in one object", model.ErrInvalid, name)
		}
		if depth == 0 {
			r.field = name
		}
		v, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		o.names = append(o.names, name)
		o.values[name] = v
	}
	return o, r.end()
}

// end consumes the closing bracket.
func (r *reader) end() error {
	if _, err := r.Token(); err != nil {
		return fmt.Errorf("%w: not JSON: %w", model.ErrInvalid, err)
	}
	return nil
}

// fields reads typed values from an object and records the first error.
type fields struct {
	o     *object
	err   error
	known []string
}

func fieldsOf(v any) *fields {
	o, ok := v.(*object)
	if !ok {
		return &fields{o: &object{}, err: fmt.Errorf("%w: want an object, not %s", model.ErrInvalid, describe(v))}
	}
	return &fields{o: o}
}

func (f *fields) fail(name, format string, args ...any) {
	if f.err == nil {
		f.err = fmt.Errorf("%w: %s: "+format, append([]any{model.ErrInvalid, name}, args...)...)
	}
}

// get returns a value, or nil if it is null or missing.
func (f *fields) get(name string) any {
	if !slices.Contains(f.known, name) {
		f.known = append(f.known, name)
	}
	return f.o.values[name]
}

// done returns the first error. Keys that were never read are reported as unknown.
func (f *fields) done() error {
	for _, name := range f.o.names {
		if f.err == nil && !slices.Contains(f.known, name) {
			f.err = fmt.Errorf("%w: unknown field %q; valid fields are %s",
				model.ErrInvalid, name, strings.Join(f.known, ", "))
		}
	}
	return f.err
}

// need reads a required, non-empty string.
func (f *fields) need(name string) string {
	s := f.text(name, "")
	if s == "" {
		f.fail(name, "is missing or empty")
	}
	return s
}

func (f *fields) text(name, fallback string) string {
	switch v := f.get(name).(type) {
	case nil:
	case string:
		return v
	default:
		f.fail(name, "want a string, not %s", describe(v))
	}
	return fallback
}

func (f *fields) boolean(name string, fallback bool) bool {
	switch v := f.get(name).(type) {
	case nil:
	case bool:
		return v
	default:
		f.fail(name, "want true or false, not %s", describe(v))
	}
	return fallback
}

// number reads an integer of at least low. A missing value yields fallback; the field is required
// if fallback is below low.
func (f *fields) number(name string, low, fallback int64) int64 {
	v := f.get(name)
	if v == nil {
		if fallback < low {
			f.fail(name, "is missing")
		}
		return fallback
	}
	n, err := parseInt(v)
	if err != nil {
		f.fail(name, "%v", err)
	} else if n < low {
		f.fail(name, "%d: must be at least %d", n, low)
	}
	return n
}

// optional is like number, but reports whether the field is present.
func (f *fields) optional(name string, low int64) (n int64, ok bool) {
	if f.get(name) == nil {
		return 0, false
	}
	return f.number(name, low, low), true
}

// cores rejects core counts that the replicated state would truncate.
func (f *fields) cores(name string, n int64) int {
	if n > model.MaxCores {
		f.fail(name, "%d: must be at most %d", n, model.MaxCores)
		return 1
	}
	return int(n)
}

func parseInt(v any) (int64, error) {
	lit, ok := v.(json.Number)
	if !ok {
		return 0, fmt.Errorf("want an integer, not %s", describe(v))
	}
	n, err := strconv.ParseInt(lit.String(), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: must be an integer", lit)
	}
	return n, nil
}

// each calls visit for each member of an optional object.
func (f *fields) each(name string, visit func(key string, v any) error) {
	switch o := f.get(name).(type) {
	case nil:
	case *object:
		for _, key := range o.names {
			if err := visit(key, o.values[key]); err != nil {
				f.fail(name, "%q: %v", key, err)
			}
		}
	default:
		f.fail(name, "want an object, not %s", describe(o))
	}
}

// list returns the elements of an optional array.
func (f *fields) list(name string) []any {
	switch v := f.get(name).(type) {
	case nil:
	case []any:
		return v
	default:
		f.fail(name, "want a list, not %s", describe(v))
	}
	return nil
}

func describe(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case bool:
		return strconv.FormatBool(v)
	case json.Number:
		return "the number " + v.String()
	case string:
		return "the string " + strconv.Quote(v)
	case []any:
		return "a list"
	}
	return "an object"
}
