//go:build linux

package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimFullDisk_MasterIsAvoidedAndReturns(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		full := c.Settled(20 * time.Second)
		before := c.Submit(testcluster.Sleepers("before", 1))
		only := c.Client(full)
		repair := c.BreakDisk(full.Host, syscall.ENOSPC)
		for i := range 5 { // each client starts at a random master
			if _, err := c.TrySubmit(c.Client(), testcluster.Sleepers(fmt.Sprint("during-", i), 1), 5*time.Second); err != nil {
				t.Fatal(err)
			}
		}

		if status, body := get(t, c, full, "/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "disk is full") {
			t.Errorf("/readyz: status %d: %s; want unready because of the disk", status, body)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := only.Job(ctx, api.JobRequest{ID: string(before)}); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "disk is full") {
			t.Errorf("a read from that master: got %v, want unavailable because of the disk", err)
		}
		awaitAlarms := func(want string) {
			t.Helper()
			for _, m := range c.Masters() {
				c.Until("alarms of "+m.Host, 30*time.Second, func() error {
					if got := alarms(t, c, m); got != want {
						time.Sleep(time.Second)
						return fmt.Errorf("got %q, want %q", got, want)
					}
					return nil
				})
			}
		}
		awaitAlarms("DISK_FULL " + string(full.ID()))

		repair()
		awaitAlarms("")
		if status, body := get(t, c, full, "/readyz"); status != http.StatusOK {
			t.Errorf("/readyz after the repair: status %d: %s", status, body)
		}
	})
}

func TestSimFullDisk_WorkerKeepsExecutorsAndReturns(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.StartWorkers(1)
		c.Settled(20 * time.Second)
		running := c.Running(c.Submit(testcluster.Sleepers("before", 1)), 1, 20*time.Second)

		repair := c.BreakDisk(c.Worker(0).Host, syscall.EROFS)
		spec := testcluster.Sleepers("during", 1)
		spec.Kind, spec.Completions = model.KindBatch, 1
		app := c.Submit(spec)
		time.Sleep(15 * time.Second)
		if a, _ := c.View().Job(app); a.State.Terminal() || len(a.Failures) > 0 || len(a.Finished) > 1 {
			t.Errorf("got %s with %d failures after %d launches, want a waiting application and at most one launch", a.State, len(a.Failures), len(a.Finished))
		}
		if why, err := c.Client().Why(t.Context(), string(app)); err != nil || !strings.Contains(fmt.Sprint(why.Reasons), "read-only file system") {
			t.Errorf("why: got %+v, %v, want the disk fault", why, err)
		}
		if got := c.Worker(0).Runs(); !slices.Equal(got, running) {
			t.Errorf("processes: got %v, want %v", got, running)
		}

		repair()
		c.Running(app, 1, 10*time.Second)
	})
}

func TestSimHungDisk_LaunchWaitsForSlowDiskButNotForever(t *testing.T) {
	for hangs, wantLost := range map[time.Duration]int{25 * time.Second: 0, 50 * time.Second: 2} {
		t.Run(hangs.String(), func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				c.StartMasters(1)
				c.StartWorkers(1)
				c.Settled(20 * time.Second)
				repair := c.HangDisk(c.Worker(0).Host)
				defer repair()
				app := c.Submit(testcluster.Sleepers("during", 2))
				time.Sleep(hangs)
				repair()
				running := c.Running(app, 2, 10*time.Second)
				if got := min(running[0].Executor, running[1].Executor); int(got) != wantLost {
					t.Errorf("got the executors %v, want %d lost launches before them", running, wantLost)
				}
			})
		})
	}
}

func TestSimHungDisk_WorkerKeepsExecutorsAndReturns(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.StartWorkers(1)
		c.Settled(20 * time.Second)
		w := c.Worker(0)
		running := c.Running(c.Submit(testcluster.Sleepers("before", 1)), 1, 20*time.Second)

		repair := c.HangDisk(w.Host)
		defer repair()
		app := c.Submit(testcluster.Sleepers("during", 1))
		time.Sleep(90 * time.Second)
		if rec, _ := c.View().Worker(w.ID()); rec.State != model.WorkerAlive || !strings.Contains(rec.Offer.Fault, "unresponsive") {
			t.Fatalf("got %s with disk fault %q, want ALIVE with an unresponsive disk", rec.State, rec.Offer.Fault)
		}
		if s, err := w.Status(t.Context()); err != nil || s.Ready {
			t.Errorf("got ready %v, %v, want an unready worker", s.Ready, err)
		}
		if a, _ := c.View().Job(app); len(a.Failures) > 0 || !slices.Equal(w.Runs(), running) {
			t.Errorf("got %d failures and processes %v, want none and %v", len(a.Failures), w.Runs(), running)
		}

		repair()
		c.Running(app, 1, 10*time.Second)
	})
}
