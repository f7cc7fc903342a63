package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestClient_SingleStandbySeed(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	leader, standby := fc.master(t, nil), fc.master(t, nil)
	fc.setLeader(leader.addr)
	c := newClient(t, Config{Masters: []string{standby.addr}})
	got, err := c.SubmitJob(within(t, testTimeout), spec)
	if err != nil || got.Job == "" || got.Token != "token" {
		t.Fatalf("got %+v, %v", got, err)
	}
}

func TestClient_LostResponsesApplyOnce(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	var masters []*fakeMaster
	var cuts atomic.Int64
	var calm atomic.Bool
	for range 3 {
		masters = append(masters, fc.master(t, func(m *fakeMaster) {
			m.afterCommit = func() error {
				if cuts.Add(1)%3 == 1 && !calm.Load() {
					m.lis.cut()
				}
				return nil
			}
		}))
	}
	fc.setLeader(masters[0].addr)
	addrs := []string{masters[0].addr, masters[1].addr, masters[2].addr}
	const clients = 40
	ctx, cancel := context.WithCancel(within(t, testTimeout))
	defer cancel()
	var moving sync.WaitGroup
	moving.Go(func() { // rotate the leader, with leaderless gaps
		tick := time.NewTicker(30 * time.Millisecond)
		defer tick.Stop()
		// The faults must end: on a busy machine, no call fits between two leader changes.
		for i := 1; i < 100; i++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				fc.setLeader([]string{"", addrs[i/2%3]}[i%2])
			}
		}
		calm.Store(true)
	})
	var mu sync.Mutex
	apps := map[model.JobID]string{}
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			c := newClient(t, Config{Masters: []string{addrs[i%3]}})
			id := fmt.Sprintf("request-%d", i)
			got, err := c.SubmitJobWithID(ctx, id, spec)
			if err != nil {
				t.Errorf("client %d: %v", i, err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if other, taken := apps[got.Job]; taken {
				t.Errorf("%s and %s got the same application", other, id)
			}
			apps[got.Job] = id
		})
	}
	wg.Wait()
	cancel()
	moving.Wait()
	fc.mu.Lock()
	defer fc.mu.Unlock()
	if len(fc.committed) != clients {
		t.Fatalf("%d applications for %d clients", len(fc.committed), clients)
	}
	repeated := 0
	for _, n := range fc.calls {
		if n > 1 {
			repeated++
		}
	}
	if repeated == 0 {
		t.Fatal("no call was retried: fault injection had no effect")
	}
}

// Attempts are nearly instantaneous in virtual time, so the deadline falls between two of them.
func TestClient_DeadlineErrors(t *testing.T) {
	const unreachable = "master:1"
	for name, tc := range map[string]struct {
		prepare func(t *testing.T, fc *fakeCluster) string
		want    error
	}{
		"no leader": {func(t *testing.T, fc *fakeCluster) string {
			return fc.master(t, nil).addr
		}, model.ErrNoLeader},
		"a leader that is gone": {func(t *testing.T, fc *fakeCluster) string {
			m := fc.master(t, nil)
			fc.setLeader(unreachable)
			return m.addr
		}, model.ErrNoLeader},
		"an outcome that stays unknown": {func(t *testing.T, fc *fakeCluster) string {
			m := fc.master(t, func(m *fakeMaster) { m.afterCommit = func() error { return model.ErrOutcomeUnknown } })
			fc.setLeader(m.addr)
			return m.addr
		}, model.ErrOutcomeUnknown},
		"no master reachable": {func(*testing.T, *fakeCluster) string { return unreachable }, model.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T, fc *fakeCluster) {
				c := newClient(t, Config{Masters: []string{tc.prepare(t, fc)}, Dialer: fc.dialer(), Rand: seeded()})
				ctx := within(t, 5*time.Second)
				err := c.KillJob(ctx, "app-1", "")
				if !errors.Is(err, tc.want) || !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("got %v, want %v", err, tc.want)
				}
				for _, other := range []error{model.ErrNoLeader, model.ErrOutcomeUnknown, model.ErrUnavailable} {
					if !errors.Is(tc.want, other) && errors.Is(err, other) {
						t.Errorf("%v also matches %v", err, other)
					}
				}
			})
		})
	}
}

// The kernel still accepts connections for a stopped process.
func TestClient_ReadSkipsFrozenMaster(t *testing.T) {
	simulated(t, func(t *testing.T, fc *fakeCluster) {
		frozen, err := fc.listen(t)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = frozen.Close() }()
		addr := frozen.Addr().String()
		c := newClient(t, Config{Masters: []string{addr, fc.master(t, nil).addr}, Dialer: fc.dialer(), Rand: seeded()})
		for range 4 { // cover both seed orders
			began := time.Now()
			if _, err := c.Settings(within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > FirstReadTimeout+RetryMax {
				t.Errorf("the read took %s", took)
			}
			c.reader = NewLeaderFinder([]string{addr, c.reader.Leader()}, c.childRand())
		}
	})
}

func TestClient_DoesNotRetryRejection(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	m := fc.master(t, func(m *fakeMaster) { m.afterCommit = func() error { return model.RejectUnknownJob.Err("nope") } })
	fc.setLeader(m.addr)
	c := newClient(t, Config{Masters: []string{m.addr}})
	err := c.KillJob(within(t, testTimeout), "app-1", "")
	var rej *model.RejectedError
	if !errors.As(err, &rej) || !errors.Is(err, model.ErrNotFound) {
		t.Fatalf("got %v", err)
	}
	fc.mu.Lock()
	defer fc.mu.Unlock()
	for id, n := range fc.calls {
		if n != 1 {
			t.Errorf("%s arrived %d times", id, n)
		}
	}
}

func TestClient_RenewsExpiredBase(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	m := fc.master(t, nil)
	fc.setLeader(m.addr)
	c := newClient(t, Config{Masters: []string{m.addr}})
	ctx := within(t, testTimeout)
	if err := c.KillJob(ctx, "app-1", ""); err != nil {
		t.Fatal(err)
	}
	fc.mu.Lock()
	fc.index, fc.oldest = 200000, 150000
	fc.mu.Unlock()
	if err := c.KillJob(ctx, "app-1", ""); err != nil {
		t.Fatal(err)
	}
}

func TestClient_ExpiredRetryStaysUnknown(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	m := fc.master(t, func(m *fakeMaster) {
		m.afterCommit = func() error {
			fc.mu.Lock()
			defer fc.mu.Unlock()
			clear(fc.committed)
			fc.oldest = 1 << 40
			return model.ErrOutcomeUnknown
		}
	})
	fc.setLeader(m.addr)
	c := newClient(t, Config{Masters: []string{m.addr}})
	if err := c.KillJob(within(t, testTimeout), "app-1", ""); !errors.Is(err, model.ErrOutcomeUnknown) {
		t.Fatalf("got %v", err)
	}
}

func TestTransferLeadership_NoAmbiguousRetry(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	m := fc.master(t, func(m *fakeMaster) {
		m.afterCommit = func() error { m.lis.cut(); return nil }
	})
	fc.setLeader(m.addr)
	c := newClient(t, Config{Masters: []string{m.addr}})
	if err := c.TransferLeadership(within(t, testTimeout), ""); !errors.Is(err, model.ErrOutcomeUnknown) {
		t.Fatalf("got %v", err)
	}
	// The handler may still be running.
	fc.mu.Lock()
	defer fc.mu.Unlock()
	if fc.transfer != 1 {
		t.Fatalf("transferred %d times", fc.transfer)
	}
}

func TestClient_ReadsStickUntilFailure(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	a, b := fc.master(t, nil), fc.master(t, nil)
	c := newClient(t, Config{Masters: []string{deadAddr(t), a.addr, b.addr}})
	ctx := within(t, testTimeout)
	read := func() {
		t.Helper()
		if _, err := c.Settings(ctx); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		read()
	}
	if (a.reads == 5) == (b.reads == 5) {
		t.Fatalf("reads were spread: %d and %d", a.reads, b.reads)
	}
	first, second := a, b
	if b.reads == 5 {
		first, second = b, a
	}
	first.stop()
	read()
	if second.reads != 1 {
		t.Fatalf("the other master served %d reads", second.reads)
	}
}

func TestWaitEnded_SurvivesConnectionLoss(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	inside := make(chan struct{}, 2)
	var once sync.Once
	var a, b *fakeMaster
	block := func(m *fakeMaster) {
		m.waitApp = func(ctx context.Context, _ api.WaitJobRequest) (api.JobView, error) {
			first := false
			once.Do(func() { first = true })
			if !first {
				return api.JobView{ID: "app-1", Terminal: true, ChangeIndex: 5}, nil
			}
			inside <- struct{}{}
			<-ctx.Done()
			return api.JobView{}, ctx.Err()
		}
	}
	a, b = fc.master(t, block), fc.master(t, block)
	c := newClient(t, Config{Masters: []string{a.addr, b.addr}})
	got := make(chan error, 1)
	go func() {
		v, err := c.WaitEnded(within(t, testTimeout), "app-1")
		if err == nil && (!v.Terminal || v.ChangeIndex != 5) {
			err = fmt.Errorf("view %+v", v)
		}
		got <- err
	}()
	<-inside
	a.lis.cut()
	b.lis.cut()
	if err := <-got; err != nil {
		t.Fatal(err)
	}
}

func TestClient_NotFoundFallsBackToLeader(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	leader := fc.master(t, nil)
	standby := fc.master(t, func(m *fakeMaster) { m.lagging = true })
	fc.setLeader(leader.addr)
	fc.setApp(api.JobView{ID: "app-1", ChangeIndex: 3})
	c := newClient(t, Config{Masters: []string{standby.addr}})
	ctx := within(t, testTimeout)
	if v, err := c.Job(ctx, api.JobRequest{ID: "app-1"}); err != nil || v.ChangeIndex != 3 {
		t.Fatalf("got %+v, %v", v, err)
	}
	if _, err := c.Job(ctx, api.JobRequest{ID: "app-2"}); !errors.Is(err, model.ErrNotFound) {
		t.Fatalf("got %v", err)
	}
	if _, err := c.WaitJob(ctx, "app-2", 0); !errors.Is(err, model.ErrNotFound) {
		t.Fatalf("got %v", err)
	}
	if v, err := c.Why(ctx, "app-1"); err != nil || v.Staleness.Master != model.MasterID(leader.addr) {
		t.Fatalf("Why: got %+v, %v, want the leader's response", v, err)
	}
	if _, err := c.Why(ctx, "app-2"); !errors.Is(err, model.ErrNotFound) {
		t.Fatalf("why: got %v", err)
	}
}

// A standby that lags would find an earlier job of the name, and so not fail.
func TestClient_NameIsResolvedByTheLeader(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	leader, standby := fc.master(t, nil), fc.master(t, nil)
	fc.setLeader(leader.addr)
	fc.setApp(api.JobView{ID: "etl"})
	c := newClient(t, Config{Masters: []string{standby.addr}})
	if v, err := c.Why(within(t, testTimeout), "etl"); err != nil || v.Staleness.Master != model.MasterID(leader.addr) {
		t.Fatalf("got %+v, %v, want the leader's response", v, err)
	}
}

func TestReadLog_NotFoundFallsBackToLeader(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	leader := fc.master(t, func(m *fakeMaster) {
		m.readLog = func(_ context.Context, _ api.LogRequest, send func(api.LogChunk) error) error {
			return send(api.LogChunk{Data: []byte("said")})
		}
	})
	standby := fc.master(t, func(m *fakeMaster) {
		m.lagging = true
		m.readLog = func(_ context.Context, req api.LogRequest, _ func(api.LogChunk) error) error {
			return fmt.Errorf("%w: executor %s", model.ErrNotFound, req.Ref)
		}
	})
	fc.setLeader(leader.addr)
	fc.setApp(api.JobView{ID: "app-1", ChangeIndex: 3})
	c := newClient(t, Config{Masters: []string{standby.addr}})
	var output []byte
	keep := func(chunk api.LogChunk) error { output = append(output, chunk.Data...); return nil }
	req := api.LogRequest{Ref: model.ExecutorRef{Job: "app-1"}, Stream: api.LogStdout}
	if err := c.ReadLog(within(t, testTimeout), req, keep); err != nil || string(output) != "said" {
		t.Fatalf("got %q, %v", output, err)
	}
	req.Ref.Job = "app-2"
	if err := c.ReadLog(within(t, testTimeout), req, keep); !errors.Is(err, model.ErrNotFound) {
		t.Fatalf("got %v", err)
	}
}

func TestReadLog_Resumes(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	const whole = "the quick brown fox jumps over the lazy dog"
	flakyLog := func(m *fakeMaster) {
		m.readLog = func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
			from := req.Offset
			if from < 0 {
				from = 4
			}
			to := min(from+10, int64(len(whole)))
			if err := send(api.LogChunk{Offset: from, Data: []byte(whole[from:to])}); err != nil {
				return err
			}
			if to == int64(len(whole)) {
				return nil
			}
			return fmt.Errorf("%w: worker connection lost", model.ErrUnavailable)
		}
	}
	a, b := fc.master(t, flakyLog), fc.master(t, flakyLog)
	c := newClient(t, Config{Masters: []string{a.addr, b.addr}})
	var got string
	err := c.ReadLog(within(t, testTimeout), api.LogRequest{Stream: api.LogStdout, Offset: -39}, func(chunk api.LogChunk) error {
		got += string(chunk.Data)
		return nil
	})
	if err != nil || got != whole[4:] {
		t.Fatalf("got %q, %v", got, err)
	}
}

func TestReadLog_GivesUpOnLostWorker(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	fc := newFakeCluster()
	m := fc.master(t, func(m *fakeMaster) {
		m.readLog = func(context.Context, api.LogRequest, func(api.LogChunk) error) error {
			return fmt.Errorf("%w: worker w1 is unreachable", model.ErrUnavailable)
		}
	})
	c := newClient(t, Config{Masters: []string{m.addr}})
	err := c.ReadLog(within(t, testTimeout), api.LogRequest{Stream: api.LogStdout}, func(api.LogChunk) error { return nil })
	if !errors.Is(err, model.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v", err)
	}
}

func TestClient_InvalidConfigAndUseAfterClose(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, masters := range [][]string{nil, {""}, make([]string, MaxSeeds+1)} {
		for i := range masters {
			if len(masters) > 1 {
				masters[i] = fmt.Sprintf("m%d:1", i)
			}
		}
		if _, err := New(Config{Masters: masters}); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%d masters: %v", len(masters), err)
		}
	}
	c := newClient(t, Config{Masters: []string{deadAddr(t)}})
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Status(within(t, testTimeout)); !errors.Is(err, model.ErrRejected) {
		t.Fatalf("got %v", err)
	}
}
