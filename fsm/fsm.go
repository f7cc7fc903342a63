package fsm

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"google.golang.org/protobuf/proto"
)

// MaxEntryBytes bounds an encoded batch. raftnode fills entries up to 512 KiB
// of commands; the rest leaves room for a single big one.
const MaxEntryBytes = 1 << 20

// ErrBroken means that the log or state is corrupt or was written by a newer version. The node must
// stop.
var ErrBroken = errors.New("replicated state is corrupt or incompatible")

// ErrVersion means that stored data has passed its checksum, but that this version cannot read it.
var ErrVersion = errors.New("written by a version of Hearth that this one cannot read")

// FSM holds the replicated state. Apply and Restore must be called by one
// goroutine at a time (Raft's apply thread); View and Snapshot are safe from
// anywhere and never block.
type FSM struct {
	// Reject lets tests simulate a version with a changed rule, which rejects the commands that it selects.
	// Set it before the first call to Apply.
	Reject func(*replogv1.Command) bool

	cur   atomic.Pointer[state]
	batch uint64 // copy-on-write generation; used only by the apply goroutine
	// check makes Apply check every invariant after each entry. It costs time in proportion to the whole
	// state, so only tests set it.
	check bool
}

// New returns an FSM with the empty state.
func New() *FSM {
	f := &FSM{}
	f.cur.Store(newState())
	return f
}

// Outcome is the result of applying one log entry.
type Outcome struct {
	Results []Result // one for each command, in order
	Changes []Change // each changed record once, in order of its first change
	// Terminations lists what reached a final state, in order.
	Terminations []Termination
	// Audit lists the new audit lines, in order.
	Audit []model.AuditLine
	// Checkpoints lists the entry's accepted checkpoints. The caller compares them with its earlier hashes.
	Checkpoints []*replogv1.Checkpoint
}

// Result is the result of one command. Only the fields relevant to the command are set.
type Result struct {
	Rejection  model.Rejection // RejectNone: accepted
	Text       string          // human-readable explanation
	Index      uint64          // log index at which the command was applied
	Job        model.JobID
	Token      model.Secret
	Placements []PlacementResult
	// Repeated is set if the command was a duplicate and had no effect.
	Repeated bool
	// Remembered is set by DryRun if this is the stored result of an earlier command with the same request ID.
	Remembered bool
}

// Err returns nil for an accepted command, else a *model.RejectedError.
func (r Result) Err() error { return r.Rejection.Err(r.Text) }

// PlacementResult is the result of one executor or driver placement.
type PlacementResult struct {
	Rejection model.Rejection
	Text      string
	Executor  model.ExecutorID // assigned ID or attempt number, if accepted
}

// placementResult returns the result of a placement or a claim, which err rejects unless it is nil.
func placementResult(executor model.ExecutorID, err error) PlacementResult {
	r, text := rejectionOf(err)
	return PlacementResult{Rejection: r, Text: text, Executor: executor}
}

// Err returns nil for an accepted placement, else a *model.RejectedError.
func (v PlacementResult) Err() error { return v.Rejection.Err(v.Text) }

// ChangeKind identifies the table that a Change refers to.
type ChangeKind int

// Kinds of change.
const (
	ChangeWorker ChangeKind = iota + 1
	ChangeJob
	ChangeExecutor
	ChangeMaster
	ChangeSettings
	ChangeCluster
	ChangeToken
	ChangeNamedJob // one for any number of records
)

// Change names one record that an entry added, changed or removed. For an
// executor both Job and Executor are set, and Worker is where it runs.
type Change struct {
	Kind     ChangeKind
	Worker   model.WorkerID
	Job      model.JobID
	Executor model.ExecutorID
	Master   model.MasterID
	Token    model.TokenID
	Index    uint64
}

// Apply applies one encoded batch. Rejected commands are reported in the results. An error wraps
// ErrBroken, leaves the state unchanged and means that the node must stop.
func (f *FSM) Apply(index uint64, entry []byte) (Outcome, error) {
	cur := f.cur.Load()
	if index <= cur.index {
		return Outcome{}, fmt.Errorf("%w: entry %d after entry %d", ErrBroken, index, cur.index)
	}
	batch, err := decodeBatch(entry)
	if err != nil {
		return Outcome{}, fmt.Errorf("apply entry %d: %w", index, err)
	}
	f.batch++
	t := begin(cur, index, f.batch)
	t.selectRules(batch)
	cmds := batch.GetCommands()
	t.expect(len(cmds))
	out := Outcome{Results: make([]Result, len(cmds))}
	for i, c := range cmds {
		if f.Reject != nil && f.Reject(c) {
			out.Results[i] = Result{Rejection: model.RejectInvalid, Text: "rejected by a simulated rule"}
			continue
		}
		out.Results[i] = t.apply(c)
		if c.GetCheckpoint() != nil && out.Results[i].Err() == nil {
			out.Checkpoints = append(out.Checkpoints, c.GetCheckpoint())
		}
	}
	next := t.commit()
	if f.check {
		if err := next.checkInvariants(); err != nil {
			return Outcome{}, fmt.Errorf("apply entry %d: %w", index, err)
		}
	}
	out.Changes, out.Terminations, out.Audit = t.changes, t.terminations, t.audited
	f.cur.Store(next)
	return out, nil
}

// View returns the state after the last applied entry. It is immutable and
// stays valid for as long as it is held.
func (f *FSM) View() *View { return &View{s: f.cur.Load()} }

// decodeBatch decodes an entry and checks that all commands are known before any is applied.
func decodeBatch(entry []byte) (*replogv1.Batch, error) {
	var b replogv1.Batch
	if err := proto.Unmarshal(entry, &b); err != nil {
		return nil, fmt.Errorf("%w: decode batch of %d bytes: %w", ErrBroken, len(entry), err)
	}
	for i, c := range b.GetCommands() {
		if c.GetKind() == nil && !c.GetIgnorable() {
			return nil, fmt.Errorf("%w: command %d of %d has an unknown type; run the version that wrote it",
				ErrBroken, i+1, len(b.GetCommands()))
		}
		if err := checkSupported(c.GetRaiseFeatureLevel().GetLevel()); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBroken, err)
		}
	}
	return &b, nil
}

// EncodeBatch encodes commands as one log entry. It fails with ErrTooLarge
// above MaxEntryBytes and with ErrInvalid for text that is not UTF-8 or a
// command without a kind.
func EncodeBatch(cmds []*replogv1.Command) ([]byte, error) {
	for i, c := range cmds {
		if c.GetKind() == nil {
			return nil, fmt.Errorf("%w: command %d of %d has no kind", model.ErrInvalid, i+1, len(cmds))
		}
	}
	out, err := proto.Marshal(&replogv1.Batch{Commands: cmds})
	if err != nil {
		return nil, fmt.Errorf("%w: encode %d commands: %w", model.ErrInvalid, len(cmds), err)
	}
	if len(out) > MaxEntryBytes {
		return nil, fmt.Errorf("%w: %d commands make an entry of %d bytes; the limit is %d",
			model.ErrTooLarge, len(cmds), len(out), MaxEntryBytes)
	}
	return out, nil
}
