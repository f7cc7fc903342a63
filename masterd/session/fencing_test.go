package session

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

func TestWorkerSession_DeposedLeaderRejectsHello(t *testing.T) {
	m := newTestManager(t)
	for term, want := range map[uint64]error{m.Term: nil, m.Term + 1: model.ErrNotLeader} {
		h := wire.WorkerHello{Worker: workerID, Incarnation: 1, Cluster: m.View().Cluster(), HighestTerm: term}
		s := &workerSession{m: m, hello: h}
		if err := s.admit(); !errors.Is(err, want) {
			t.Errorf("the worker has seen term %d: got %v, want %v", term, err, want)
		}
	}
}

// A worker forgets an exit once its report is acknowledged.
func TestWorkerSession_DoesNotAckRejectedReport(t *testing.T) {
	for rejection, wantAck := range map[model.Rejection]bool{
		model.RejectNone:           true,
		model.RejectWorkerNotAlive: false,
	} {
		s := &workerSession{m: newTestManager(t), out: make(chan []wire.WorkerDown, 1)}
		outcome := reportsOutcome{results: []fsm.Result{{}, {Rejection: rejection}}}
		err := s.acknowledge(t.Context(), []wire.WorkerReport{{Seq: 1}, {Seq: 2}}, outcome)
		if acked := len(s.out) > 0; acked != wantAck || (err == nil) != wantAck {
			t.Errorf("rejection %v: got ack %t and error %v, want ack %t", rejection, acked, err, wantAck)
		}
	}
}
