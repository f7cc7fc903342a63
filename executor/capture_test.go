package executor

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/wire"
)

func TestCapture_SpillsLongOutput(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 1, wire.MaxTaskOutput, wire.MaxTaskOutput + 1, 3*wire.MaxTaskOutput + 7} {
		t.Run(fmt.Sprintf("%d bytes", size), func(t *testing.T) {
			t.Parallel()
			c := &capture{path: filepath.Join(t.TempDir(), "spill")}
			whole := bytes.Repeat([]byte("0123456789abcdef"), size/16+1)[:size]
			for rest := whole; len(rest) > 0; {
				n := min(len(rest), 10007)
				if _, err := c.Write(rest[:n]); err != nil {
					t.Fatal(err)
				}
				rest = rest[n:]
			}
			_, statErr := os.Stat(c.path)
			if spilled := statErr == nil; spilled != (size > wire.MaxTaskOutput) {
				t.Errorf("spilled: %v", spilled)
			}
			var got []byte
			for {
				b, err := c.readAt(int64(len(got)), 100_000)
				if err != nil {
					t.Fatal(err)
				}
				if len(b) == 0 {
					break
				}
				got = append(got, b...)
			}
			if !bytes.Equal(got, whole) || c.total != int64(size) || !bytes.Equal(c.head, whole[:min(size, wire.MaxTaskOutput)]) {
				t.Errorf("kept %d bytes, head %d, total %d of %d", len(got), len(c.head), c.total, size)
			}
			for range 2 {
				if err := c.discard(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestCapture_SpillFailure(t *testing.T) {
	t.Parallel()
	c := &capture{path: filepath.Join(t.TempDir(), "none", "spill")}
	for range 3 {
		if n, err := c.Write(make([]byte, wire.MaxTaskOutput)); n != wire.MaxTaskOutput || err != nil {
			t.Fatalf("Write = %d, %v; want a full write", n, err)
		}
	}
	if c.total != 3*wire.MaxTaskOutput || len(c.head) != wire.MaxTaskOutput || c.err == nil {
		t.Errorf("total %d, head %d, err %v", c.total, len(c.head), c.err)
	}
	if _, err := c.readAt(wire.MaxTaskOutput, 1); err == nil {
		t.Error("reading lost output succeeded")
	}
	if b, err := c.readAt(5, 10); err != nil || len(b) != 10 {
		t.Errorf("reading the head gives %d bytes, %v", len(b), err)
	}
}
