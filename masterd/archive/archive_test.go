package archive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

const mib = 1 << 20

// applyPolicy returns what a sweep keeps of the objects, but looks at all of them together.
func applyPolicy(p policy, capacity int64, objects []object) (kept map[object]bool, full bool) {
	kept = map[object]bool{}
	groups, used := map[quotaGroup][]keptObject{}, map[quotaGroup]int64{}
	for _, e := range p.worthKeeping(objects) {
		kept[e.object] = true
		groups[e.quotaGroup()] = append(groups[e.quotaGroup()], e)
		used[e.quotaGroup()] += e.chargedBytes()
	}
	excess, full := p.bytesOverLimit(used, capacity)
	for a, bytes := range excess {
		for _, e := range takeOldest(groups[a], bytes) {
			delete(kept, e.object)
		}
	}
	return kept, full
}

func TestPolicy_Keep(t *testing.T) {
	const driver = "driver-20260101000000-0001"
	chunk := func(app model.JobID, owner string, from, to, writtenMs int64) object {
		return object{app: app, ownerHash: owner, from: from * mib, to: to * mib, size: (to - from) * mib, writtenMs: writtenMs, stream: "stdout"}
	}
	of := func(stream string, o object) object { o.stream = stream; return o }
	for name, c := range map[string]struct {
		kept, dropped []object
		capacity      int64
	}{
		"a resent chunk": {kept: []object{chunk("a", "ann", 0, 2, 12)}, dropped: []object{chunk("a", "ann", 0, 1, 11), chunk("a", "ann", 0, 2, 13)}},
		"a resent pack":  {kept: []object{of(packStream, chunk("a", "ann", 0, 1, 11))}, dropped: []object{of(packStream, chunk("a", "ann", 0, 1, 12))}},
		"expiry counts from the last output": {
			kept: []object{chunk("a", "ann", 0, 1, 1), chunk("a", "ann", 1, 2, 11)}, dropped: []object{chunk("b", "ann", 0, 1, 9)},
		},
		"the tail": {
			kept:    []object{chunk("a", "ann", 30, 31, 12), chunk(driver, "ann", 0, 1, 11), chunk(driver, "ann", 30, 31, 12)},
			dropped: []object{chunk("a", "ann", 0, 1, 11)},
		},
		"a noisy executor displaces no driver, tail or other user": {
			kept:    []object{chunk(driver, "ann", 0, 1, 11), chunk("b", "bob", 0, 8, 11), chunk("a", "ann", 6, 12, 13), chunk("a", "ann", 12, 13, 14)},
			dropped: []object{chunk("a", "ann", 0, 6, 12)},
		},
		"an event log keeps its end under the quota": {
			kept:    []object{of("events", chunk(driver, "ann", 6, 12, 12))},
			dropped: []object{of("events", chunk(driver, "ann", 0, 6, 11))},
		},
		"an event log keeps its last GiB": {
			kept: []object{
				of("events", chunk(driver, "ann", 1, 2, 12)), of("events", chunk(driver, "ann", 1024, 1025, 13)),
			},
			dropped: []object{of("events", chunk(driver, "ann", 0, 1, 11))},
		},
		"the largest user pays for a small volume": {
			kept: []object{chunk("a", "ann", 0, 1, 11), chunk("c", "bob", 0, 3, 13)}, dropped: []object{chunk("b", "bob", 0, 3, 12)}, capacity: 5 * mib,
		},
	} {
		p := policy{
			tails:          wire.ArchiveLimits{ExecutorTail: 16 * mib, DriverTail: 64 * mib},
			expiryCutoffMs: 10, quota: 8 * mib, ranUntilMs: func(model.ExecutorRef) int64 { return 0 },
		}
		capacity := int64(math.MaxInt64)
		if c.capacity > 0 {
			capacity = c.capacity
		}
		got, full := applyPolicy(p, capacity, slices.Concat(c.kept, c.dropped))
		if len(got) != len(c.kept) || slices.ContainsFunc(c.kept, func(o object) bool { return !got[o] }) || full != (c.capacity > 0) {
			t.Errorf("%s: kept %v, full %t; want %v", name, got, full, c.kept)
		}
	}
}

func TestSendChunks_MarksGapsAndRepeatsNothing(t *testing.T) {
	chunks := dropCovered([]object{{from: 8, to: 10}, {from: 1, to: 3}, {from: 1, to: 4}, {from: 2, to: 6}})
	content := func(o object) ([]byte, error) { return []byte("0123456789"[o.from:o.to]), nil }
	all := []api.LogChunk{
		{Offset: 1, Data: []byte("123"), Truncated: true},
		{Offset: 4, Data: []byte("45")},
		{Offset: 8, Data: []byte("89"), Truncated: true},
		{Offset: 10, Unfinished: true},
	}
	for offset, want := range map[int64][]api.LogChunk{0: all, -99: all, 4: all[1:], -3: all[2:], 10: all[3:]} {
		var got []api.LogChunk
		sendChunks(api.LogRequest{Offset: offset}, chunks, content, func(c api.LogChunk) error { got = append(got, c); return nil })
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("from %d (-want +got):\n%s", offset, diff)
		}
	}
}

func TestEncoder_PacksSmallLogs(t *testing.T) {
	var pieces []wire.LogPiece
	for i := range model.ExecutorID(200) {
		pieces = append(pieces, wire.LogPiece{Ref: model.ExecutorRef{Executor: i}, Stream: "stdout", Data: fmt.Append(nil, i), Final: true})
	}
	objects := new(encoder).encode(object{}, pieces)
	pack, _ := decompress(objects[0].Data)
	if data, err := unpack(pack, 123); len(objects) != 1 || string(data["stdout"]) != "123" {
		t.Errorf("got %d objects with %q, %v; want one with 123", len(objects), data, err)
	}
}

func TestRead_PackPinsTheWriter(t *testing.T) {
	s := &Service{store: newDirStore(t.TempDir(), false), index: newIndex()}
	s.Config.Store = "shared"
	ref := model.ExecutorRef{Job: "driver-20260101000000-0001"}
	for i, stream := range []string{"stdout", "events"} {
		from := object{app: ref.Job, ownerHash: nameHash("ann"), workerHash: nameHash(stream), writtenMs: int64(i)}
		if err := s.PutObjects(t.Context(), s.encoder.encode(from, []wire.LogPiece{{Ref: ref, Stream: stream, Final: true}})); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Read(t.Context(), api.LogRequest{Ref: ref, Stream: api.LogEvents}, "", nil); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("the second worker's event log: got %v, want ErrNotFound", err)
	}
}

func TestDirStore_LeavesRoomForRaft(t *testing.T) {
	d := newDirStore(t.TempDir(), true)
	for _, v := range []datadir.Space{{Bytes: 400, FreeBytes: 102}, {Inodes: 400, FreeInodes: 100}} {
		d.measureVolume = func(string) (datadir.Space, error) { return v, nil }
		err := d.PutObjects(t.Context(), []wire.ArchiveObject{{Name: "a/b", Data: []byte("abc")}})
		if files, _ := os.ReadDir(d.dir); err == nil || !strings.Contains(err.Error(), "is full") || len(files) > 0 {
			t.Errorf("%+v: got %v and the files %v, want a refusal", v, err, files)
		}
	}
}

func TestService_HungStoreIsAProblem(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		d := newDirStore(t.TempDir(), true)
		d.measureVolume = func(string) (datadir.Space, error) { time.Sleep(time.Hour); return datadir.Space{}, nil }
		s := &Service{store: d}
		if err := s.PutObjects(t.Context(), nil); !errors.Is(err, model.ErrUnavailable) || !errors.Is(s.Problem(), context.DeadlineExceeded) {
			t.Errorf("got %v and the problem %v, want a timeout", err, s.Problem())
		}
		time.Sleep(time.Hour)
	})
}
