//go:build linux

package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hearthd/hearth/internal/recordlog"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// JournalFile is the name of the journal in the data directory.
const JournalFile = "journal"

const (
	maxJournalRecord  = 4 << 20
	compactMinRecords = 4096 // smaller journals are never compacted
	compactMinRatio   = 4    // compact above this ratio of total to live records
)

// journalHeader identifies the journal, a recordlog file with one JSON Record per frame.
const journalHeader = "hearth-worker-journal 1\n"

func journalFormat() recordlog.Format {
	return recordlog.Format{Header: journalHeader, Limit: maxJournalRecord}
}

// RecordKind is the type of a journal record.
type RecordKind string

// Kinds of records. A later record for the same executor overrides an earlier one.
const (
	// RecordLaunch means that a launch request was accepted.
	RecordLaunch RecordKind = "launch"
	// RecordResumed means that a launch handed over in a planned restart was resumed.
	RecordResumed RecordKind = "resumed"
	// RecordStart means that the executor's process started.
	RecordStart RecordKind = "start"
	// RecordKill means that a kill was requested.
	RecordKill RecordKind = "kill"
	// RecordEnd holds the executor's final report.
	RecordEnd RecordKind = "end"
	// RecordAck means that the leader committed the final report.
	RecordAck RecordKind = "ack"
	// RecordAppEnded means that the application finished.
	RecordAppEnded RecordKind = "app-ended"
	// RecordAppCleaned means that the application's scratch directory was removed.
	RecordAppCleaned RecordKind = "app-cleaned"
)

// Record is one journal entry. Kind determines which fields are set.
type Record struct {
	Kind      RecordKind            `json:"kind"`
	Ref       model.ExecutorRef     `json:"ref"`
	App       model.JobID           `json:"app,omitempty"`
	JobKind   model.Kind            `json:"run,omitempty"`
	Spark     bool                  `json:"spark,omitempty"`
	Report    *model.ExecutorReport `json:"report,omitempty"`
	Proc      *supervisor.Proc      `json:"proc,omitempty"`
	Reason    string                `json:"reason,omitempty"`
	Cores     int                   `json:"cores,omitempty"`
	MemoryMiB int64                 `json:"memory_mib,omitempty"`
	Resources model.Resources       `json:"resources,omitempty"`
	// Owner and Generation are copied from the launch request.
	Owner      string `json:"owner,omitempty"`
	Generation int64  `json:"generation,omitempty"`
	// GraceMS is the delay between SIGTERM and SIGKILL. In a launch record, it applies when the worker stops.
	GraceMS int64 `json:"grace_ms,omitempty"`
	// StopIfIsolated is copied from the launch request.
	StopIfIsolated bool `json:"stop_if_isolated,omitempty"`
	// ByWorker marks a kill that the worker decided on, not the leader, for example at shutdown.
	ByWorker bool `json:"infra,omitempty"`
	// FailureCode, if set, makes such a kill a failure of the process.
	FailureCode model.ReasonCode `json:"blame,omitempty"`
	// Request and its secrets are set for a launch that the next worker process must repeat. The secrets
	// are stored separately because encoding the request redacts them.
	Request     *wire.LaunchRequest `json:"request,omitempty"`
	Secret      string              `json:"secret,omitempty"`
	SparkSecret string              `json:"spark_secret,omitempty"`
}

// SetRequest stores o and its secrets in a launch record.
func (r *Record) SetRequest(o *wire.LaunchRequest) {
	r.Request, r.Secret, r.SparkSecret = o, o.Secret.Reveal(), o.SparkSecret.Reveal()
}

// check validates a decoded record.
func (r *Record) check() error {
	switch r.Kind {
	case RecordAppEnded, RecordAppCleaned:
		if _, err := r.App.Number(); err != nil {
			return err
		}
		return nil
	case RecordLaunch, RecordKill, RecordAck, RecordResumed:
		if r.Request != nil && r.Request.Ref != r.Ref {
			return errors.New("launch record holds another executor's request")
		}
	case RecordStart:
		if r.Proc == nil {
			return errors.New("start record has no process")
		}
	case RecordEnd:
		if r.Report == nil || !r.Report.State.Terminal() || r.Report.Ref != r.Ref {
			return errors.New("end record has no matching final report")
		}
	default:
		return fmt.Errorf("unknown kind %q", r.Kind)
	}
	if _, err := r.Ref.Job.Number(); err != nil {
		return err
	}
	if r.Ref.Executor < 0 {
		return fmt.Errorf("invalid executor ID %d", r.Ref.Executor)
	}
	return nil
}

// Journal is an append-only log of executor state changes. Except for Stuck, it is not safe for
// concurrent use.
//
// Writes survive a process crash, but fsync is asynchronous, so a power failure can lose the last
// records. That cannot cause a duplicate launch. The power failure also kills every executor, and
// the worker persists a new incarnation before it reconnects. The leader marks executors missing
// from the new inventory as LOST and never resends their launches, and the fence rejects requests
// for the old incarnation.
type Journal struct {
	log *recordlog.Log

	// While batching is set, Append buffers encoded records in pending until Flush.
	batching       bool
	pending        []byte
	pendingRecords int
}

// OpenedJournal is the result of OpenJournal.
type OpenedJournal struct {
	Journal *Journal
	Records []Record
	// Warning describes a torn write that was dropped, or is empty.
	Warning string
}

// OpenJournal reads the journal at path and opens it for appending. A torn write at the end is
// dropped. Corruption is an error: replaying only the records before it could repeat a launch or
// forget a kill.
func OpenJournal(path string) (OpenedJournal, error) {
	var out OpenedJournal
	note, err := recordlog.Read(path, journalFormat(), func(payload []byte) error {
		r, err := decodeRecord(payload)
		if err == nil {
			out.Records = append(out.Records, r)
		}
		return err
	})
	if errors.Is(err, recordlog.ErrCorrupt) {
		return OpenedJournal{}, fmt.Errorf(
			"%w; delete it and restart the worker, which terminates any executors that still run here", err)
	}
	if err != nil {
		return OpenedJournal{}, fmt.Errorf("read journal: %w", err)
	}
	out.Warning = note
	payloads, err := encodeRecords(out.Records)
	if err != nil {
		return OpenedJournal{}, err
	}
	// Always rewrite the file, which removes any torn tail.
	log, err := recordlog.Create(path, journalFormat(), payloads...)
	if err != nil {
		return OpenedJournal{}, fmt.Errorf("open journal: %w", err)
	}
	out.Journal = &Journal{log: log}
	return out, nil
}

func decodeRecord(payload []byte) (r Record, err error) {
	if err := json.Unmarshal(payload, &r); err != nil {
		return r, fmt.Errorf("record: %w", err)
	}
	if err := r.check(); err != nil {
		return r, fmt.Errorf("record: %w", err)
	}
	return r, nil
}

func encodeRecords(records []Record) ([][]byte, error) {
	payloads := make([][]byte, 0, len(records))
	for _, r := range records {
		payload, err := json.Marshal(r)
		if err != nil {
			return nil, fmt.Errorf("encode journal record: %w", err)
		}
		payloads = append(payloads, payload)
	}
	return payloads, nil
}

// Append writes records, or buffers them during a batch. After a failed write the file is either
// unchanged, or all appends fail until Rewrite.
func (j *Journal) Append(records ...Record) error {
	if _, _, broken := j.log.Size(); broken {
		return errors.New("append to journal: an earlier write was incomplete")
	}
	payloads, err := encodeRecords(records)
	if err != nil {
		return err
	}
	b := j.pending
	for _, p := range payloads {
		b, err = recordlog.AppendFrame(b, p, maxJournalRecord)
		if err != nil {
			return fmt.Errorf("append to journal: %w", err)
		}
	}
	j.pending = b
	j.pendingRecords += len(records)
	if j.batching {
		return nil
	}
	return j.Flush()
}

// BeginBatch buffers subsequent appends so that they share one write. The caller must not act on
// those records until Flush succeeds.
func (j *Journal) BeginBatch() { j.batching = true }

// Flush ends the batch and writes all of its records or none.
func (j *Journal) Flush() error {
	b, records := j.pending, j.pendingRecords
	j.batching, j.pending, j.pendingRecords = false, j.pending[:0], 0
	if len(b) == 0 {
		return nil
	}
	if err := j.log.AppendFrames(b, records); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

// NeedsCompaction reports whether the journal is broken or much larger than its live records.
func (j *Journal) NeedsCompaction(live int) bool {
	_, records, broken := j.log.Size()
	mostlyGarbage := records > compactMinRecords && records > compactMinRatio*live
	return broken || mostlyGarbage
}

// Rewrite atomically replaces the journal's contents.
func (j *Journal) Rewrite(records []Record) error {
	payloads, err := encodeRecords(records)
	if err == nil {
		err = j.log.Rewrite(payloads...)
	}
	if err != nil {
		return fmt.Errorf("rewrite journal: %w", err)
	}
	return nil
}

// Size returns the journal's size in bytes and records.
func (j *Journal) Size() (bytes int64, records int) {
	bytes, records, _ = j.log.Size()
	return bytes, records
}

// Stuck returns nil unless an fsync has been running for longer than threshold. In that case it
// returns a channel that is closed when the fsync completes.
func (j *Journal) Stuck(threshold time.Duration) <-chan struct{} { return j.log.Stuck(threshold) }

// Close closes the file. It is idempotent.
func (j *Journal) Close() error { return j.log.Close() }
