package executor

import (
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestRegistry_LimitsHeldTasks(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	r := newRegistry(func(*heldTask) (wire.TaskResult, [2]*capture) {
		<-release
		return wire.TaskResult{Outcome: wire.TaskDone}, [2]*capture{}
	}, func(*capture) {})
	r.slots = MaxHeldTasks
	tasks := func(from, n int) []wire.ExecTask {
		var out []wire.ExecTask
		for i := range n {
			out = append(out, wire.ExecTask{ID: wire.TaskID(from + i), Attempt: 1})
		}
		return out
	}
	if err := r.add(tasks(1, MaxHeldTasks+1)); err != nil {
		t.Fatal(err)
	}
	got := r.unsent()
	if len(got) != 1 || got[0].ID != MaxHeldTasks+1 || got[0].Outcome != wire.TaskNotRun || got[0].Error == "" {
		t.Errorf("one task above the limit gives %+v, want one NOT_RUN with a reason", got)
	}
	if err := r.add(tasks(MaxHeldTasks+2, MaxHeldTasks)); !errors.Is(err, errTooMany) {
		t.Errorf("error %v, want errTooMany", err)
	}
	close(release)
	<-r.close()
}

func TestRegistry_LimitsBatchSize(t *testing.T) {
	t.Parallel()
	r := newRegistry(func(*heldTask) (wire.TaskResult, [2]*capture) {
		return wire.TaskResult{Stdout: make([]byte, 2*maxBatchBytes/3)}, [2]*capture{}
	}, func(*capture) {})
	r.slots = 1
	for i := range 5 {
		if err := r.add([]wire.ExecTask{{ID: wire.TaskID(i + 1), Attempt: 1}}); err != nil {
			t.Fatal(err)
		}
	}
	r.running.Wait()
	var sizes []int
	for len(sizes) == 0 || sizes[len(sizes)-1] != 1 {
		<-r.ready
		batch := r.unsent()
		sizes = append(sizes, len(batch))
	}
	if diff := cmp.Diff([]int{2, 2, 1}, sizes); diff != "" {
		t.Errorf("batches (-want +got):\n%s", diff)
	}
	<-r.close()
}

func TestRegistry_LimitsConcurrencyToSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		step := make(chan struct{})
		r := newRegistry(func(*heldTask) (wire.TaskResult, [2]*capture) {
			running.Add(1)
			defer running.Add(-1)
			<-step
			return wire.TaskResult{Outcome: wire.TaskDone}, [2]*capture{}
		}, func(*capture) {})
		r.adopt(&wire.ExecutorWelcome{}, 3)
		const tasks = 100
		for id := range wire.TaskID(tasks) {
			if err := r.add([]wire.ExecTask{{ID: id + 1, Attempt: 1}}); err != nil {
				t.Fatal(err)
			}
		}
		for left := int64(tasks); left > 0; left-- {
			if synctest.Wait(); running.Load() != min(3, left) {
				t.Errorf("%d of %d tasks run, want %d", running.Load(), left, min(3, left))
			}
			step <- struct{}{}
		}
		<-r.close()
	})
}

func everyResultIsHeld(r *registry) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiting := 0
	for t := r.results.head; t != nil; t = t.next {
		if r.held[t.spec.ID] != t || !t.finished {
			return false
		}
		if !t.sent {
			waiting++
		}
	}
	return waiting == r.results.waiting
}

// The registry must stay consistent under any sequence of driver messages.
func FuzzDriverMessages(f *testing.F) {
	testtier.Real(f)
	f.Add([]byte{0, 1, 0, 1, 1, 1, 2, 1, 3, 1, 4, 1})
	f.Add([]byte{0, 1, 16, 1, 4, 0, 0, 2, 4, 2, 1, 2, 3, 2})
	f.Fuzz(func(t *testing.T, b []byte) {
		b = b[:min(len(b), 200)]
		var r *registry
		r = newRegistry(func(h *heldTask) (wire.TaskResult, [2]*capture) {
			for h.spec.ID%2 == 0 && r.killed(h) == "" {
				runtime.Gosched() // there is no real process to wait for
			}
			return wire.TaskResult{Outcome: wire.TaskDone}, [2]*capture{}
		}, func(*capture) {})
		r.slots, r.grace = 2, time.Hour
		for i := 0; i+1 < len(b); i += 2 {
			id := wire.TaskID(b[i+1] % 8)
			switch b[i] % 5 {
			case 0:
				spec := wire.ExecTask{ID: id, Attempt: int(b[i] / 5)}
				if err := r.add([]wire.ExecTask{spec}); err != nil {
					t.Fatal(err)
				}
			case 1:
				r.cancel([]wire.TaskID{id})
			case 2:
				r.ack([]wire.TaskID{id})
			case 3:
				r.fetch(wire.OutputFetch{ID: id, Offset: int64(b[i]) - 100, Limit: int(b[i])})
			case 4:
				r.adopt(&wire.ExecutorWelcome{Adopted: []wire.TaskID{id}}, 2)
			}
			r.unsent()
			if !everyResultIsHeld(r) {
				t.Fatal("result list and held tasks disagree")
			}
		}
		<-r.close()
		if len(r.held) != 0 || r.results.head != nil || r.results.waiting != 0 {
			t.Errorf("%d tasks and %d results remain after close", len(r.held), r.results.waiting)
		}
	})
}
