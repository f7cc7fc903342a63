//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testtier"
)

const (
	pollKills = 20

	pollStatusEvery  = 200 * time.Millisecond
	pollStatusWithin = time.Second
)

// Freezes the leader, writes through the others, and reads from it as it resumes. Then kills all
// masters and reads as soon as they restart.
func TestStrongRead_NeverStale(t *testing.T) {
	testtier.Long(t)
	const rounds = 3
	c := newCluster(t, size{workers: 1})
	e, ports := newMonitor(t), newReservation(t)
	reads := 0
	for n := range rounds {
		old, _ := e.awaitHealthy(t, c)
		app := c.register(t, commandSpec("old value", 4096, "true")) // too large to place
		old.stop(t)
		cl, err := c.access.client("", grpcAddrs(c.others(old))...)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		err = cl.KillApp(ctx, app, "the new value")
		cancel()
		_ = cl.Close()
		if err != nil {
			t.Fatalf("round %d: write the new value: %v", n, err)
		}
		old.cont(t)
		reads += readsFresh(t, e, string(app), old)
		if n > 0 {
			continue
		}
		for _, m := range c.masters {
			m.proc.signal(t, syscall.SIGKILL)
		}
		for i, m := range c.masters {
			m.proc.awaitEnd(t, goneWithin)
			ports.keep(t, m)
			c.masters[i] = c.launchOnSamePorts(t, m)
		}
		reads += readsFresh(t, e, string(app), c.masters...)
	}
	t.Logf("%d strong reads in %d rounds, none of them stale", reads, rounds)
}

// readsFresh sends concurrent strong reads for a killed application and fails if any shows it as
// live. It returns the number of reads.
func readsFresh(t *testing.T, e *monitor, app string, masters ...*node) int {
	t.Helper()
	const readers, each = 4, 5
	var wg sync.WaitGroup
	var done atomic.Int64
	for _, m := range masters {
		svc := rpc.ClusterClient(e.to(t, m))
		for range readers {
			wg.Go(func() {
				deadline := time.Now().Add(settleWithin)
				for responded := 0; responded < each; {
					ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
					v, err := svc.App(ctx, model.AppRequest{ID: app, Strong: true})
					cancel()
					switch {
					case err == nil && !v.Terminal:
						t.Errorf("%s returned the stale state %s", m.name, v.State)
						return
					case err == nil:
						responded++
						done.Add(1)
					case time.Now().After(deadline):
						t.Errorf("%s: no response within %s: %v", m.name, settleWithin, err)
						return
					}
				}
			})
		}
	}
	wg.Wait()
	return int(done.Load())
}

// poll is one round of concurrent status requests to all masters.
type poll struct {
	at        time.Duration // since the start
	responded int           // responses within the timeout
	stale     int           // responses that report no leader
	wrong     string        // describes an inconsistent response
}

func TestLeaderLoss_StatusStaysAvailable(t *testing.T) {
	testtier.Long(t)
	c := newCluster(t, size{workers: 1})
	e, ports := newMonitor(t), newReservation(t)
	e.awaitHealthy(t, c)
	stop := c.pollStatus(t)
	for range pollKills {
		leader, _ := e.awaitHealthy(t, c)
		leader.proc.kill9(t)
		eventually(t, settleWithin, "another master leads", func() string {
			for _, m := range c.others(leader) {
				if st, err := e.status(t, m); err == nil && string(st.Leader) == m.ID {
					return ""
				}
			}
			return "none does"
		})
		ports.keep(t, leader)
		c.launchOnSamePorts(t, leader)
	}
	e.awaitHealthy(t, c)
	polls := stop()
	stale := 0
	for _, p := range polls {
		stale += min(1, p.stale)
		if p.responded == 0 {
			t.Errorf("poll at %s: no response within %s", p.at.Round(time.Millisecond), pollStatusWithin)
		}
		if p.wrong != "" {
			t.Errorf("the poll after %s: %s", p.at.Round(time.Millisecond), p.wrong)
		}
	}
	t.Logf("%d polls during %d kills, %d with a leaderless response", len(polls), pollKills, stale)
}

// pollStatus polls all masters periodically until stop is called, which returns the results.
func (c *cluster) pollStatus(t *testing.T) (stop func() []poll) {
	t.Helper()
	var asked []rpc.ClusterService
	for _, m := range c.masters { // dedicated connections, so that polls do not queue
		conn, err := c.access.dial(m.GRPC, "")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		asked = append(asked, rpc.ClusterClient(conn))
	}
	quit, result := make(chan struct{}), make(chan []poll, 1)
	go func() {
		began := time.Now()
		tick := time.NewTicker(pollStatusEvery)
		defer tick.Stop()
		var wg sync.WaitGroup
		var polls []*poll
		for run := true; run; {
			p := &poll{at: time.Since(began)}
			polls = append(polls, p)
			wg.Go(func() { p.query(asked) })
			select {
			case <-quit:
				run = false
			case <-tick.C:
			}
		}
		wg.Wait()
		var out []poll
		for _, p := range polls {
			out = append(out, *p)
		}
		result <- out
	}()
	return func() []poll {
		close(quit)
		return <-result
	}
}

// query polls all masters concurrently.
func (p *poll) query(masters []rpc.ClusterService) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, svc := range masters {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), pollStatusWithin)
			defer cancel()
			v, err := svc.Status(ctx)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			p.responded++
			none, marked := v.Staleness.Leader == "", v.Staleness.LeaderlessFor > 0
			if none {
				p.stale++
			}
			if none != marked {
				p.wrong = fmt.Sprintf("%s reports leader %q and leaderless for %d ms",
					v.Staleness.Master, v.Staleness.Leader, v.Staleness.LeaderlessFor)
			}
		})
	}
	wg.Wait()
}
