//go:build e2e

package masters

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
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
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	e, ports := e2e.NewMonitor(t), e2e.NewReservation(t)
	reads := 0
	for n := range rounds {
		old, _ := e.AwaitHealthy(t, c)
		app := registerApp(t, c, e2e.CommandSpec("old value", 4096, "true")) // too large to place
		old.Stop(t)
		cl, err := c.Access.Client("", e2e.GRPCAddrs(c.Others(old))...)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
		err = cl.KillJob(ctx, app, "the new value")
		cancel()
		_ = cl.Close()
		if err != nil {
			t.Fatalf("round %d: write the new value: %v", n, err)
		}
		old.Cont(t)
		reads += readsFresh(t, e, string(app), old)
		if n > 0 {
			continue
		}
		for _, m := range c.Masters {
			m.Proc.Signal(t, syscall.SIGKILL)
		}
		for i, m := range c.Masters {
			m.Proc.AwaitEnd(t, e2e.GoneWithin)
			ports.Keep(t, m)
			c.Masters[i] = c.LaunchOnSamePorts(t, m)
		}
		reads += readsFresh(t, e, string(app), c.Masters...)
	}
	t.Logf("%d strong reads in %d rounds, none of them stale", reads, rounds)
}

// readsFresh sends concurrent strong reads for a killed application and fails if any shows it as
// live. It returns the number of reads.
func readsFresh(t *testing.T, e *e2e.Monitor, app string, masters ...*e2e.Node) int {
	t.Helper()
	const readers, each = 4, 5
	var wg sync.WaitGroup
	var done atomic.Int64
	for _, m := range masters {
		svc := rpc.ClusterClient(e.To(t, m))
		for range readers {
			wg.Go(func() {
				deadline := time.Now().Add(e2e.SettleWithin)
				for responded := 0; responded < each; {
					ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
					v, err := svc.Job(ctx, api.JobRequest{ID: app, Strong: true, RecordOnly: true})
					cancel()
					switch {
					case err == nil && !v.Terminal:
						t.Errorf("%s returned the stale state %s", m.Name, v.State)
						return
					case err == nil:
						responded++
						done.Add(1)
					case time.Now().After(deadline):
						t.Errorf("%s: no response within %s: %v", m.Name, e2e.SettleWithin, err)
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
	responded int           // responses within e2e.RequestTimeout
	prompt    int           // responses within pollStatusWithin
	stale     int           // responses that report no leader
	wrong     string        // describes an inconsistent response
}

func TestLeaderLoss_StatusStaysAvailable(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	e, ports := e2e.NewMonitor(t), e2e.NewReservation(t)
	e.AwaitHealthy(t, c)
	stop := pollStatus(t, c)
	for range pollKills {
		leader, _ := e.AwaitHealthy(t, c)
		leader.Proc.Kill9(t)
		e2e.Eventually(t, e2e.SettleWithin, "another master leads", func() string {
			for _, m := range c.Others(leader) {
				if st, err := e.Status(t, m); err == nil && string(st.Leader) == m.ID {
					return ""
				}
			}
			return "none does"
		})
		ports.Keep(t, leader)
		c.LaunchOnSamePorts(t, leader)
	}
	e.AwaitHealthy(t, c)
	polls := stop()
	stale := 0
	for _, p := range polls {
		stale += min(1, p.stale)
		if p.responded == 0 {
			t.Errorf("poll at %s: no response within %s", p.at.Round(time.Millisecond), e2e.RequestTimeout)
		} else if p.prompt == 0 {
			testtier.Timed(t).Errorf("poll at %s: no response within %s", p.at.Round(time.Millisecond), pollStatusWithin)
		}
		if p.wrong != "" {
			t.Errorf("the poll after %s: %s", p.at.Round(time.Millisecond), p.wrong)
		}
	}
	t.Logf("%d polls during %d kills, %d with a leaderless response", len(polls), pollKills, stale)
}

// pollStatus polls all masters periodically until stop is called, which returns the results.
func pollStatus(t *testing.T, c *e2e.Cluster) (stop func() []poll) {
	t.Helper()
	var asked []rpc.ClusterService
	for _, m := range c.Masters { // dedicated connections, so that polls do not queue
		conn, err := c.Access.Dial(m.GRPC, "")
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
			began := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
			defer cancel()
			v, err := svc.Status(ctx)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			p.responded++
			if time.Since(began) <= pollStatusWithin {
				p.prompt++
			}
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
