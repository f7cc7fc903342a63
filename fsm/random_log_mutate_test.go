package fsm_test

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// mutate gives one field of a command a value at or just beyond a usual limit, because validation is a rule too.
func (g *generator) mutate(c *replogv1.Command) {
	envelope := c.ProtoReflect()
	if g.percent(2) {
		g.mutateField(envelope, envelope.Descriptor().Fields().ByName(pick[protoreflect.Name](g, "request_id", "principal", "from")))
		return
	}
	type field struct {
		of protoreflect.Message
		protoreflect.FieldDescriptor
	}
	var fields []field
	var collect func(m protoreflect.Message)
	collect = func(m protoreflect.Message) {
		for i := range m.Descriptor().Fields().Len() { // the order of Range is random
			fd := m.Descriptor().Fields().Get(i)
			fields = append(fields, field{m, fd})
			switch {
			case fd.Message() == nil || !m.Has(fd):
			case fd.IsList():
				collect(m.Get(fd).List().Get(0).Message())
			default:
				collect(m.Get(fd).Message())
			}
		}
	}
	collect(envelope.Get(envelope.WhichOneof(envelope.Descriptor().Oneofs().ByName("kind"))).Message())
	if len(fields) > 0 {
		f := pick(g, fields...)
		g.mutateField(f.of, f.FieldDescriptor)
	}
}

func (g *generator) mutateField(m protoreflect.Message, fd protoreflect.FieldDescriptor) {
	switch {
	case m.Has(fd) && g.percent(15):
		m.Clear(fd)
	case fd.IsList():
		g.growList(m.Mutable(fd).List(), fd)
	case fd.Message() != nil:
		m.Set(fd, m.NewField(fd))
	default:
		m.Set(fd, g.extreme(fd))
	}
}

// growList appends an element, or fills the list with copies of its first. Copies with a name get distinct ones.
func (g *generator) growList(list protoreflect.List, fd protoreflect.FieldDescriptor) {
	if fd.Message() == nil {
		list.Append(g.extreme(fd))
	} else if list.Len() == 0 {
		list.AppendMutable()
	}
	first := list.Get(0)
	for size := pick(g, 0, 0, 2, 32, 64, 256) + g.IntN(2); list.Len() < size; {
		if fd.Message() == nil {
			list.Append(first)
			continue
		}
		element := list.AppendMutable().Message()
		for key, value := range first.Message().Range {
			if key.Name() == "name" {
				value = protoreflect.ValueOfString(value.String() + strings.Repeat("x", list.Len()/16) + string(rune('a'+list.Len()%16)))
			}
			element.Set(key, value)
		}
	}
}

func (g *generator) extreme(fd protoreflect.FieldDescriptor) protoreflect.Value {
	number := pick[int64](g, -2, 0, 2, 64, 100, 1024, 4096, 65_535, 600_000, 1<<20, 64<<20, 86_400_000) + int64(g.IntN(2))
	text := pick(g, "a b", "a\x00", "a\n", "é", "../a", "/a", "A", "spark.a", "PATH", "hearth/a", "1")
	if g.percent(40) {
		text = strings.Repeat("a", pick(g, 64, 128, 256, 256, 1024)+g.IntN(2))
	}
	if !fd.IsList() && g.percent(2) {
		text = strings.Repeat("a", pick(g, 16<<10, 255<<10, 256<<10))
	}
	switch kind := fd.Kind(); {
	case kind == protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case kind == protoreflect.StringKind:
		return protoreflect.ValueOfString(text)
	case kind == protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(text))
	case kind == protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(max(number, 0)))
	case kind == protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(uint64(max(number, 0)))
	case slices.Contains([]protoreflect.Kind{protoreflect.Int32Kind, protoreflect.Sint32Kind}, kind):
		return protoreflect.ValueOfInt32(int32(number))
	}
	return protoreflect.ValueOfInt64(number)
}
