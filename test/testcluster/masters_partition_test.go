//go:build linux

package testcluster_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// runFewSeeds runs a long scenario with at most five seeds.
func runFewSeeds(t *testing.T, scenario func(t *testing.T, c *testcluster.Cluster)) {
	t.Helper()
	first, n := testcluster.Seeds(t, 1)
	for seed := first; seed < first+min(n, 5); seed++ {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { testcluster.RunSeed(t, int64(seed), scenario) })
	}
}

// wantTerms fails if any master's term exceeds since+atMost.
func wantTerms(t *testing.T, c *testcluster.Cluster, since uint64, atMost uint64) {
	t.Helper()
	for _, m := range c.Masters() {
		if now, _ := m.LeaderState(); now > since+atMost {
			t.Errorf("%s is in term %d, was in %d, want at most %d later", m.Host, now, since, atMost)
		}
	}
}

// submitEvery starts n registrations, one per interval, without waiting for responses. It returns
// how many did not succeed within limit.
func submitEvery(c *testcluster.Cluster, n int, interval, limit time.Duration) (failed int64) {
	cl := c.Client()
	var calls sync.WaitGroup
	var count atomic.Int64
	for i := range n {
		calls.Go(func() {
			if _, err := c.TrySubmit(cl, testcluster.Sleepers(fmt.Sprintf("app %d", i), 1), limit); err != nil {
				c.Logf("app %d: %v", i, err)
				count.Add(1)
			}
		})
		time.Sleep(interval)
	}
	calls.Wait()
	return count.Load()
}

// Each 400 ms pause is shorter than the 500 ms leader lease.
func TestSimMasters_ShortLeaderPauses(t *testing.T) {
	testtier.Long(t)
	runFewSeeds(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		term, _ := leader.LeaderState()
		var failed int64
		submitted := make(chan struct{})
		go func() {
			defer close(submitted)
			failed = submitEvery(c, 300, 2*time.Second, 10*time.Second)
		}()
		for range 20 {
			// Each pause overlaps a submission.
			time.Sleep(30*time.Second - 400*time.Millisecond - time.Duration(c.Rand.Intn(100))*time.Millisecond)
			c.Net.Pause(leader.Host)
			time.Sleep(400 * time.Millisecond)
			c.Net.Resume(leader.Host)
		}
		<-submitted
		if failed > 0 {
			t.Errorf("%d of 300 submissions failed", failed)
		}
		wantTerms(t, c, term, 0)
	})
}

func TestSimMasters_RejoiningFollowerCausesNoElection(t *testing.T) {
	runFewSeeds(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		term, _ := leader.LeaderState()
		follower := c.Masters(leader)[c.Rand.Intn(2)]
		c.Net.Isolate(follower.Host)
		c.Submit(testcluster.Sleepers("during", 1))
		time.Sleep(5 * time.Minute)
		c.Net.Heal()
		time.Sleep(time.Minute)
		c.Agree()
		wantTerms(t, c, term, 0)
	})
}

func TestSimMasters_FlakyFollowerLink(t *testing.T) {
	testtier.Long(t)
	runFewSeeds(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		term, _ := leader.LeaderState()
		follower := c.Masters(leader)[c.Rand.Intn(2)]
		var failed int64
		submitted := make(chan struct{})
		go func() {
			defer close(submitted)
			failed = submitEvery(c, 1000, 120*time.Millisecond, 2*time.Second)
		}()
		for range 60 {
			c.Net.Isolate(follower.Host)
			time.Sleep(time.Second)
			c.Net.Rejoin(follower.Host)
			time.Sleep(time.Second)
		}
		<-submitted
		if failed > 1 {
			t.Errorf("%d of 1000 submissions were not accepted within 2 s, want at most 1", failed)
		}
		wantTerms(t, c, term, 1)
	})
}

func TestSimMasters_WallClockJumps(t *testing.T) {
	testtier.Long(t)
	runFewSeeds(t, func(t *testing.T, c *testcluster.Cluster) {
		var offsets [3]atomic.Int64
		c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
			mine := &offsets[host[1]-'1']
			deps.Wall = func() time.Time { return time.Now().Add(time.Duration(mine.Load())) }
		}
		c.StartMasters(3)
		c.StartWorkers(2)
		leader := c.Settled(20 * time.Second)
		c.AwaitWorkers(2, 10*time.Second)
		app := c.Submit(testcluster.Sleepers("work", 4))
		c.Running(app, 4, 20*time.Second)
		term, _ := leader.LeaderState()
		n := 0
		for host := range offsets {
			for _, jump := range []time.Duration{time.Hour, -time.Hour, 0} {
				offsets[host].Store(int64(jump))
				n++
				c.Submit(testcluster.Sleepers(fmt.Sprintf("app %d", n), 1))
				time.Sleep(20 * time.Second)
				c.View().Workers(func(w *model.Worker) bool {
					if w.State != model.WorkerAlive {
						t.Errorf("%s is %s (%s) after a jump of m%d by %s", w.ID, w.State, w.StateReason, host+1, jump)
					}
					return true
				})
				for _, m := range c.Masters() {
					noNegatives(t, m.Host, getJSON(t, c, m, "/json"))
				}
			}
		}
		wantTerms(t, c, term, 0)
		c.Running(app, 4, time.Second)
	})
}

// noNegatives fails on any negative number in a decoded JSON value.
func noNegatives(t *testing.T, where string, v any) {
	t.Helper()
	switch x := v.(type) {
	case map[string]any:
		for k, e := range x {
			if k != "target" && k != "exit_code" { // -1 is a sentinel in these fields
				noNegatives(t, where+"."+k, e)
			}
		}
	case []any:
		for _, e := range x {
			noNegatives(t, where, e)
		}
	case float64:
		if x < 0 {
			t.Errorf("%s is %v", where, x)
		}
	}
}

// get fetches a path from a master's HTTP endpoint.
func get(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, path string) (status int, body string) {
	t.Helper()
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.Net.Host("client").Dial(ctx, addr)
		},
	}
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.HTTPAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		t.Fatalf("get %s of %s: %v", path, m.Host, err)
	}
	b, err := io.ReadAll(resp.Body)
	if err := resp.Body.Close(); err != nil {
		t.Error(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

func getJSON(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, path string) map[string]any {
	t.Helper()
	status, body := get(t, c, m, path)
	var out map[string]any
	if err := json.Unmarshal([]byte(body), &out); err != nil || status != http.StatusOK {
		t.Fatalf("get %s of %s: status %d, %v", path, m.Host, status, err)
	}
	return out
}

// alarms lists the alarms that a master shows, as "KIND subject".
func alarms(t *testing.T, c *testcluster.Cluster, m *testcluster.Master) string {
	t.Helper()
	var out []string
	list, ok := getJSON(t, c, m, "/json")["alarms"].([]any)
	if !ok {
		t.Errorf("/json of %s has no list of alarms", m.Host)
	}
	for _, a := range list {
		a, _ := a.(map[string]any)
		out = append(out, fmt.Sprint(a["kind"], " ", a["subject"]))
	}
	return strings.Join(out, ", ")
}

// The standby still responds to Raft heartbeats, so they do not reveal the hung disk.
func TestSimMasters_HungStandbyDiskRaisesAlarm(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		var broken atomic.Pointer[string]
		release := make(chan struct{})
		c.Tune = func(host string, _ *masterd.Config, deps *masterd.Deps) {
			deps.Disk = func(string) error {
				if b := broken.Load(); b != nil && *b == host {
					<-release
				}
				return nil
			}
		}
		c.StartMasters(3)
		leader := c.Settled(20 * time.Second)
		term, _ := leader.LeaderState()
		standby := c.Masters(leader)[c.Rand.Intn(2)]
		c.Until("the standby is ready", 30*time.Second, func() error {
			if status, body := get(t, c, standby, "/readyz"); status != http.StatusOK {
				return fmt.Errorf("status %d: %s", status, body)
			}
			return nil
		})
		broken.Store(&standby.Host)
		c.Submit(testcluster.Sleepers("one", 1))
		time.Sleep(8 * time.Second)
		if status, body := get(t, c, standby, "/readyz"); status != http.StatusOK || alarms(t, c, standby) != "" {
			t.Errorf("after 8 s: status %d: %s, alarms %q; want none yet", status, body, alarms(t, c, standby))
		}
		time.Sleep(7 * time.Second)
		c.Submit(testcluster.Sleepers("two", 1)) // the others are a quorum
		if status, body := get(t, c, standby, "/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "disk is unresponsive") {
			t.Errorf("the standby's /readyz: status %d: %s; want unready because of its disk", status, body)
		}
		id := string(standby.ID())
		if got, want := alarms(t, c, standby), "STORE_STALLED "+id; got != want {
			t.Errorf("alarms of the standby: got %q, want %q", got, want)
		}
		if got, want := alarms(t, c, leader), "MASTER_STUCK "+id; got != want {
			t.Errorf("alarms of the leader: got %q, want %q", got, want)
		}
		broken.Store(nil)
		close(release)
		c.Until("the alarms clear", 10*time.Second, func() error {
			status, body := get(t, c, standby, "/readyz")
			if a := alarms(t, c, standby) + alarms(t, c, leader); status != http.StatusOK || a != "" {
				return fmt.Errorf("status %d: %s, alarms %q", status, body, a)
			}
			return nil
		})
		wantTerms(t, c, term, 0)
	})
}

// A rolling restart waits for /readyz before it stops the next master.
func TestSimStandby_ReadyOnlyWhenCaughtUp(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		standby := c.Masters(c.Settled(20 * time.Second))[0]
		missWrite := func(outage string, end func()) {
			time.Sleep(30 * time.Second) // the leader's replication backs off
			app := c.Submit(testcluster.Sleepers(outage, 1))
			end()
			c.Until("the standby is ready", time.Minute, func() error {
				time.Sleep(200 * time.Millisecond)
				if status, body := get(t, c, standby, "/readyz"); status != http.StatusOK {
					return fmt.Errorf("status %d: %s", status, body)
				}
				return nil
			})
			if _, ok := standby.View().Job(app); !ok {
				t.Errorf("after a %s, the standby is ready without %s", outage, app)
			}
		}
		c.KillMaster(standby)
		missWrite("restart", func() { c.RestartMaster(standby) })
		c.Net.Isolate(standby.Host)
		missWrite("partition", c.Net.Heal)
	})
}
