package gateway

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/wire"
)

// pausingRelay returns the relay of a driver that can pause, and the buffer that gets its messages.
func pausingRelay(t *testing.T) (*relay, *bytes.Buffer) {
	t.Helper()
	near, far := net.Pipe()
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	out := new(bytes.Buffer)
	return newRelay(&conn{nc: scripted{Conn: near, out: out}}, true), out
}

func TestRelay_InstructsADriverThatCanPause(t *testing.T) {
	const running, leaving = model.ExecutorRunning, model.ExecutorDecommissioning
	type step struct {
		after  time.Duration
		change wire.DriverExecutor
		want   string
	}
	victim := wire.DriverExecutor{State: leaving, Cause: model.CausePreempted, Reason: "for\njob", Paused: true}
	overdueVictim := victim
	overdueVictim.Overdue = true
	peer := wire.DriverExecutor{ID: 1, State: running}
	for name, steps := range map[string][]step{
		"pause and resume": {
			{0, wire.DriverExecutor{State: running, Paused: true}, "0 pause false \n"},
			{0, wire.DriverExecutor{State: running, Paused: true, Idle: true}, "0 pause true \n"},
			{0, wire.DriverExecutor{State: running}, ""},
		},
		"drain without a peer": {
			{0, wire.DriverExecutor{State: leaving}, "0 run false worker is draining\n"},
			{maxDecommissionWait, wire.DriverExecutor{State: leaving}, "0 drain false worker is draining\n"},
			{0, wire.DriverExecutor{State: leaving, Overdue: true}, "0 decommission false worker is draining\n"},
			{0, wire.DriverExecutor{State: model.ExecutorExited}, ""},
		},
		"a paused executor is no peer": {
			{0, wire.DriverExecutor{ID: 1, State: running, Paused: true}, "1 pause false \n"},
			{0, wire.DriverExecutor{State: leaving}, "0 run false worker is draining\n1 pause false \n"},
			{0, peer, "0 drain false worker is draining\n"},
		},
		"victim": {{0, overdueVictim, "0 decommission false for job\n"}},
		"handover": {
			{0, victim, "0 run false for job\n"},
			{0, wire.DriverExecutor{ID: 1, State: model.ExecutorPlaced}, "0 run false for job\n"},
			{0, peer, "0 run false for job\n"},
			{peerReadyAfter, peer, "0 drain false for job\n"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, _ := pausingRelay(t)
				for i, s := range steps {
					time.Sleep(s.after)
					r.executorChanged(s.change)
					if got := r.instructions(); got != s.want {
						t.Errorf("step %d: got %q, want %q", i, got, s.want)
					}
				}
			})
		})
	}
}

func TestRelay_RepeatsInstructionsButSendsNoPartialList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, out := pausingRelay(t)
		wantSent := func(when string, texts ...string) {
			t.Helper()
			r.update()
			var want bytes.Buffer
			for _, text := range texts {
				_ = frame.Write(&want, frame.Frame{Type: frame.OneWay, Body: r.c.envelope(jvm.PausesEndpoint, message.String(text))})
			}
			if out.String() != want.String() {
				t.Errorf("%s: got %q, want %q", when, out, texts)
			}
			out.Reset()
		}
		r.start()
		wantSent("before the list")
		r.executorChanged(wire.DriverExecutor{State: model.ExecutorRunning, Paused: true})
		<-r.due
		wantSent("after the list", "0 pause false \n")
		wantSent("without a change")
		r.executorChanged(wire.DriverExecutor{State: model.ExecutorRunning})
		wantSent("after a resumption", "")
		<-r.due
		wantSent("later", "")
	})
}

func TestAddReport(t *testing.T) {
	var got api.SetTargetsRequest
	for _, report := range []string{"barrier false true", "3 true ", "4 false stream"} {
		if err := addReport(&got, report); err != nil {
			t.Error(err)
		}
	}
	for _, report := range []string{"", "3 true", "x true data"} {
		if addReport(&got, report) == nil {
			t.Errorf("%q was accepted", report)
		}
	}
	want := api.SetTargetsRequest{
		SetInBarrier: true, AwaitsBarrier: true,
		Activities: []model.Activity{{Executor: 3, Idle: true}, {Executor: 4, Keeps: model.KeepsStream}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
