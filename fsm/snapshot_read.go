package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"google.golang.org/protobuf/proto"
)

// Restore replaces the state with a snapshot after verifying its record count, checksum, state hash
// and invariants. On error the state is unchanged. An invalid snapshot yields ErrSnapshot.
func (f *FSM) Restore(r io.Reader) error {
	f.batch++
	s, err := readSnapshot(r, f.batch)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	f.cur.Store(s)
	return nil
}

// ReadSnapshot opens a snapshot without an FSM, with the same checks. The records are in the current form.
func ReadSnapshot(r io.Reader) (*View, error) {
	s, err := readSnapshot(r, 0)
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return (&View{s: s}).Upgraded(), nil
}

func snapshotErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrSnapshot}, args...)...)
}

// readSnapshot tells corruption from another version by the checksum, which ends the file in every format. A master
// verifies a state before it writes it, so an intact file that fails any other check follows other rules.
func readSnapshot(r io.Reader, batch uint64) (*state, error) {
	fr := &frameReader{r: bufio.NewReaderSize(r, 64<<10), sum: sha256.New()}
	magic, err := fr.raw(len(snapshotMagic))
	if err != nil {
		return nil, err
	}
	if string(magic) != snapshotMagic {
		return nil, snapshotErrorf("missing magic bytes %q", snapshotMagic)
	}
	s, err := readFrames(fr, batch)
	if !errors.Is(err, ErrSnapshot) {
		return s, err
	}
	cause := strings.TrimPrefix(err.Error(), ErrSnapshot.Error()+": ")
	if !fr.intact() {
		return nil, snapshotErrorf("the file is corrupt: %s", cause)
	}
	return nil, snapshotErrorf("its checksum is valid, but it was %w (%s); %s", ErrVersion, cause, runThatVersion)
}

// runThatVersion is the fix for ErrVersion.
const runThatVersion = "use the version that wrote it. This version reads the data of all earlier ones, " +
	"back to commit 1b76cdd1"

func readFrames(fr *frameReader, batch uint64) (*state, error) {
	var head replogv1.SnapshotHeader
	if err := fr.expect(frameHeader, &head); err != nil {
		return nil, err
	}
	if head.GetFormat() != snapshotFormat {
		return nil, snapshotErrorf("unsupported format %d; this version reads format %d",
			head.GetFormat(), snapshotFormat)
	}
	if head.GetTick() < 0 || head.GetTick() > maxTick {
		return nil, snapshotErrorf("header: invalid tick %d", head.GetTick())
	}
	if err := checkSupported(head.GetFeatureLevel()); err != nil {
		return nil, snapshotErrorf("%w", err)
	}
	b := newBuilder(&head, batch)
	trailer, err := b.readRecords(fr)
	if err != nil {
		return nil, err
	}
	if err := fr.checkEnd(); err != nil {
		return nil, err
	}
	b.t.recountAllocated()
	b.t.recountHolds()
	b.t.meta.early = b.t.needsEarlyUpgrade()
	s := b.t.commit()
	written := s.hash
	written.add(b.retired)
	if h := written.bytes(); !bytes.Equal(h[:], trailer.GetStateHash()) {
		return nil, snapshotErrorf("state hash mismatch: stored %x, computed %x", trailer.GetStateHash(), h)
	}
	if err := s.checkInvariants(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return s, nil
}

// frameReader reads frames and maintains a running checksum.
type frameReader struct {
	r   *bufio.Reader
	sum hash.Hash
	buf bytes.Buffer
	// verified is set once the checksum has matched.
	verified bool
}

// raw reads n bytes, which are valid until the next read. The buffer grows as data arrives, so a
// corrupt length cannot force a large allocation.
func (f *frameReader) raw(n int) ([]byte, error) {
	f.buf.Reset()
	if _, err := io.CopyN(&f.buf, f.r, int64(n)); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, snapshotErrorf("file is truncated")
		}
		return nil, fmt.Errorf("read: %w", err)
	}
	f.sum.Write(f.buf.Bytes())
	return f.buf.Bytes(), nil
}

func (f *frameReader) frame() (frameKind, []byte, error) {
	head, err := f.raw(5)
	if err != nil {
		return 0, nil, err
	}
	kind, size := frameKind(head[0]), binary.BigEndian.Uint32(head[1:])
	if size > maxFrameBytes {
		return 0, nil, snapshotErrorf("a frame of %d bytes; the limit is %d", size, maxFrameBytes)
	}
	body, err := f.raw(int(size))
	return kind, body, err
}

func (f *frameReader) expect(want frameKind, m proto.Message) error {
	kind, body, err := f.frame()
	if err != nil {
		return err
	}
	if kind != want {
		return snapshotErrorf("frame kind is %d, want %d", kind, want)
	}
	if err := proto.Unmarshal(body, m); err != nil {
		return snapshotErrorf("frame of kind %d: %w", kind, err)
	}
	return nil
}

// checkEnd verifies the checksum and that no data follows it.
func (f *frameReader) checkEnd() error {
	want := f.sum.Sum(nil)
	got, err := f.raw(len(want))
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return snapshotErrorf("checksum mismatch: stored %x, computed %x", got, want)
	}
	if _, err := f.r.ReadByte(); !errors.Is(err, io.EOF) {
		return snapshotErrorf("trailing data after checksum")
	}
	f.verified = true
	return nil
}

// intact reads the rest of the file without parsing it, and reports whether the checksum matches.
func (f *frameReader) intact() bool {
	for !f.verified {
		rest, err := f.r.Peek(f.r.Size())
		if len(rest) < sha256.Size {
			return false
		}
		body := len(rest) - sha256.Size
		f.sum.Write(rest[:body])
		if err != nil {
			return bytes.Equal(rest[body:], f.sum.Sum(nil))
		}
		_, _ = f.r.Discard(body) // it is buffered
	}
	return true
}

// builder reconstructs a state, including its indexes, from snapshot records.
type builder struct {
	t *tx
	// retired is what the fields that this version drops have added to the stored state hash.
	retired Hash
}

func newBuilder(head *replogv1.SnapshotHeader, batch uint64) *builder {
	base := newState()
	settings := codec.SettingsFromProto(head.GetSettings())
	base.meta = meta{
		cluster: codec.ClusterFromProto(head.GetCluster()), settings: &settings,
		featureLevel: head.GetFeatureLevel(), nextApp: head.GetNextApp(), evictedThrough: head.GetEvictedThrough(),
		lastDriver: head.GetLastDriver(), driverCursor: model.WorkerID(head.GetDriverCursor()),
		predecessor:      head.GetPredecessor(),
		predecessorIndex: head.GetPredecessorIndex(), ticketKey: head.GetTicketKey(),
		lastGeneration: head.GetLastGeneration(), lastEvent: head.GetLastEvent(),
		droppedEvents: head.GetDroppedEvents(),
	}
	base.tick = head.GetTick()
	base.hash = new(hasher).meta(&base.meta)
	return &builder{t: begin(base, head.GetIndex(), batch)}
}

func (b *builder) readRecords(fr *frameReader) (*replogv1.SnapshotTrailer, error) {
	for n := uint64(0); ; n++ {
		kind, body, err := fr.frame()
		if err != nil {
			return nil, err
		}
		switch kind {
		case frameRecord:
			var rec replogv1.SnapshotRecord
			if err := proto.Unmarshal(body, &rec); err != nil {
				return nil, snapshotErrorf("record %d: %w", n+1, err)
			}
			if err := b.add(&rec); err != nil {
				return nil, snapshotErrorf("record %d: %w", n+1, err)
			}
		case frameTrailer:
			var tr replogv1.SnapshotTrailer
			if err := proto.Unmarshal(body, &tr); err != nil {
				return nil, snapshotErrorf("trailer: %w", err)
			}
			if tr.GetRecords() != n {
				return nil, snapshotErrorf("record count mismatch: trailer has %d, read %d", tr.GetRecords(), n)
			}
			return &tr, nil
		default:
			return nil, snapshotErrorf("frame of unknown kind %d", kind)
		}
	}
}

var errTwice = errors.New("appears twice")

func (b *builder) add(rec *replogv1.SnapshotRecord) error {
	t := b.t
	switch k := rec.GetKind().(type) {
	case *replogv1.SnapshotRecord_Master:
		m := codec.MasterFromProto(k.Master)
		if _, ok := t.masters.get([]byte(m.ID)); ok {
			return fmt.Errorf("master %q %w", m.ID, errTwice)
		}
		t.masters.insert([]byte(m.ID), m)
	case *replogv1.SnapshotRecord_Worker:
		w := codec.WorkerFromProto(k.Worker)
		if _, ok := t.findWorker(w.ID); ok {
			return fmt.Errorf("worker %q %w", w.ID, errTwice)
		}
		t.addWorker(w)
		if w.State.Gone() {
			t.gone.put(goneKey(w), string(w.ID))
		}
	case *replogv1.SnapshotRecord_Job:
		return b.addJob(codec.JobFromProto(k.Job))
	case *replogv1.SnapshotRecord_Executor:
		return b.addExecutor(codec.ExecutorFromProto(k.Executor))
	case *replogv1.SnapshotRecord_Request:
		return b.addRequest(k.Request)
	case *replogv1.SnapshotRecord_Audit:
		t.insertAudit(codec.AuditFromProto(k.Audit))
	case *replogv1.SnapshotRecord_Token:
		return b.addToken(k.Token)
	case *replogv1.SnapshotRecord_Secret:
		b.retired.add(retiredSecretFields(k.Secret))
		return b.addSecret(codec.StoredSecretFromProto(k.Secret))
	case *replogv1.SnapshotRecord_Removal:
		return b.addRemoval(codec.RemovalFromProto(k.Removal))
	case *replogv1.SnapshotRecord_UidHolder:
		return b.addUID(k.UidHolder)
	case *replogv1.SnapshotRecord_NamedJob:
		return b.addNamedJob(codec.NamedJobFromProto(k.NamedJob))
	case *replogv1.SnapshotRecord_UserServer:
		return b.addUserServer(codec.UserServerFromProto(k.UserServer))
	case *replogv1.SnapshotRecord_History:
		return b.addHistoryRecord(codec.HistoryRecordFromProto(k.History))
	case *replogv1.SnapshotRecord_Usage:
		return b.addUsageRecord(codec.UsageRecordFromProto(k.Usage))
	default:
		return errors.New("unknown record type")
	}
	return nil
}

func (b *builder) addJob(j *model.Job) error {
	if _, ok := b.t.jobs.get(jobKey(j)); ok {
		return fmt.Errorf("job %q %w", j.ID, errTwice)
	}
	b.t.addJob(j)
	if j.Gang() != nil && j.CoresGranted > 0 {
		b.t.gangPorts.put(gangPortKey(j), struct{}{})
	}
	if j.RequestID != "" {
		b.t.byReq.put([]byte(jobRequest(j)), rowOf(j)) // removed if addRequest finds a cached result
	}
	return nil
}

// addExecutor adds a process. Its job must precede it in the snapshot.
func (b *builder) addExecutor(e *model.Executor) error {
	j, ok := b.t.findJob(e.Job)
	switch {
	case !ok, e.ID < 0:
		return fmt.Errorf("executor %s: not preceded by its job", e.Ref())
	case e.State.Terminal():
		own, _ := b.t.jobs.edit(jobKey(j))
		own.Finished = append(own.Finished, e)
		b.t.hash.add(b.t.hasher.finished(e))
		return nil
	}
	if _, twice := b.t.findProcess(e.Ref()); twice {
		return fmt.Errorf("executor %s %w", e.Ref(), errTwice)
	}
	b.t.insertProcess(e)
	return nil
}

func (b *builder) addToken(p *replogv1.Token) error {
	tok := codec.TokenFromProto(p)
	if len(p.GetHash()) != len(tok.Hash) {
		return fmt.Errorf("token %q: its hash has %d bytes, want %d", p.GetId(), len(p.GetHash()), len(tok.Hash))
	}
	if _, ok := b.t.tokens.get([]byte(tok.ID)); ok {
		return fmt.Errorf("token %q %w", tok.ID, errTwice)
	}
	b.t.tokens.insert([]byte(tok.ID), tok)
	return nil
}

func (b *builder) addRequest(p *replogv1.CachedResult) error {
	id, _, _ := strings.Cut(p.GetRequestId(), " ") // see requestKey
	if err := model.ValidRequestID(id); err != nil {
		return err
	}
	if _, ok := b.t.requests.get([]byte(p.GetRequestId())); ok {
		return fmt.Errorf("request %q %w", p.GetRequestId(), errTwice)
	}
	if err := proto.Unmarshal(p.GetResult(), &replogv1.Result{}); err != nil {
		return fmt.Errorf("request %q: result: %w", p.GetRequestId(), err)
	}
	b.t.addResult(&cachedResult{id: p.GetRequestId(), index: p.GetIndex(), result: p.GetResult()})
	b.t.byReq.remove([]byte(p.GetRequestId()))
	return nil
}
