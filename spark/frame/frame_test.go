package frame_test

import (
	"bytes"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// writes records each Write call.
type writes [][]byte

func (w *writes) Write(p []byte) (int, error) {
	*w = append(*w, bytes.Clone(p))
	return len(p), nil
}

func TestWrite_ReproducesCapturesInOneCall(t *testing.T) {
	for _, name := range sparktest.Captures() {
		want := sparktest.Capture(name)
		f, err := frame.Read(iotest.OneByteReader(bytes.NewReader(want)), len(want))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got writes
		if err := frame.Write(&got, f); err != nil || len(got) != 1 || !bytes.Equal(got[0], want) {
			t.Errorf("%s: wrote %x, %v; want %x", name, got, err, want)
		}
	}
}

func TestRead_StopsAtFrameEnd(t *testing.T) {
	r := strings.NewReader("\x00\x00\x00\x00\x00\x00\x00\x17\x05\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00\x00\x02no" +
		"\x00\x00\x00\x00\x00\x00\x00\x0e\x09\x00\x00\x00\x01x")
	for _, want := range []frame.Frame{{Type: frame.Failure, ID: 258, Body: []byte("no")}, {Type: frame.OneWay, Body: []byte("x")}} {
		if got, err := frame.Read(r, 100); err != nil || !cmp.Equal(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	if _, err := frame.Read(r, 100); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want EOF", err)
	}
}

func TestRead_Rejects(t *testing.T) {
	for _, tc := range []struct{ name, input, want string }{
		{"HTTP", "GET / HTTP/1.1\r\n", "not a Spark RPC message"},
		{"shorter than its header", "\x00\x00\x00\x00\x00\x00\x00\x14\x03", "frame of 20 bytes"},
		{"over the limit", "\x7f\xff\xff\xff\xff\xff\xff\xff\x03", "must be between"},
		{"negative length", "\xff\xff\xff\xff\xff\xff\xff\xff\x03", "must be between"},
		// Allocating this terabyte up front would crash the test.
		{"body missing", "\x00\x00\x01\x00\x00\x00\x00\x00\x03", "unexpected EOF"},
	} {
		if _, err := frame.Read(strings.NewReader(tc.input), math.MaxInt-1); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(sparktest.Capture("4.0.1/Boolean"))
	f.Add(sparktest.Capture("4.0.1/UnregisterApplication"))
	f.Fuzz(func(t *testing.T, b []byte) {
		want, err := frame.Read(bytes.NewReader(b), 1<<20)
		if err != nil {
			return
		}
		var buf bytes.Buffer
		frame.Write(&buf, want)
		if got, err := frame.Read(&buf, 1<<20); err != nil || !cmp.Equal(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}
