package limit

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

func TestReadAll_ChunkBoundaries(t *testing.T) {
	const size = len(chunk{})
	for _, n := range []int{0, 1, size - 1, size, size + 1, 3 * size} {
		want := make([]byte, n)
		_, _ = rand.NewChaCha8([32]byte{}).Read(want)
		got, err := ReadAll(iotest.DataErrReader(iotest.HalfReader(bytes.NewReader(want))))

		// This read reuses the chunks, and must not change got.
		truncated := io.MultiReader(bytes.NewReader(make([]byte, n)), iotest.ErrReader(io.ErrUnexpectedEOF))
		if part, err := ReadAll(truncated); part != nil || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("truncated after %d bytes: got %d bytes and %v, want only the error", n, len(part), err)
		}
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d bytes: got %d bytes and %v, want the input", n, len(got), err)
		}
	}
}
