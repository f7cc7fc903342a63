package javaser_test

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/spark/javaser"
	"github.com/hearthd/hearth/test/support/sparktest"
)

func array(class string, items ...any) *javaser.Array {
	return &javaser.Array{Class: &javaser.Class{Name: class, Flags: javaser.FlagSerializable}, Items: items}
}

func repeat(v any, n int) []any {
	items := make([]any, n)
	for i := range items {
		items[i] = v
	}
	return items
}

func TestMarshal_ReproducesJVMStreams(t *testing.T) {
	// The JVM shares strings by identity, so only streams without equal strings are reproducible.
	for _, name := range []string{
		"3.5.6/ExecutorUpdated-EXITED", "3.5.6/KillExecutors", "3.5.6/RegisteredApplication",
		"4.0.1/ExecutorUpdated-EXITED", "4.3.0/KillExecutors", "4.3.0/RegisteredApplication",
	} {
		want := sparktest.Content(name)
		v, err := javaser.Unmarshal(want)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := javaser.Marshal(v); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, want)
		}
	}
}

func TestUnmarshal_RoundTrip(t *testing.T) {
	custom := javaser.New("Sub", -1, javaser.Int("n", -2)).Extend(javaser.New("Super", 1, javaser.Bool("b", true)))
	custom.Class.Flags |= javaser.FlagWriteMethod
	custom.Extra = []any{[]byte{1}, "s", make([]byte, 256)}
	want := array("[Ljava.lang.Object;",
		nil, "", "a\x00é€😀", strings.Repeat("x", 1<<16), custom, custom.Class,
		&javaser.Enum{Class: &javaser.Class{Name: "E"}, Name: "A"},
		array("[B", int8(-1)), array("[C", uint16(65535)), array("[S", int16(-2)), array("[J", int64(-1<<40)),
		array("[F", float32(1.5)), array("[D", -2.5))
	got, err := javaser.Unmarshal(javaser.Marshal(want))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestUnmarshal_PreservesCycle(t *testing.T) {
	o := javaser.New("Node", 1, javaser.Ref("next", "Node", nil))
	o.Fields["next"] = o
	v, err := javaser.Unmarshal(javaser.Marshal(o))
	if got, ok := v.(*javaser.Object); !ok || got.Fields["next"] != v {
		t.Errorf("got %T, %v; want an object that points to itself", v, err)
	}
}

func TestUnmarshal_Rejects(t *testing.T) {
	const header, class = "\xac\xed\x00\x05", "\x72\x00\x01C\x00\x00\x00\x00\x00\x00\x00\x00"
	var deep any
	tall := javaser.New("C", 0)
	for range 100 {
		deep, tall = array("[L", deep), javaser.New("C", 0).Extend(tall)
	}
	for range 80 {
		tall.Class = tall.Class.Super
	}
	marshal := func(v any) string { return string(javaser.Marshal(v)) }
	for _, tc := range []struct{ name, stream, want string }{
		{"no header", "{}", "not a Java object stream"},
		{"trailing bytes", header + "\x70\x70", "after the value"},
		{"proxy class", header + "\x73\x7d", "type code 0x7d"},
		{"unknown handle", header + "\x71\x00\x7e\x00\x00", "undefined handle"},
		{"own superclass", header + class + "\x02\x00\x00\x78\x71\x00\x7e\x00\x00", "undefined handle"},
		{"annotation", header + class + "\x02\x00\x00\x70\x78\x70", "annotation"},
		{"old externalizable", header + class + "\x04\x00\x00\x78\x70", "without block data"},
		{"object without class", header + "\x73\x70", "expected a class"},
		{"array of a plain class", header + "\x75" + class + "\x02\x00\x00\x78\x70\x00\x00\x00\x00", "not an array"},
		{"huge string", header + "\x7c\xff\xff\xff\xff\xff\xff\xff\xff", "truncated"},
		{"huge array", strings.TrimSuffix(marshal(array("[I")), "\x00\x00\x00\x00") + "\x7f\xff\xff\xff", "truncated"},
		{"invalid string", header + "\x74\x00\x01\xff", "modified UTF-8"},
		{"deep", marshal(deep), "nested"},
		{"many superclasses", marshal(tall), "superclasses"},
		{"many values", marshal(array("[L", repeat(nil, 1<<17)...)), "values"},
		{"shared string", marshal(array("[L", repeat(strings.Repeat("x", 1<<16), 257)...)), "bytes of text"},
	} {
		if _, err := javaser.Unmarshal([]byte(tc.stream)); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func TestUnmarshal_RejectsEveryPrefix(t *testing.T) {
	stream := sparktest.Content("4.3.0/KillExecutors")
	for n := range stream {
		if _, err := javaser.Unmarshal(stream[:n]); err == nil {
			t.Errorf("accepted the first %d of %d bytes", n, len(stream))
		}
	}
}

func TestUTF_ModifiedEncoding(t *testing.T) {
	const text, encoded = "\x00é😀", "\xc0\x80\xc3\xa9\xed\xa0\xbd\xed\xb8\x80"
	if got := javaser.EncodeUTF(text); string(got) != encoded {
		t.Errorf("got %x, want %x", got, encoded)
	}
	if got, err := javaser.DecodeUTF([]byte(encoded + "\xed\xa0\xbd")); got != text+"\ufffd" {
		t.Errorf("got %q, %v; want %q and a replacement for the unpaired surrogate", got, err, text)
	}
}

func FuzzUnmarshal(f *testing.F) {
	for _, name := range sparktest.Captures() {
		f.Add(sparktest.Content(name))
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		v, err := javaser.Unmarshal(stream)
		if err != nil {
			return
		}
		if s, ok := v.(string); ok && !utf8.ValidString(s) {
			t.Errorf("got invalid UTF-8 %q", s)
		}
		if _, err := javaser.Unmarshal(javaser.Marshal(v)); err != nil {
			t.Errorf("cannot read the value back: %v", err)
		}
	})
}
