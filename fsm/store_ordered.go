package fsm

import "github.com/tidwall/btree"

// ordered is a btree.Map from strings to values of type V, and has the same methods.
//
// It stores the values as interfaces, so that all tables and indexes share one instantiation of btree.Map. The
// compiler repeats each instantiation in every package that can reach a View. With one for each type of value,
// that took ten seconds per package, and most of the time of a build.
type ordered[V any] btree.Map[string, any]

func newOrdered[V any](degree int) *ordered[V] {
	return (*ordered[V])(btree.NewMap[string, any](degree))
}

func (o *ordered[V]) untyped() *btree.Map[string, any] { return (*btree.Map[string, any])(o) }

// typed returns the value in v, or the zero V if v is nil.
func typed[V any](v any) V {
	value, _ := v.(V)
	return value
}

func (o *ordered[V]) Copy() *ordered[V] { return (*ordered[V])(o.untyped().Copy()) }

func (o *ordered[V]) Len() int { return o.untyped().Len() }

func (o *ordered[V]) Get(key string) (V, bool) {
	v, ok := o.untyped().Get(key)
	return typed[V](v), ok
}

func (o *ordered[V]) Set(key string, value V) (previous V, replaced bool) {
	v, replaced := o.untyped().Set(key, value)
	return typed[V](v), replaced
}

func (o *ordered[V]) Load(key string, value V) { o.untyped().Load(key, value) }

func (o *ordered[V]) Delete(key string) (V, bool) {
	v, ok := o.untyped().Delete(key)
	return typed[V](v), ok
}

func (o *ordered[V]) Min() (string, V, bool) {
	key, v, ok := o.untyped().Min()
	return key, typed[V](v), ok
}

func (o *ordered[V]) Scan(visit func(key string, v V) bool) { o.Ascend("", visit) }

func (o *ordered[V]) Ascend(from string, visit func(key string, v V) bool) {
	o.untyped().Ascend(from, func(key string, v any) bool { return visit(key, typed[V](v)) })
}

func (o *ordered[V]) Reverse(visit func(key string, v V) bool) {
	o.untyped().Reverse(func(key string, v any) bool { return visit(key, typed[V](v)) })
}

func (o *ordered[V]) Descend(from string, visit func(key string, v V) bool) {
	o.untyped().Descend(from, func(key string, v any) bool { return visit(key, typed[V](v)) })
}

func (o *ordered[V]) Keys() []string { return o.untyped().Keys() }

func (o *ordered[V]) Values() []V {
	values := make([]V, 0, o.Len())
	for _, v := range o.untyped().Values() {
		values = append(values, typed[V](v))
	}
	return values
}
