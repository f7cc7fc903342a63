package javaser

import (
	"bytes"
	"fmt"
	"math"
)

// Limits on one stream. Spark's deploy messages have a few hundred values and a depth below 20.
const (
	maxDepth = 100
	// maxValues counts every value and field descriptor, so it also bounds the handles.
	maxValues = 1 << 17
	// maxText counts a string once for each reference to it.
	maxText      = 16 << 20
	maxHierarchy = 16
)

// Unmarshal parses a stream that holds exactly one value. Its time and memory are bounded for any
// input. Proxy classes, class annotations, resets and exceptions in the stream are errors.
func Unmarshal(stream []byte) (any, error) {
	rest, ok := bytes.CutPrefix(stream, []byte(streamHeader))
	if !ok {
		return nil, fmt.Errorf("not a Java object stream: must start with %x", streamHeader)
	}
	r := reader{rest: rest}
	v := r.value()
	if len(r.rest) > 0 {
		r.fail("%d bytes after the value", len(r.rest))
	}
	if r.err != nil {
		return nil, fmt.Errorf("invalid Java object stream: %w", r.err)
	}
	return v, nil
}

// A reader keeps its first error. After an error its methods return zero values.
type reader struct {
	rest []byte
	// handles holds nil for a class that is still being read.
	handles             []any
	depth, values, text int
	err                 error
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
	r.rest = nil
}

func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.fail("truncated")
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// uint reads a big-endian integer of size bytes.
func (r *reader) uint(size uint64) uint64 {
	var n uint64
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// utf reads a string whose length takes lengthSize bytes.
func (r *reader) utf(lengthSize uint64) string {
	b := r.take(r.uint(lengthSize))
	r.countText(len(b))
	if r.err != nil {
		return ""
	}
	s, err := DecodeUTF(b)
	if err != nil {
		r.fail("%w", err)
	}
	return s
}

func (r *reader) countText(n int) {
	r.text += n
	if r.text > maxText {
		r.fail("more than %d bytes of text", maxText)
	}
}

func (r *reader) countValue() {
	r.values++
	if r.values > maxValues {
		r.fail("more than %d values", maxValues)
	}
}

func (r *reader) newHandle(v any) int {
	r.handles = append(r.handles, v)
	return len(r.handles) - 1
}

func (r *reader) value() any {
	r.countValue()
	r.depth++
	defer func() { r.depth-- }()
	if r.depth > maxDepth {
		r.fail("nested more than %d deep", maxDepth)
	}
	switch tag := r.uint(1); tag {
	case tagNull:
		return nil
	case tagReference:
		return r.reference()
	case tagString:
		return r.string(2)
	case tagLongString:
		return r.string(8)
	case tagClassDesc:
		return r.classDesc()
	case tagClass:
		c := r.class()
		r.newHandle(c)
		return c
	case tagObject:
		return r.object()
	case tagArray:
		return r.array()
	case tagEnum:
		e := &Enum{Class: r.class()}
		r.newHandle(e)
		e.Name = r.stringValue()
		return e
	default:
		r.fail("unsupported type code %#x", tag)
		return nil
	}
}

func (r *reader) reference() any {
	i := r.uint(4) - firstHandle
	if i >= uint64(len(r.handles)) || r.handles[i] == nil {
		r.fail("reference to undefined handle %#x", i+firstHandle)
		return nil
	}
	if s, ok := r.handles[i].(string); ok {
		r.countText(len(s))
	}
	return r.handles[i]
}

func (r *reader) string(lengthSize uint64) string {
	s := r.utf(lengthSize)
	r.newHandle(s)
	return s
}

func (r *reader) stringValue() string {
	s, ok := r.value().(string)
	if !ok {
		r.fail("expected a string")
	}
	return s
}

// class reads a class descriptor or a reference to one. It never returns nil.
func (r *reader) class() *Class {
	c, ok := r.value().(*Class)
	if !ok || r.err != nil {
		r.fail("expected a class descriptor")
		return &Class{}
	}
	return c
}

func (r *reader) skip(tag byte) bool {
	if len(r.rest) == 0 || r.rest[0] != tag {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *reader) classDesc() *Class {
	c := &Class{Name: r.utf(2), UID: int64(r.uint(8)), Flags: byte(r.uint(1))}
	// The handle stays undefined until the end, so a class cannot be its own superclass.
	handle := r.newHandle(nil)
	for n := r.uint(2); n > 0 && r.err == nil; n-- {
		c.Fields = append(c.Fields, r.fieldDesc())
	}
	if !r.skip(tagEndBlock) {
		r.fail("class %.200q has an annotation", c.Name)
	}
	if !r.skip(tagNull) {
		c.Super = r.class()
	}
	if len(c.hierarchy()) > maxHierarchy {
		r.fail("class %.200q has %d or more superclasses", c.Name, maxHierarchy)
	}
	if c.Flags&(FlagExternalizable|FlagBlockData) == FlagExternalizable {
		r.fail("class %.200q is externalized without block data", c.Name)
	}
	r.handles[handle] = c
	return c
}

func (r *reader) fieldDesc() Field {
	r.countValue()
	code := byte(r.uint(1))
	f := Field{Name: r.utf(2), Type: string(rune(code))}
	if isReference(code) {
		f.Type = r.stringValue()
	}
	if f.Type == "" || f.Type[0] != code {
		r.fail("field %.200q has an invalid type", f.Name)
	}
	return f
}

func (r *reader) object() *Object {
	o := &Object{Class: r.class(), Fields: map[string]any{}}
	r.newHandle(o)
	for _, c := range o.Class.dataClasses() {
		for _, f := range c.Fields {
			if r.err != nil {
				return o
			}
			r.countText(len(f.Name))
			o.Fields[f.Name] = r.typed(f.Type[0])
		}
		for c.hasExtra() && r.err == nil && !r.skip(tagEndBlock) {
			o.Extra = append(o.Extra, r.extra())
		}
	}
	return o
}

func (r *reader) extra() any {
	var size uint64
	switch {
	case r.skip(tagBlock):
		size = r.uint(1)
	case r.skip(tagLongBlock):
		size = r.uint(4)
	default:
		return r.value()
	}
	r.countValue()
	return r.take(size)
}

func (r *reader) array() *Array {
	a := &Array{Class: r.class()}
	r.newHandle(a)
	if len(a.Class.Name) < 2 || a.Class.Name[0] != '[' {
		r.fail("class %.200q is not an array class", a.Class.Name)
	}
	for n := r.uint(4); n > 0 && r.err == nil; n-- {
		a.Items = append(a.Items, r.typed(a.Class.Name[1]))
	}
	return a
}

// typed reads a field value or an array element.
func (r *reader) typed(code byte) any {
	if isReference(code) {
		return r.value()
	}
	r.countValue()
	switch code {
	case 'Z':
		return r.uint(1) != 0
	case 'B':
		return int8(r.uint(1))
	case 'C':
		return uint16(r.uint(2))
	case 'S':
		return int16(r.uint(2))
	case 'I':
		return int32(r.uint(4))
	case 'J':
		return int64(r.uint(8))
	case 'F':
		return math.Float32frombits(uint32(r.uint(4)))
	case 'D':
		return math.Float64frombits(r.uint(8))
	}
	r.fail("unknown field type %q", code)
	return nil
}
