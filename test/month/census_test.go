package month

import (
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/btree"
)

const module = "github.com/hearthd/hearth/"

// census holds the size of each store by name.
type census map[string]int

// countMemory adds the entries of all maps, slices, channels and B-trees that are reachable from roots. Each counts
// under the nearest field of one of Hearth's structs, such as "fsm.state.history". Nothing may modify them
// meanwhile. Variables that only a closure or a goroutine refers to are not reachable.
func (c census) countMemory(roots ...any) {
	w := walker{census: c, seen: map[pointer]bool{}}
	for _, root := range roots {
		w.walk("", reflect.ValueOf(root))
	}
}

// simulated is embedded in the test's own types that real components refer to. The census skips them.
type simulated struct{}

func (simulated) skipInCensus() {}

type walker struct {
	census census
	seen   map[pointer]bool
}

// pointer includes the type, because a struct has the address of its first field.
type pointer struct {
	to      reflect.Type
	address unsafe.Pointer
}

func (w walker) firstVisit(v reflect.Value) bool {
	p := pointer{v.Type(), v.UnsafePointer()}
	first := !w.seen[p]
	w.seen[p] = true
	return first
}

func (w walker) walk(store string, v reflect.Value) {
	switch v.Kind() { // the other kinds contain no entries
	case reflect.Pointer:
		if !v.IsNil() && w.firstVisit(v) {
			w.walk(store, v.Elem())
		}
	case reflect.Interface:
		w.walk(store, v.Elem())
	case reflect.Struct:
		w.walkStruct(store, v)
	case reflect.Chan:
		w.census[store] += v.Len()
	case reflect.Map:
		if !w.firstVisit(v) {
			return
		}
		w.census[store] += v.Len()
		for key, value := range v.Seq2() {
			w.walk(store, key)
			w.walk(store, value)
		}
	case reflect.Slice:
		w.census[store] += v.Len()
		fallthrough
	case reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 { // only to save time
			return
		}
		for i := range v.Len() {
			w.walk(store, v.Index(i))
		}
	}
}

func (w walker) walkStruct(store string, v reflect.Value) {
	if !v.CanAddr() { // the value of a map or an interface
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	t := v.Type()
	_, skip := reflect.TypeAssert[interface{ skipInCensus() }](v.Addr())
	if skip || w.walkContainer(store, v.Addr()) {
		return
	}
	// The fields of a generic type such as fsm.table would have the same names for all tables.
	namesStores := strings.HasPrefix(t.PkgPath(), module) && !strings.Contains(t.Name(), "[")
	for i := range v.NumField() {
		field := v.Field(i)
		if field.Kind() <= reflect.Complex128 || field.Kind() == reflect.String { // only to save time
			continue
		}
		if namesStores {
			store = t.String() + "." + t.Field(i).Name
		}
		exported := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
		w.walk(store, exported)
	}
}

// walkContainer handles pointers to the types whose fields do not show their entries.
func (w walker) walkContainer(store string, p reflect.Value) (handled bool) {
	if m, ok := reflect.TypeAssert[*sync.Map](p); ok {
		for _, value := range m.Range {
			w.census[store]++
			w.walk(store, reflect.ValueOf(value))
		}
		return true
	}
	var getter reflect.Value
	switch p.Type().Elem().PkgPath() {
	case "sync/atomic":
		getter = p.MethodByName("Load")
	case "github.com/tidwall/btree":
		getter = p.MethodByName("Values")
	}
	if getter.IsValid() {
		w.walk(store, getter.Call(nil)[0])
	}
	return getter.IsValid()
}

type shelf struct {
	byName  map[string]any
	ordered btree.Map[int, bool]
	shared  sync.Map
	next    atomic.Pointer[shelf]
	skipped *fixture
}

type box struct{ items []int }

type fixture struct {
	simulated
	items []int
}

func TestCensus_CountsEachKindOfStore(t *testing.T) {
	first := &shelf{byName: map[string]any{"a": box{make([]int, 3)}, "b": nil}, skipped: &fixture{items: []int{1}}}
	second := &shelf{byName: first.byName}
	first.next.Store(second)
	second.next.Store(first)
	second.shared.Store("key", &box{make([]int, 4)})
	for i := range 1000 {
		second.ordered.Set(i, true)
	}
	got := census{}
	got.countMemory(first)
	want := census{"month.shelf.byName": 2, "month.shelf.ordered": 1000, "month.shelf.shared": 1, "month.box.items": 7}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("census (-want +got):\n%s", diff)
	}
}
