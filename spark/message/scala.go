package message

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/spark/javaser"
)

// maxDecoded bounds the bytes that one message decodes to. A stream can reference one string or
// collection many times, so the size of the stream is no bound.
const (
	maxDecoded  = 8 << 20
	elementSize = 16
)

// A decoder converts Java and Scala values to Go values. It keeps its first error, and its methods
// return zero values for input that they reject.
type decoder struct {
	decoded int
	err     error
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf(format, args...)
	}
}

// charge counts n decoded bytes and reports whether decoding may continue.
func (d *decoder) charge(n int) bool {
	d.decoded += n
	if d.decoded > maxDecoded {
		d.fail("larger than %d bytes when decoded", maxDecoded)
	}
	return d.err == nil
}

// className returns the class of an object. Scala 2.13 serializes a singleton object as a proxy,
// for which className returns the singleton's class.
func className(v any) string {
	o, ok := v.(*javaser.Object)
	if !ok {
		return ""
	}
	if c, ok := o.Fields["moduleClass"].(*javaser.Class); ok && o.Class.Name == moduleProxyClass {
		return c.Name
	}
	return o.Class.Name
}

// describe names the type of v for an error. It omits values, which can be secrets.
func describe(v any) string {
	if v == nil {
		return "null"
	}
	if name := className(v); name != "" {
		return fmt.Sprintf("class %.200q", name)
	}
	return fmt.Sprintf("%T", v)
}

func (d *decoder) field(o *javaser.Object, name string) any {
	v, ok := o.Fields[name]
	if !ok {
		d.fail("%s has no field %s", describe(o), name)
	}
	return v
}

// object never returns nil.
func (d *decoder) object(v any) *javaser.Object {
	o, ok := v.(*javaser.Object)
	if !ok {
		d.fail("got %s, want an object", describe(v))
		return javaser.New("", 0)
	}
	return o
}

func (d *decoder) child(o *javaser.Object, name string) *javaser.Object {
	return d.object(d.field(o, name))
}

// string returns "" for null.
func (d *decoder) string(v any) string {
	s, ok := v.(string)
	if !ok && v != nil {
		d.fail("got %s, want a string", describe(v))
	}
	if !d.charge(len(s)) {
		return ""
	}
	return s
}

func (d *decoder) text(o *javaser.Object, name string) string { return d.string(d.field(o, name)) }

func (d *decoder) bool(v any) bool {
	b, ok := v.(bool)
	if !ok {
		d.fail("got %s, want a boolean", describe(v))
	}
	return b
}

// int accepts an int, a long or an Integer. Spark narrows longs to 32 bits where it uses them.
func (d *decoder) int(v any) int {
	if className(v) == "java.lang.Integer" {
		v = d.field(d.object(v), "value")
	}
	switch n := v.(type) {
	case int32:
		return int(n)
	case int64:
		if n != int64(int32(n)) {
			d.fail("amount %d does not fit in 32 bits", n)
		}
		return int(n)
	}
	d.fail("got %s, want an integer", describe(v))
	return 0
}

func (d *decoder) number(o *javaser.Object, name string) int { return d.int(d.field(o, name)) }

func (d *decoder) optionalInt(v any, none int) int {
	switch className(v) {
	case "scala.None$":
	case "scala.Some":
		return d.int(d.field(d.object(v), "value"))
	default:
		d.fail("got %s, want an Option", describe(v))
	}
	return none
}

func (d *decoder) strings(v any) []string {
	var out []string
	for _, item := range d.seq(v) {
		out = append(out, d.string(item))
	}
	return out
}

// seq returns the elements of a Scala Seq.
func (d *decoder) seq(v any) []any {
	var items []any
	switch o := d.object(v); strings.TrimPrefix(className(v), "scala.collection.") {
	case "immutable.Nil$":
	case "generic.DefaultSerializationProxy":
		items = d.proxyItems(o)
	case "immutable.List$SerializationProxy":
		items = d.before(o.Extra, "scala.collection.immutable.ListSerializeEnd$")
	case "immutable.ArraySeq$ofRef":
		items = d.array(o, "unsafeArray")
	case "mutable.ArraySeq", "mutable.ArraySeq$ofRef", "mutable.WrappedArray$ofRef":
		items = d.array(o, "array")
	case "mutable.ArrayBuffer":
		items = d.slice(d.array(o, "array"), 0, d.number(o, "size0"))
	case "immutable.Vector":
		// Scala 2.12 keeps up to 32 elements in display0. A longer Vector fails the bounds check.
		if start, end := d.number(o, "startIndex"), d.number(o, "endIndex"); start != end {
			items = d.slice(d.array(o, "display0"), start, end)
		}
	default:
		d.fail("%s is not a supported Seq", describe(v))
	}
	if !d.charge(len(items) * elementSize) {
		return nil
	}
	return items
}

func (d *decoder) array(o *javaser.Object, name string) []any {
	a, ok := d.field(o, name).(*javaser.Array)
	if !ok {
		d.fail("field %s of %s is not an array", name, describe(o))
		return nil
	}
	return a.Items
}

func (d *decoder) slice(items []any, start, end int) []any {
	if start < 0 || start > end || end > len(items) {
		d.fail("collection has elements %d to %d in an array of %d", start, end, len(items))
		return nil
	}
	return items[start:end]
}

// before returns items without the last one, which must be the singleton end.
func (d *decoder) before(items []any, end string) []any {
	if len(items) == 0 || className(items[len(items)-1]) != end {
		d.fail("collection does not end with %s", end)
		return nil
	}
	return items[:len(items)-1]
}

// afterBlock splits the custom data of a collection into its header and its elements.
func (d *decoder) afterBlock(o *javaser.Object) ([]byte, []any) {
	if len(o.Extra) > 0 {
		if header, ok := o.Extra[0].([]byte); ok && len(header) >= 4 {
			return header, o.Extra[1:]
		}
	}
	d.fail("%s has no size", describe(o))
	return make([]byte, 4), nil
}

// proxyItems returns the elements of a Scala 2.13 collection. A negative size means that an end
// marker follows them.
func (d *decoder) proxyItems(o *javaser.Object) []any {
	header, items := d.afterBlock(o)
	size := int(int32(binary.BigEndian.Uint32(header)))
	if size < 0 {
		return d.before(items, "scala.collection.generic.SerializeEnd$")
	}
	if size != len(items) {
		d.fail("collection of size %d has %d elements", size, len(items))
	}
	return items
}

type entry struct{ key, value any }

// entries returns the entries of a Scala Map.
func (d *decoder) entries(v any) []entry {
	if className(v) == "scala.collection.immutable.Map$WithDefault" {
		v = d.field(d.object(v), "underlying")
	}
	if d.err != nil {
		return nil
	}
	var out []entry
	o := d.object(v)
	switch name := strings.TrimPrefix(className(v), "scala.collection."); name {
	case "immutable.Map$EmptyMap$":
	case "immutable.Map$Map1", "immutable.Map$Map2", "immutable.Map$Map3", "immutable.Map$Map4":
		// Scala 2.13 qualifies the field names of all but Map1.
		prefix := ""
		if _, ok := o.Fields["key1"]; !ok {
			prefix = strings.ReplaceAll(o.Class.Name, ".", "$") + "$$"
		}
		for i := byte('1'); i <= name[len(name)-1]; i++ {
			out = append(out, entry{d.field(o, prefix+"key"+string(i)), d.field(o, prefix+"value"+string(i))})
		}
	case "generic.DefaultSerializationProxy":
		for _, item := range d.proxyItems(o) {
			tuple := d.object(item)
			out = append(out, entry{d.field(tuple, "_1"), d.field(tuple, "_2")})
		}
	case "immutable.HashMap$SerializationProxy", "mutable.HashMap":
		_, items := d.afterBlock(o)
		if len(items)%2 != 0 {
			d.fail("%s has a key without a value", describe(o))
			return nil
		}
		for pair := range slices.Chunk(items, 2) {
			out = append(out, entry{pair[0], pair[1]})
		}
	default:
		d.fail("%s is not a supported Map", describe(v))
	}
	if !d.charge(len(out) * 2 * elementSize) {
		return nil
	}
	return out
}
