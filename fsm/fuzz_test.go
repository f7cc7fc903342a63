package fsm

import (
	"bytes"
	"errors"
	"testing"
)

// FuzzApply checks that any entry either applies with all invariants intact and survives a
// snapshot, or fails to decode and changes nothing.
func FuzzApply(f *testing.F) {
	var base bytes.Buffer
	if _, err := populatedWorld(f).f.Snapshot().WriteTo(&base); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, entry []byte) {
		x := newChecked()
		if err := x.Restore(bytes.NewReader(base.Bytes())); err != nil {
			t.Fatal(err)
		}
		before := x.View()
		for i := range uint64(2) { // the second iteration is a retry
			if _, err := x.Apply(before.Index()+1+i, entry); err != nil {
				// Only decoding may fail. An invariant violation is a bug.
				if _, undecodable := decodeBatch(entry); undecodable == nil || !errors.Is(err, ErrBroken) {
					t.Fatal(err)
				}
				if x.View().Hash() != before.Hash() {
					t.Fatal("a rejected entry changed the state")
				}
				return
			}
		}
		var out bytes.Buffer
		if _, err := x.Snapshot().WriteTo(&out); err != nil {
			t.Fatal(err)
		}
		if err := New().Restore(&out); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzRestore checks that Restore is atomic. With seal, it appends a valid checksum so that the
// fuzzer reaches the later checks.
func FuzzRestore(f *testing.F) {
	var good bytes.Buffer
	if _, err := populatedWorld(f).f.Snapshot().WriteTo(&good); err != nil {
		f.Fatal(err)
	}
	f.Add(good.Bytes(), false)
	f.Add(good.Bytes()[:good.Len()-32], true)
	f.Add([]byte(snapshotMagic), true)
	f.Add([]byte(nil), false)
	f.Fuzz(func(t *testing.T, data []byte, seal bool) {
		if seal {
			data = sealed(data)
		}
		x := New()
		err := x.Restore(bytes.NewReader(data))
		switch {
		case err == nil:
			if err := x.View().CheckInvariants(); err != nil {
				t.Fatal(err)
			}
		case !errors.Is(err, ErrSnapshot):
			t.Fatalf("err = %v, want ErrSnapshot", err)
		case x.View().Index() != 0 || x.View().Hash() != New().View().Hash():
			t.Fatal("a rejected snapshot changed the state")
		}
	})
}
