package limit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestPool_ServesWaitingUsersInRotation(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		p := NewPool("requests", 2, nil) // users share one unit
		held, _ := drain(p, "cy")
		var served []User
		var all sync.WaitGroup
		for _, user := range []User{"bob", "bob", "bob", "ann", "ann"} {
			all.Go(func() {
				release, err := p.Wait(t.Context(), user, 1)
				if err != nil {
					t.Error(err)
					return
				}
				served = append(served, user)
				release()
			})
			synctest.Wait()
		}
		held[0]()
		all.Wait()
		if diff := cmp.Diff([]User{"bob", "ann", "bob", "ann", "bob"}, served); diff != "" {
			t.Errorf("order (-want +got):\n%s", diff)
		}
	})
}

func TestPool_WaiterThatGivesUpUnblocksTheNext(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		p := NewPool("bytes", 16, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() { _, _ = p.Wait(ctx, "bob", 100) }()
		synctest.Wait()
		began := time.Now()
		if _, err := p.Wait(t.Context(), "bob", 1); err != nil || time.Since(began) != time.Second {
			t.Errorf("got %v after %s, want the unit after 1s", err, time.Since(began))
		}
	})
}

// testQueue has the seats of a master with two cores.
func testQueue() *Queue {
	q := NewQueue("calls", nil)
	q.seats = NewPool("calls", 4, nil)
	return q
}

// flood repeats a request that computes for the given time on 100 goroutines, until the test ends. It returns
// the number of requests that have had their turn.
func flood(t *testing.T, q *Queue, user User, computes time.Duration) *atomic.Int64 {
	var served atomic.Int64
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for range 100 {
		all.Go(func() {
			for t.Context().Err() == nil {
				if turn, err := q.Wait(t.Context(), user, RequestCost); err == nil {
					served.Add(1)
					time.Sleep(computes)
					turn.End()
				}
			}
		})
	}
	return &served
}

func TestQueue_FloodGetsAQuarterOfACore(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		const computes = 100 * time.Millisecond
		served := flood(t, testQueue(), "bob", computes)
		time.Sleep(time.Minute)
		want := maxSaved + time.Minute/4
		if got := time.Duration(served.Load()) * computes; (got - want).Abs() > 3*computes {
			t.Errorf("the flood computed for %s in a minute, want %s", got, want)
		}
	})
}

func TestQueue_FloodDoesNotDelayAnotherUser(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		q := testQueue()
		flood(t, q, "bob", 300*time.Millisecond)
		for range 50 {
			time.Sleep(77 * time.Millisecond)
			began := time.Now()
			if err := q.Pace(t.Context(), "ann", RequestCost); err != nil || time.Since(began) > 0 {
				t.Fatalf("got %v after %s, want a turn immediately", err, time.Since(began))
			}
		}
	})
}

func TestQueue_ManyFloodsDelayAnOperatorForOneRotation(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		const users, computes = 12, 10 * time.Millisecond
		q := testQueue()
		for i := range users {
			flood(t, q, User(fmt.Sprint("user", i)), computes)
		}
		time.Sleep(time.Second)
		began := time.Now()
		err := q.Pace(t.Context(), Operator.Named("root"), RequestCost)
		if took := time.Since(began); err != nil || took > users*computes {
			t.Errorf("got %v after %s, want a turn within %s", err, took, users*computes)
		}
	})
}

func TestQueue_BurstRunsAtFullSpeed(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		q, began := testQueue(), time.Now()
		for range 4000 { // a submission is a read and a write
			if err := q.Pace(t.Context(), "ann", 2*RequestCost+CommitCost); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the burst was delayed by %s", took)
		}
	})
}

func TestQueue_RefusalSaysWhenToRetry(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		var reported string
		q := NewQueue("calls", func(name string, _ error) { reported = name })
		if err := q.Pace(t.Context(), "bob", 2*maxSaved); err != nil {
			t.Fatal(err)
		}
		attempt := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return q.Pace(ctx, "bob", RequestCost)
		}
		err := attempt()
		if !errors.Is(err, model.ErrOverloaded) || !strings.Contains(err.Error(), `"bob"`) || reported != "calls" {
			t.Fatalf("got %v, reported as %q; want an overload that names the user", err, reported)
		}
		time.Sleep(model.RetryAfter(err))
		if err := attempt(); err != nil {
			t.Errorf("at the time that the refusal named: %v", err)
		}
	})
}

func TestQueue_StuckTurnsExpire(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		q, began := testQueue(), time.Now()
		for _, user := range []User{"a", "b", "c", "d"} { // the last finds no seat
			if _, err := q.Wait(t.Context(), user, RequestCost); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took != maxTurn {
			t.Errorf("the last turn began after %s, want %s", took, maxTurn)
		}
	})
}

func TestQueue_ForgetsIdleUsers(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		q := testQueue()
		_ = q.Pace(t.Context(), "bob", time.Hour)
		for i := range 5 * minSweep {
			_ = q.Pace(t.Context(), Stranger(fmt.Sprint(i)), RequestCost)
			time.Sleep(time.Millisecond)
		}
		if n := len(q.accounts); n > minSweep || q.accounts["bob"] == nil {
			t.Errorf("%d accounts remain, want at most %d, including the one in debt", n, minSweep)
		}
	})
}
