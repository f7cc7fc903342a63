package fsm

import (
	"bytes"

	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// dryRun precedes every entry that a test applies. While the state is small, it asserts that nothing has changed.
func (w *world) dryRun(c *replogv1.Command) Result {
	w.t.Helper()
	if w.index > 12 {
		return w.v().DryRun(c)
	}
	encode := func() []byte {
		var b bytes.Buffer
		_, _ = w.f.Snapshot().WriteTo(&b) // some tests break the state on purpose
		return b.Bytes()
	}
	before := encode()
	res := w.v().DryRun(c)
	if !bytes.Equal(before, encode()) {
		w.t.Fatalf("the dry run of %v has changed the state", c)
	}
	return res
}
