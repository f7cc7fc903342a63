package flood

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// serial stands for an element's position in the sample of a list or map, so that the copies are distinct.
const serial = "000000"

// maxUnits limits the product of a shape's sizes. No port accepts more than 1 MiB from a user.
const maxUnits = 1 << 20

// A shape is one way to enlarge one field of a request. It has a size for each level of nesting, innermost
// first. For example, "Files[].Data" with the sizes 240 and 60 means 60 files of 240 bytes each.
type shape struct {
	name   string
	levels int
	number bool // it makes a number larger, and not the request
	grow   func(v reflect.Value, sizes []int)
}

// shapesOf returns the shapes of every exported field of v, at any depth.
func shapesOf(v reflect.Value) []shape {
	switch kind := v.Kind(); {
	case isText(v):
		return []shape{{levels: 1, grow: func(v reflect.Value, sizes []int) { setText(v, textOf(v)+strings.Repeat("x", sizes[0])) }}}
	case v.CanInt():
		return []shape{{levels: 1, number: true, grow: func(v reflect.Value, sizes []int) { v.SetInt(int64(sizes[0])) }}}
	case kind == reflect.Interface && !v.IsNil():
		return within("", v, reflect.Value.Elem)
	case kind == reflect.Pointer:
		return within("", v, allocate)
	case kind == reflect.Struct:
		var shapes []shape
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() {
				shapes = append(shapes, within("."+field.Name, v, func(v reflect.Value) reflect.Value { return v.Field(i) })...)
			}
		}
		return shapes
	case kind == reflect.Slice || kind == reflect.Map:
		return collectionShapes(v)
	}
	return nil
}

// within returns the shapes of one part of v as shapes of v.
func within(name string, v reflect.Value, part func(reflect.Value) reflect.Value) (shapes []shape) {
	for _, inner := range shapesOf(part(v)) {
		outer := inner
		outer.name = name + inner.name
		outer.grow = func(v reflect.Value, sizes []int) { inner.grow(part(v), sizes) }
		shapes = append(shapes, outer)
	}
	return shapes
}

func allocate(pointer reflect.Value) reflect.Value {
	if pointer.IsNil() {
		pointer.Set(reflect.New(pointer.Type().Elem()))
	}
	return pointer.Elem()
}

// collectionShapes returns the shapes of a list or map: many empty elements, many copies of its sample, and
// many copies of each enlarged sample. Numbers in it are not enlarged, because that adds few bytes.
func collectionShapes(v reflect.Value) []shape {
	repeat := func(name string, levels int, change func(e element, sizes []int)) shape {
		return shape{name: name, levels: levels + 1, grow: func(v reflect.Value, sizes []int) {
			e := takeSample(v)
			change(e, sizes[:levels])
			if v.Kind() == reflect.Slice {
				v.Grow(sizes[levels])
			}
			for i := range sizes[levels] {
				e.addCopy(v, i)
			}
		}}
	}
	shapes := []shape{
		repeat("[empty]", 0, func(e element, _ []int) { e.clear() }),
		repeat("[]", 0, func(element, []int) {}),
	}
	sample := takeSample(v)
	if sample.key.Kind() == reflect.String {
		long := shapesOf(sample.key)[0]
		shapes = append(shapes, repeat("[key]", 1, func(e element, sizes []int) { long.grow(e.key, sizes) }))
	}
	for _, inner := range shapesOf(sample.value) {
		if inner.number {
			continue
		}
		shapes = append(shapes, repeat("[value]"+inner.name, inner.levels, func(e element, sizes []int) { inner.grow(e.value, sizes) }))
	}
	return shapes
}

// element is a settable element of a map, or of a list, where key is the zero Value.
type element struct{ key, value reflect.Value }

// takeSample removes and returns the last element of a list, or the element with the greatest key of a
// map. It makes one up if there is none.
func takeSample(v reflect.Value) element {
	e := element{value: reflect.New(v.Type().Elem()).Elem()}
	if v.Kind() == reflect.Map {
		e.key = reflect.New(v.Type().Key()).Elem()
	}
	switch {
	case v.Len() == 0:
		if v.Kind() == reflect.Map {
			v.Set(reflect.MakeMap(v.Type()))
		}
		makeUp(e.key)
		makeUp(e.value)
	case v.Kind() == reflect.Map:
		e.key.Set(slices.MaxFunc(v.MapKeys(), func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }))
		e.value.Set(v.MapIndex(e.key))
		if isText(e.key) && !strings.Contains(e.key.String(), serial) { // it is no sample, so it stays
			makeUp(e.key)
		}
		v.SetMapIndex(e.key, reflect.Value{})
	default:
		e.value.Set(v.Index(v.Len() - 1))
		v.SetLen(v.Len() - 1)
	}
	return e
}

func makeUp(v reflect.Value) {
	switch {
	case isText(v):
		setText(v, "a"+serial)
	case v.CanInt():
		v.SetInt(1)
	case v.Kind() == reflect.Pointer:
		allocate(v)
	}
}

// clear makes e as small as it can be on the wire.
func (e element) clear() {
	if e.key.Kind() == reflect.String {
		e.key.SetString(serial)
	}
	if e.value.Kind() == reflect.Pointer {
		e.value.Elem().SetZero()
	} else if !e.value.CanInt() { // an amount of zero may be left out
		e.value.SetZero()
	}
}

// addCopy adds the i-th copy of e to the list or map v.
func (e element) addCopy(v reflect.Value, i int) {
	if v.Kind() == reflect.Slice {
		v.SetLen(v.Len() + 1)
		v.Index(v.Len() - 1).Set(numbered(e.value, i))
		return
	}
	key := numbered(e.key, i)
	if key.CanInt() {
		key = reflect.ValueOf(key.Int() + int64(i)).Convert(key.Type())
	}
	v.SetMapIndex(key, numbered(e.value, i))
}

// numbered returns v with i in place of serial, in v itself or in the fields of the struct that it points to.
func numbered(v reflect.Value, i int) reflect.Value {
	switch {
	case isText(v) && v.Len() > 0:
		out := reflect.New(v.Type()).Elem()
		setText(out, strings.Replace(textOf(v), serial, strconv.Itoa(100_000+i), 1))
		return out
	case v.Kind() == reflect.Pointer && !v.IsNil() && v.Elem().Kind() == reflect.Struct:
		out := reflect.New(v.Type().Elem())
		for f := range v.Elem().NumField() {
			if field := out.Elem().Field(f); field.CanSet() {
				field.Set(numbered(v.Elem().Field(f), i))
			}
		}
		return out
	}
	return v
}

func isText(v reflect.Value) bool {
	return v.Kind() == reflect.String || (v.IsValid() && v.Type() == reflect.TypeFor[[]byte]())
}

func textOf(v reflect.Value) string { return v.Convert(reflect.TypeFor[string]()).String() }

func setText(v reflect.Value, text string) { v.Set(reflect.ValueOf(text).Convert(v.Type())) }

// An input is a shape with its sizes. The zero input leaves a request as it is.
type input struct {
	shape
	sizes []int
}

func (in input) String() string { return fmt.Sprint(strings.TrimPrefix(in.name, "."), in.sizes) }

// apply enlarges a request, which must be a pointer, and returns it.
func (in input) apply(request any) any {
	if in.grow != nil {
		in.grow(reflect.ValueOf(request), in.sizes)
	}
	return request
}

// largest returns the largest input of shape s that is accepted, to within a factor of two for each size. The
// sizes that it tries are 15 times a power of two, which leaves the sample some room below the usual limits.
func largest(s shape, accepted func(input) bool) (_ input, ok bool) {
	best, units := input{s, slices.Repeat([]int{1}, s.levels)}, 1
	for level := range s.levels {
		try := func(size int) bool {
			larger := input{s, slices.Clone(best.sizes)}
			larger.sizes[level] = size
			if units*size > maxUnits || !accepted(larger) {
				return false
			}
			best, ok = larger, true
			return true
		}
		if !try(15) {
			continue
		}
		for grew := true; grew; {
			grew = try(best.sizes[level] * 16)
		}
		try(best.sizes[level] * 4)
		try(best.sizes[level] * 2)
		units *= best.sizes[level]
	}
	return best, ok
}

func TestShapes_FindLargestInputOfEveryField(t *testing.T) {
	type file struct{ Name string }
	type request struct {
		Name   string
		Files  []*file
		Labels map[string]int
		Inner  *struct{ Args []string }
	}
	small := func() *request { return &request{Files: []*file{{Name: "f" + serial}}} }
	accepted := func(in input) bool {
		r := in.apply(small()).(*request)
		names := map[string]bool{}
		for _, f := range r.Files {
			if f.Name == "" || len(f.Name) > 64 || names[f.Name] {
				return false
			}
			names[f.Name] = true
		}
		for key := range r.Labels {
			if len(key) > 32 {
				return false
			}
		}
		if r.Inner != nil && len(strings.Join(r.Inner.Args, ""))+len(r.Inner.Args)/10 > 1000 {
			return false
		}
		return len(r.Name) <= 256 && len(r.Files) <= 512 && len(r.Labels) <= 64
	}
	var got []string
	for _, s := range shapesOf(reflect.ValueOf(small())) {
		if in, ok := largest(s, accepted); ok {
			got = append(got, in.String())
		}
	}
	want := []string{
		"Name[240]", "Files[][480]", "Files[value].Name[30 480]", "Labels[empty][60]", "Labels[][60]", "Labels[key][15 60]",
		"Inner.Args[empty][7680]", "Inner.Args[][120]", "Inner.Args[value][960 1]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("largest inputs (-want +got):\n%s", diff)
	}
}
