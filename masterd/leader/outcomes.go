package leader

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
)

// maxQueuedTerminations bounds memory, at about 40 MB, while the log's reader is stalled. It holds
// 100,000 executors and as many applications.
const maxQueuedTerminations = 250_000

// OutcomeLog logs each termination that this master applies as the leader, and each audit line in any
// role. A queue keeps formatting and I/O off the Raft apply goroutine. It is safe for concurrent use.
//
// A new leader repeats the lines of entries that it had not applied before the election, because its
// predecessor may have died before it logged them.
type OutcomeLog struct {
	wake watch.Notifier

	mu      sync.Mutex
	leading func() bool // nil until Follow
	after   uint64
	queue   []appliedOutcome
	queued  int
	dropped int
}

type appliedOutcome struct {
	index        uint64
	terminations []fsm.Termination
	audit        []model.AuditLine
}

// NewOutcomeLog returns a log that ignores all entries until Follow is called.
func NewOutcomeLog() *OutcomeLog { return &OutcomeLog{wake: watch.NewNotifier()} }

// Follow accepts audit lines, and the terminations that are applied while leading returns true. That must not
// block. Entries up to after are ignored, because a restarted master replays them.
func (l *OutcomeLog) Follow(after uint64, leading func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.after, l.leading = after, leading
}

// Add queues the lines of one log entry in constant time. It keeps the slices of outcome.
func (l *OutcomeLog) Add(index uint64, outcome fsm.Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leading == nil || index <= l.after {
		return
	}
	entry := appliedOutcome{index: index, audit: outcome.Audit}
	if l.leading() {
		entry.terminations = outcome.Terminations
	}
	lines := len(entry.terminations) + len(entry.audit)
	if lines == 0 || l.queued >= maxQueuedTerminations {
		l.dropped += lines
		return
	}
	l.queue = append(l.queue, entry)
	l.queued += lines
	l.wake.Notify()
}

// Run writes to log until ctx is canceled, and then flushes the queue.
func (l *OutcomeLog) Run(ctx context.Context, log hclog.Logger) error {
	for {
		select {
		case <-l.wake:
			l.flush(log)
		case <-ctx.Done():
			l.flush(log)
			return nil
		}
	}
}

func (l *OutcomeLog) flush(log hclog.Logger) {
	l.mu.Lock()
	queue, dropped := l.queue, l.dropped
	l.queue, l.queued, l.dropped = nil, 0, 0
	l.mu.Unlock()
	for _, entry := range queue {
		for _, line := range entry.audit {
			log.Info("audit", auditFields(line)...)
		}
		for _, t := range entry.terminations {
			log.Info(string(t.Kind)+" terminated", append(terminationFields(t), "index", entry.index)...)
		}
	}
	if dropped > 0 {
		log.Warn("log output is too slow; some terminations or audit events were not logged", "dropped", dropped)
	}
}

// auditFields quotes what a client may have chosen, so that it cannot forge a line.
func auditFields(l model.AuditLine) []any {
	out := []any{"principal", hclog.Quote(l.Principal), "action", hclog.Quote(l.Action), "outcome", l.Outcome}
	optional := [][2]string{{"object", l.Object}, {"credential", l.Credential}, {"from", l.From}, {"reason", l.Reason}}
	for _, field := range optional {
		if field[1] != "" {
			out = append(out, field[0], hclog.Quote(field[1]))
		}
	}
	if l.Count > 1 {
		out = append(out, "count", l.Count)
	}
	return append(out, "index", l.Index)
}

func terminationFields(t fsm.Termination) []any {
	var out []any
	add := func(key string, value any, present bool) {
		if present {
			out = append(out, key, value)
		}
	}
	add("app", string(t.App), t.App != "")
	add("driver", string(t.Driver), t.Driver != "")
	add("executor", int(t.Executor), t.Kind == fsm.TerminatedExecutor)
	add("attempt", int(t.Executor), t.Kind == fsm.TerminatedAttempt)
	add("worker", string(t.Worker), t.Worker != "")
	add("state", t.State, true)
	add("cause", string(t.Cause), t.Cause != "")
	add("exit_code", t.ExitCode, t.ExitCode >= 0)
	add("signal", t.Signal, t.Signal > 0)
	add("reason", hclog.Quote(t.Reason), t.Reason != "") // quoted to stay on one line
	return out
}

// Exits passes terminations from the Raft apply goroutine to the scheduling loop, while that runs. The
// zero value is ready for concurrent use.
type Exits struct {
	mu         sync.Mutex
	collecting bool
	queue      []fsm.Termination
}

// Add queues the terminations of one log entry.
func (e *Exits) Add(list []fsm.Termination) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.collecting && len(e.queue) < maxQueuedTerminations {
		e.queue = append(e.queue, list...)
	}
}

func (e *Exits) collect(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.collecting = on
	e.queue = nil
}

func (e *Exits) drain() (list []fsm.Termination) {
	e.mu.Lock()
	defer e.mu.Unlock()
	list, e.queue = e.queue, nil
	return list
}
