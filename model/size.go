package model

import (
	"reflect"
	"strconv"
	"sync"
)

// The costs of SizeOf, in bytes. They approximate Go's heap on a 64-bit machine.
const (
	allocationBytes = 16  // the data of a string or a slice is rounded up to a multiple of this
	pointeeBytes    = 256 // the struct behind a pointer
	mapBytes        = 64  // a map without its slots
	minMapSlots     = 8
	// The sizes of an element of a slice, and of a key or a value of a map.
	scalarSlotBytes = 8
	stringSlotBytes = 16
	otherSlotBytes  = 96
)

// SizeOf estimates the bytes of heap that a record refers to, apart from the record's own struct. It follows all
// fields, so it also covers those that are added later. Every element of a slice or a map has a fixed cost, even
// if it is empty. SizeOf takes time in proportion to its result, and is safe for concurrent use.
//
// Masters use the result to admit and evict records, so all of them must compute the same. It therefore depends
// neither on the architecture, nor on capacities, nor on whether an empty slice or map is nil. A field that is not
// set costs nothing, so a master with a newer version agrees too.
//
// A field with the tag `size:"N"` costs N bytes, whatever it holds. A message for people needs that tag, because
// versions may word it differently.
func SizeOf[T any](record *T) int64 { return referencedBytes(reflect.ValueOf(record).Elem()) }

func referencedBytes(v reflect.Value) (n int64) {
	switch v.Kind() { //nolint:exhaustive // the other kinds in records are scalars
	case reflect.String:
		return roundUp(int64(v.Len()))
	case reflect.Pointer:
		if v.IsNil() {
			return 0
		}
		return pointeeBytes + referencedBytes(v.Elem())
	case reflect.Slice:
		return sliceBytes(v)
	case reflect.Map:
		return entriesBytes(v)
	case reflect.Struct:
		layout := layoutOf(v.Type())
		for _, i := range layout.measured {
			n += referencedBytes(v.Field(i))
		}
		return n + layout.taggedBytes
	}
	return 0
}

func sliceBytes(v reflect.Value) int64 {
	if v.Len() == 0 {
		return 0
	}
	element := v.Type().Elem()
	n := roundUp(int64(v.Len()) * slotBytes(element))
	if isScalar(element) {
		return n
	}
	for i := range v.Len() {
		n += referencedBytes(v.Index(i))
	}
	return n
}

// entriesBytes measures a map. Go keeps a map between about half full and full.
func entriesBytes(v reflect.Value) int64 {
	if v.Len() == 0 {
		return 0
	}
	key, value := v.Type().Key(), v.Type().Elem()
	n := mapBytes + int64(max(minMapSlots, 2*v.Len()))*(slotBytes(key)+slotBytes(value))
	if isScalar(key) && isScalar(value) {
		return n
	}
	for entry := v.MapRange(); entry.Next(); {
		n += referencedBytes(entry.Key()) + referencedBytes(entry.Value())
	}
	return n
}

func slotBytes(t reflect.Type) int64 {
	switch {
	case t.Kind() == reflect.Uint8:
		return 1
	case isScalar(t), t.Kind() == reflect.Pointer:
		return scalarSlotBytes
	case t.Kind() == reflect.String:
		return stringSlotBytes
	}
	return otherSlotBytes
}

func isScalar(t reflect.Type) bool { return t.Kind() <= reflect.Complex128 }

func roundUp(n int64) int64 { return (n + allocationBytes - 1) / allocationBytes * allocationBytes }

// structLayout is what SizeOf needs to know of a struct type.
type structLayout struct {
	measured    []int // the fields that are neither scalars nor tagged
	taggedBytes int64
}

// layouts maps a reflect.Type to its *structLayout, because reading tags costs more than measuring a record.
var layouts sync.Map //nolint:gochecknoglobals // a cache of constants

func layoutOf(t reflect.Type) *structLayout {
	cached, _ := layouts.Load(t)
	if layout, ok := cached.(*structLayout); ok {
		return layout
	}
	layout := &structLayout{}
	for i := range t.NumField() {
		field := t.Field(i)
		fixed, err := strconv.ParseInt(field.Tag.Get("size"), 10, 64)
		if err == nil {
			layout.taggedBytes += fixed
		} else if !isScalar(field.Type) {
			layout.measured = append(layout.measured, i)
		}
	}
	layouts.Store(t, layout)
	return layout
}
