//go:build linux

package reconcile

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// ResendInterval is how long a report may be unacknowledged before it is sent again.
const ResendInterval = 2 * time.Second

const maxReportsPerMessage = 256

// Reports queues executor reports for the leader and resends them until they are acknowledged. Only
// the latest report per executor is kept. Not safe for concurrent use.
type Reports struct {
	// Archiving means that the worker has output that is not in the log archive yet. It is sent with each message.
	// When it turns false, the leader must learn that, so an empty message is sent if no other is due.
	Archiving     bool
	toldArchiving bool   // the leader may believe that Archiving is true
	clearingSeq   uint64 // sequence number of the unacknowledged message of this session that corrects that, or 0

	// Purged is the generation up to which the worker has purged removed users, or 0 if there is nothing to report.
	// It is sent once. If that message is lost, the leader repeats its request in the next session.
	Purged int64

	incarnation uint64
	seq         uint64 // last used

	pending map[model.ExecutorRef]*pendingReport
	order   []model.ExecutorRef // keys of pending in insertion order
}

type pendingReport struct {
	report model.ExecutorReport
	seq    uint64 // of the last send; 0 if this version is unsent
	sentAt time.Time
}

// NewReports returns an empty queue for an incarnation.
func NewReports(incarnation uint64) *Reports {
	return &Reports{incarnation: incarnation, pending: make(map[model.ExecutorRef]*pendingReport)}
}

// put queues r, replacing any pending report for the same executor.
func (q *Reports) put(r model.ExecutorReport) {
	p := q.pending[r.Ref]
	if p == nil {
		p = &pendingReport{}
		q.pending[r.Ref] = p
		q.order = append(q.order, r.Ref)
	}
	p.report, p.seq = r, 0
}

// BeginSession marks all pending reports as unsent. A new incarnation also resets the sequence.
func (q *Reports) BeginSession(incarnation uint64) {
	q.toldArchiving = q.toldArchiving || q.Archiving // the Hello has Archiving too
	q.clearingSeq = 0
	if incarnation != q.incarnation {
		q.incarnation, q.seq = incarnation, 0
	}
	for _, p := range q.pending {
		p.seq = 0
	}
}

// Peek returns the next message for the leader, or nil if none is due. It has the reports that are unsent, or
// unacknowledged after ResendInterval. The caller passes it to Sent after sending it. wake is the time of the next
// resend, or zero.
func (q *Reports) Peek(now time.Time) (message *wire.WorkerReport, wake time.Time) {
	var batch []model.ExecutorReport
	for _, ref := range q.order {
		p := q.pending[ref]
		due := p.sentAt.Add(ResendInterval)
		if p.seq != 0 && due.After(now) {
			if wake.IsZero() || due.Before(wake) {
				wake = due
			}
			continue
		}
		batch = append(batch, p.report)
		// A Python lock ends the message, because several would not fit in one Raft log entry.
		if len(batch) == maxReportsPerMessage || p.report.PythonLock != "" {
			break
		}
	}
	mustClearArchiving := q.toldArchiving && !q.Archiving && q.clearingSeq == 0
	if len(batch) == 0 && !mustClearArchiving && q.Purged == 0 {
		return nil, wake
	}
	return &wire.WorkerReport{
		Incarnation: q.incarnation, Seq: q.seq + 1, Executors: batch, Archiving: q.Archiving, Purged: q.Purged,
	}, wake
}

// Sent records that the message from the last Peek is in flight, so that its reports are not due until
// ResendInterval has passed.
func (q *Reports) Sent(message *wire.WorkerReport, now time.Time) {
	q.seq = message.Seq
	q.Purged = 0
	if message.Archiving {
		q.toldArchiving, q.clearingSeq = true, 0
	} else if q.toldArchiving {
		q.clearingSeq = message.Seq
	}
	for _, r := range message.Executors {
		q.pending[r.Ref].seq, q.pending[r.Ref].sentAt = message.Seq, now
	}
}

// Ack handles the leader's acknowledgement of all messages up to seq. It removes their reports and returns their
// executors. A report that has changed since it was sent stays.
func (q *Reports) Ack(seq uint64) []model.ExecutorRef {
	if q.clearingSeq != 0 && seq >= q.clearingSeq { // the leader now knows that Archiving is false
		q.toldArchiving, q.clearingSeq = false, 0
	}
	var done []model.ExecutorRef
	q.order = slices.DeleteFunc(q.order, func(ref model.ExecutorRef) bool {
		p := q.pending[ref]
		if p.seq == 0 || p.seq > seq {
			return false
		}
		delete(q.pending, ref)
		done = append(done, ref)
		return true
	})
	return done
}

// Len returns the number of unacknowledged reports.
func (q *Reports) Len() int { return len(q.pending) }

// Seq returns the sequence number of the last message sent.
func (q *Reports) Seq() uint64 { return q.seq }
