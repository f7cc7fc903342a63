package acl

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// peerCallTimeout bounds an RPC to another master.
const peerCallTimeout = 5 * time.Second

// These limits bound the log writes that unauthorized callers can cause: one command of at most
// auditUsers+1 events per pause. The pause grows to auditPauseMax while denials continue.
const (
	// auditKinds is small enough that a minute's flood on three masters fits in model.MaxAuditDenials.
	auditKinds = 16
	// Up to auditUsers, each authenticated user still gets one event, so that a flood hides nobody.
	auditUsers    = 48
	auditPause    = time.Second
	auditPauseMax = time.Minute
	// auditChanges limits the queued events for the authorized calls of each model.AuditLine.Owner.
	auditChanges = 256
)

// auditKind is the key by which denied calls are aggregated.
type auditKind struct {
	principal, credential, from, action, object string
}

// AuditQueue buffers audit events until they are committed. Similar denials are merged into one
// event with a count, and overflow is counted without details. It is safe for concurrent use.
type AuditQueue struct {
	mu       sync.Mutex
	denied   map[auditKind]*model.AuditLine
	order    []auditKind
	overflow model.AuditLine // overflow; unused if Count is 0
	changes  []model.AuditLine
	queued   watch.Notifier
}

// NewAuditQueue returns an empty queue.
func NewAuditQueue() *AuditQueue {
	return &AuditQueue{denied: make(map[auditKind]*model.AuditLine), queued: watch.NewNotifier()}
}

// add queues an event. It never blocks.
func (b *AuditQueue) add(l model.AuditLine, now time.Time) {
	ClipAudit(&l)
	if l.Wall == 0 {
		l.Wall = now.UnixMilli()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addLocked(l)
	b.queued.Notify()
}

func (b *AuditQueue) addLocked(l model.AuditLine) {
	l.Count = max(l.Count, 1)
	if !l.Refused() {
		b.addChange(l)
		return
	}
	kind := auditKind{l.Principal, l.Credential, l.From, l.Action, l.Object}
	if known := b.denied[kind]; known != nil {
		known.Count += l.Count
		known.Wall = min(known.Wall, l.Wall)
		return
	}
	if b.hasRoomFor(l) {
		b.denied[kind] = &l
		b.order = append(b.order, kind)
		return
	}
	if b.overflow.Count == 0 {
		b.overflow = model.AuditLine{Wall: l.Wall, Action: "many calls", Outcome: model.AuditRefused}
	}
	b.overflow.Count += l.Count
	b.overflow.Reason = fmt.Sprintf("%d more denied calls; only the first %d distinct ones were recorded",
		b.overflow.Count, auditKinds)
}

// hasRoomFor reports whether a new kind of denial gets an event of its own. Beyond auditKinds, only the
// first denial of an authenticated user does.
func (b *AuditQueue) hasRoomFor(l model.AuditLine) bool {
	if len(b.denied) < auditKinds {
		return true
	}
	if len(b.denied) >= auditUsers || l.Credential == "" {
		return false
	}
	sameUser := func(k auditKind) bool { return k.credential != "" && k.principal == l.Principal }
	return !slices.ContainsFunc(b.order, sameUser)
}

// addChange queues an authorized call. If its owner has too many queued, it counts the call in their
// latest event with the same action.
func (b *AuditQueue) addChange(l model.AuditLine) {
	owner := l.Owner()
	queued := 0
	var sameAction *model.AuditLine
	for i := range b.changes {
		other := &b.changes[i]
		if other.Owner() != owner {
			continue
		}
		queued++
		if other.Action == l.Action {
			sameAction = other
		}
	}
	if queued < auditChanges || sameAction == nil {
		b.changes = append(b.changes, l)
		return
	}
	sameAction.Count += l.Count
}

// ClipAudit truncates an event to the FSM's size limits, since callers control some of its fields.
func ClipAudit(l *model.AuditLine) {
	for _, s := range []*string{&l.Principal, &l.Credential, &l.From, &l.Action} {
		*s = model.TrimText(safetext.Line(*s), model.MaxNameBytes)
	}
	if l.Action == "" {
		l.Action = "unknown"
	}
	if l.Outcome != model.AuditOK {
		l.Outcome = model.AuditRefused
	}
	l.Object = model.TrimReason(l.Object)
	l.Reason = model.TrimReason(l.Reason)
	l.Index = 0
	l.Count = max(l.Count, 0)
}

// take dequeues up to model.MaxAuditLines events and reports whether they include denials.
func (b *AuditQueue) take() (lines []model.AuditLine, denials bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, kind := range b.order {
		lines = append(lines, *b.denied[kind])
	}
	if b.overflow.Count > 0 {
		lines = append(lines, b.overflow)
	}
	denials = len(lines) > 0
	clear(b.denied)
	b.order = nil
	b.overflow = model.AuditLine{}
	n := min(len(b.changes), model.MaxAuditLines-len(lines))
	lines = append(lines, b.changes[:n]...)
	b.changes = slices.Delete(b.changes, 0, n)
	if len(b.changes) > 0 {
		b.queued.Notify()
	}
	return lines, denials
}

// requeue puts back events that could not be committed.
func (b *AuditQueue) requeue(lines []model.AuditLine) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range lines {
		b.addLocked(l)
	}
	b.queued.Notify()
}

// AuditWriter commits the events in an AuditQueue. It runs on every master.
type AuditWriter struct {
	ID     model.MasterID
	Queue  *AuditQueue
	Node   command.Proposer
	Leader Leader
	Conn   func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Log    hclog.Logger
}

// Run commits queued events until ctx is canceled.
func (w *AuditWriter) Run(ctx context.Context) error {
	backoff := retry.New(auditPause, auditPauseMax)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.Queue.queued:
		}
		lines, denials := w.Queue.take()
		if len(lines) == 0 {
			backoff.Reset()
			continue
		}
		if err := w.commit(ctx, lines); err != nil {
			w.Log.Debug("failed to commit audit events; will retry", "lines", len(lines), "err", err)
			w.Queue.requeue(lines)
			denials = true
		}
		if !denials {
			continue
		}
		quiet, err := w.pause(ctx, backoff.Next())
		if err != nil {
			return nil //nolint:nilerr // cancellation is a clean shutdown
		}
		if quiet {
			backoff.Reset()
		}
	}
}

// pause sleeps for d and reports whether no denials are queued afterwards.
func (w *AuditWriter) pause(ctx context.Context, d time.Duration) (quiet bool, err error) {
	if err := watch.Sleep(ctx, d); err != nil {
		return false, err
	}
	b := w.Queue
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.order) == 0, nil
}

// commit proposes the events, or forwards them if this master is a standby.
func (w *AuditWriter) commit(ctx context.Context, lines []model.AuditLine) error {
	if w.Leader.Leading() {
		return command.Commit(ctx, w.Node, command.RecordAudit(lines))
	}
	conn, err := w.Conn(w.Leader.LeaderAddr())
	if err != nil {
		return fmt.Errorf("forward audit events to leader: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	if err := rpc.AccessClient(conn).RecordAudit(ctx, wire.RecordAuditRequest{Master: w.ID, Lines: lines}); err != nil {
		return fmt.Errorf("forward audit events to leader: %w", err)
	}
	return nil
}
