//go:build linux

package reconcile

import (
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

func TestReports_ResentUntilAcked(t *testing.T) {
	q := NewReports(3)
	put := func(n int, s model.ExecutorState) { q.put(model.ExecutorReport{Ref: ref(n), State: s}) }
	send := func(now time.Time) *wire.WorkerReport {
		m, _ := q.Peek(now)
		if m != nil {
			q.Sent(m, now)
		}
		return m
	}
	put(0, model.ExecutorLaunching)
	put(1, model.ExecutorLaunching)
	first := send(start)
	if first.Seq != 1 || len(first.Executors) != 2 || first.Incarnation != 3 {
		t.Fatalf("first message %+v", first)
	}
	if m := send(start.Add(ResendInterval - 1)); m != nil {
		t.Errorf("repeated too soon: %+v", m)
	}
	put(0, model.ExecutorRunning)
	if m := send(start.Add(1)); m.Seq != 2 || len(m.Executors) != 1 {
		t.Errorf("second message %+v, want one executor under 2", m)
	}
	if done := q.Ack(1); !slices.Equal(done, []model.ExecutorRef{ref(1)}) {
		t.Errorf("acknowledged %v, want only what has not changed since", done)
	}
	if m := send(start.Add(1 + ResendInterval)); m.Seq != 3 || len(m.Executors) != 1 {
		t.Errorf("repetition %+v, want one executor under 3", m)
	}
	q.BeginSession(3)
	if m := send(start.Add(2 + ResendInterval)); m.Seq != 4 {
		t.Errorf("on a new session %+v, want 4", m)
	}
	q.BeginSession(4)
	if m := send(start.Add(3 + ResendInterval)); m.Seq != 1 || m.Incarnation != 4 {
		t.Errorf("of a new incarnation %+v, want 1", m)
	}
	q.Ack(1)
	if q.Len() != 0 {
		t.Errorf("%d still waiting", q.Len())
	}
	for i := range maxReportsPerMessage + 5 {
		put(i, model.ExecutorRunning)
	}
	if m := send(start); len(m.Executors) != maxReportsPerMessage {
		t.Errorf("%d reports in one message, want %d", len(m.Executors), maxReportsPerMessage)
	}
	if m := send(start); len(m.Executors) != 5 {
		t.Errorf("%d reports in the next, want 5", len(m.Executors))
	}
}
