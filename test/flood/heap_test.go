package flood

import (
	"reflect"
	"strings"
	"testing"
	"unsafe"
)

// heapBytes returns the memory that is reachable from root, without the allocator's overhead. Unlike the
// runtime's statistics, it is the same in every run and leaves out the rest of the process.
func heapBytes(root any) int { return new(heapWalk).newBytes(root) }

// shortString is the length below which a string is counted for each reference, which is much faster.
const shortString = 32

// heapWalk visits each object once, also through unexported fields. Nothing may change them meanwhile.
type heapWalk struct {
	seen  map[unsafe.Pointer]bool
	bytes int
	visit func(object reflect.Value) // if set, it gets the target of each pointer
}

// newBytes returns the memory that is reachable from root but was not from the roots of earlier calls.
func (w *heapWalk) newBytes(root any) int {
	if w.seen == nil {
		w.seen = map[unsafe.Pointer]bool{}
	}
	w.bytes = 0
	w.walk(reflect.ValueOf(root))
	return w.bytes
}

// add counts an allocation and reports whether it is new.
func (w *heapWalk) add(v reflect.Value, bytes int) bool {
	at := v.UnsafePointer()
	if at == nil || w.seen[at] {
		return false
	}
	w.seen[at] = true
	w.bytes += bytes
	return true
}

func (w *heapWalk) walk(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if v.Len() < shortString {
			w.bytes += v.Len()
		} else {
			w.add(v, v.Len())
		}
	case reflect.Interface:
		w.walk(v.Elem())
	case reflect.Pointer:
		if isDescriptor(v.Type().Elem()) || !w.add(v, int(v.Type().Elem().Size())) {
			return
		}
		if w.visit != nil {
			w.visit(v.Elem())
		}
		w.walk(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			w.walk(field)
		}
	case reflect.Slice:
		element := v.Type().Elem()
		if w.add(v, v.Cap()*int(element.Size())) && element.Kind() != reflect.Uint8 {
			for i := range v.Len() {
				w.walk(v.Index(i))
			}
		}
	case reflect.Map:
		if w.add(v, v.Len()*int(v.Type().Key().Size()+v.Type().Elem().Size())) {
			for key, value := range v.Seq2() {
				w.walk(key)
				w.walk(value)
			}
		}
	}
}

// isDescriptor reports whether t is part of the global description of protobuf types.
func isDescriptor(t reflect.Type) bool {
	return strings.HasPrefix(t.PkgPath(), "google.golang.org/protobuf/internal")
}

func TestHeapBytes_CountsEmptyElementsAndSharedDataOnce(t *testing.T) {
	type record struct {
		args []string
		data []byte
	}
	shared := &record{args: make([]string, 1000), data: make([]byte, 500)}
	const want = 2*8 + 48 + 1000*16 + 500
	if got := heapBytes([]*record{shared, shared}); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}
