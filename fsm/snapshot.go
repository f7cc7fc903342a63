package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"google.golang.org/protobuf/proto"
)

// Snapshot file format.
const (
	snapshotMagic  = "HEARTHSN"
	snapshotFormat = 1
	// maxFrameBytes bounds one frame. The largest record is a job, which is built from
	// entries of at most MaxEntryBytes.
	maxFrameBytes = 16 << 20
)

// frameKind is the type of a frame. Values must not be reused.
type frameKind byte

const (
	frameHeader  frameKind = 1
	frameRecord  frameKind = 2
	frameTrailer frameKind = 3
)

// Snapshot is an immutable copy of the state. It can be written concurrently with Apply.
type Snapshot struct{ s *state }

// Snapshot captures the current state in constant time.
func (f *FSM) Snapshot() *Snapshot { return &Snapshot{s: f.cur.Load()} }

// Snapshot captures the view's state.
func (v *View) Snapshot() *Snapshot { return &Snapshot{s: v.s} }

// Index is the index of the last entry in the snapshot.
func (sn *Snapshot) Index() uint64 { return sn.s.index }

// FeatureLevel is the level that a binary needs to read the snapshot.
func (sn *Snapshot) FeatureLevel() uint32 { return sn.s.meta.featureLevel }

// WriteTo checks the invariants and the state hash and writes the snapshot. A
// state that fails the check is not written: the error wraps ErrBroken and the
// node must stop.
func (sn *Snapshot) WriteTo(w io.Writer) (int64, error) {
	if err := sn.s.checkInvariants(); err != nil {
		return 0, fmt.Errorf("write snapshot: %w", err)
	}
	bw := bufio.NewWriterSize(w, 64<<10)
	fw := &frameWriter{w: bw, sum: sha256.New()}
	fw.raw([]byte(snapshotMagic))
	fw.message(frameHeader, headerOf(sn.s))
	fw.records(sn.s)
	h := sn.s.hash.bytes()
	fw.message(frameTrailer, &replogv1.SnapshotTrailer{Records: fw.count, StateHash: h[:]})
	fw.raw(fw.sum.Sum(nil))
	if fw.err == nil {
		fw.err = bw.Flush()
	}
	if fw.err != nil {
		return fw.n - int64(bw.Buffered()), fmt.Errorf("write snapshot at index %d: %w", sn.s.index, fw.err)
	}
	return fw.n, nil
}

func headerOf(s *state) *replogv1.SnapshotHeader {
	return &replogv1.SnapshotHeader{
		Format: snapshotFormat, Index: s.index, Tick: s.tick,
		Cluster: codec.ClusterToProto(s.meta.cluster), Settings: codec.SettingsToProto(*s.meta.settings),
		FeatureLevel: s.meta.featureLevel, NextApp: s.meta.nextApp, EvictedThrough: s.meta.evictedThrough,
		LastDriver: s.meta.lastDriver, DriverCursor: string(s.meta.driverCursor), Predecessor: s.meta.predecessor,
		PredecessorIndex: s.meta.predecessorIndex, TicketKey: s.meta.ticketKey, LastGeneration: s.meta.lastGeneration,
		LastEvent: s.meta.lastEvent, DroppedEvents: s.meta.droppedEvents,
	}
}

func workerToProto(w *model.Worker) *replogv1.Worker {
	p := codec.WorkerStatusToProto(w)
	p.Offer = codec.OfferToProto(w.Offer)
	return p
}

// jobToProto omits terminated executors, which are written as separate records.
func jobToProto(a *model.Job) *replogv1.Job {
	p := codec.JobStatusToProto(a)
	p.Spec = codec.SpecToProto(a.Spec)
	return p
}

// frameWriter writes frames and keeps the first error.
type frameWriter struct {
	w     io.Writer
	sum   hash.Hash
	n     int64
	count uint64 // records
	buf   []byte
	err   error
}

func (f *frameWriter) raw(b []byte) {
	if f.err != nil {
		return
	}
	n, err := f.w.Write(b)
	f.n += int64(n)
	f.err = err
	f.sum.Write(b)
}

func (f *frameWriter) message(kind frameKind, m proto.Message) {
	if f.err != nil {
		return
	}
	const head = 5
	buf := append(f.buf[:0], byte(kind), 0, 0, 0, 0)
	buf, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(buf, m)
	if err != nil {
		f.err = err
		return
	}
	if len(buf)-head > maxFrameBytes {
		f.err = fmt.Errorf("%w: a record of %d bytes; the limit is %d", model.ErrTooLarge, len(buf)-head, maxFrameBytes)
		return
	}
	binary.BigEndian.PutUint32(buf[1:head], uint32(len(buf)-head))
	f.buf = buf
	f.raw(buf)
}

func (f *frameWriter) record(r *replogv1.SnapshotRecord) bool {
	f.message(frameRecord, r)
	f.count++
	return f.err == nil
}

// records writes all tables. Terminated processes follow their job, and ordered lists keep
// their order.
func (f *frameWriter) records(s *state) {
	s.masters.walk(nil, func(m *model.Master) bool {
		return f.record(&replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_Master{Master: codec.MasterToProto(m)}})
	})
	s.workers.walk(nil, func(w *model.Worker) bool {
		return f.record(&replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_Worker{Worker: workerToProto(w)}})
	})
	s.jobs.walk(nil, func(a *model.Job) bool {
		f.record(&replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_Job{Job: jobToProto(a)}})
		for _, e := range a.Finished {
			f.executor(e)
		}
		return f.err == nil
	})
	s.executors.walk(nil, f.executor)
	s.reqOrder.tree.walk(func(_, id string) bool {
		if r, ok := s.requests.get([]byte(id)); ok {
			f.record(&replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_Request{Request: requestToProto(r)}})
		}
		return f.err == nil
	})
	s.audit.walk(nil, func(l *model.AuditLine) bool {
		return f.record(&replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_Audit{Audit: codec.AuditToProto(l)}})
	})
	s.tokens.walk(nil, func(t *model.Token) bool {
		return f.record(&replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_Token{Token: codec.TokenToProto(t)}})
	})
	s.secrets.walk(nil, func(x *model.StoredSecret) bool {
		kind := &replogv1.SnapshotRecord_Secret{Secret: codec.StoredSecretToProto(x)}
		return f.record(&replogv1.SnapshotRecord{Kind: kind})
	})
	s.removals.walk(nil, func(r *model.Removal) bool {
		kind := &replogv1.SnapshotRecord_Removal{Removal: codec.RemovalToProto(r)}
		return f.record(&replogv1.SnapshotRecord{Kind: kind})
	})
	s.uids.walk(nil, func(user *string) bool { return f.record(uidRecord(user)) })
	s.namedJobs.walk(nil, func(j *model.NamedJob) bool {
		kind := &replogv1.SnapshotRecord_NamedJob{NamedJob: codec.NamedJobToProto(j)}
		return f.record(&replogv1.SnapshotRecord{Kind: kind})
	})
	s.servers.walk(nil, func(c *model.UserServer) bool {
		kind := &replogv1.SnapshotRecord_UserServer{UserServer: codec.UserServerToProto(c)}
		return f.record(&replogv1.SnapshotRecord{Kind: kind})
	})
	s.history.walk(nil, func(j *model.HistoryRecord) bool {
		kind := &replogv1.SnapshotRecord_History{History: codec.HistoryRecordToProto(j)}
		return f.record(&replogv1.SnapshotRecord{Kind: kind})
	})
	s.ledger.walk(nil, func(r *model.UsageRecord) bool {
		kind := &replogv1.SnapshotRecord_Usage{Usage: codec.UsageRecordToProto(r)}
		return f.record(&replogv1.SnapshotRecord{Kind: kind})
	})
}

func (f *frameWriter) executor(e *model.Executor) bool {
	kind := &replogv1.SnapshotRecord_Executor{Executor: codec.ExecutorToProto(e)}
	return f.record(&replogv1.SnapshotRecord{Kind: kind})
}

// ErrSnapshot means that a snapshot is corrupt or truncated. If it is intact, the error also wraps ErrVersion.
var ErrSnapshot = errors.New("unusable snapshot")
