package simtest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// quarantineFirst is the length of an application's first quarantine.
const quarantineFirst = time.Minute

// Every master panics on the same application when it leads.
func TestSimQuarantine_IsolatesPanickingApp(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		var bad atomic.Pointer[model.JobID]
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) {
			d.Hooks.App = func(id model.JobID) {
				if b := bad.Load(); b != nil && *b == id {
					panic("application " + string(id) + " triggered a test panic")
				}
			}
		}
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		w := c.StartFakeWorker("w1")
		apps := waiting(t, c, 100)
		bad.Store(&apps[57])
		longestRecovery := recovering(c, 100*time.Millisecond)
		for i := range 3 { // each new leader hits the panic
			leader, err := c.Leader()
			if err != nil {
				t.Fatal(err)
			}
			if err := leader.Transfer(context.Background(), ""); err != nil {
				t.Fatal(err)
			}
			moved := time.Now()
			c.Until("new leader reports the quarantine", 10*time.Second, func() error {
				if _, err := c.Leader(leader); err != nil {
					return err
				}
				return listed(c, apps[57], true)
			})
			t.Logf("listed by every master after %s", time.Since(moved))
			w.Connect()
			app := c.SubmitWithin(5*time.Second, testcluster.Sleepers(fmt.Sprint("new ", i), 1))
			took := c.Until("an executor of a new application", 5*time.Second, func() error { return placed(c, app) })
			t.Logf("a new application got its executor after %s", took)
		}
		if longest := longestRecovery(); longest > 20*time.Second {
			t.Errorf("a master was recovering for %s", longest)
		}
		bad.Store(nil)
		c.Until("quarantine is lifted", 2*quarantineFirst, func() error { return listed(c, apps[57], false) })
		w.Die()
		c.Agree()
	})
}

// waiting registers n applications that fit on no worker.
func waiting(t *testing.T, c *testcluster.Cluster, n int) []model.JobID {
	t.Helper()
	cl := c.Client()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var apps []model.JobID
	for i := range n {
		spec := testcluster.Sleepers(fmt.Sprintf("app %d", i), 1)
		spec.Profile.MemoryMiB = 1 << 20
		resp, err := cl.SubmitJob(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		apps = append(apps, resp.Job)
	}
	return apps
}

// recovering measures the longest time from election to serving, until stop is called.
func recovering(c *testcluster.Cluster, every time.Duration) (stop func() time.Duration) {
	quit, done := make(chan struct{}), make(chan struct{})
	var longest time.Duration
	masters := c.Masters()
	go func() {
		defer close(done)
		since := make(map[*testcluster.Master]time.Time)
		for {
			for _, m := range masters {
				_, leads := m.Node.LeaderState()
				if _, counting := since[m]; !leads || m.Runner.Leading() || !counting {
					since[m] = time.Now()
				}
				longest = max(longest, time.Since(since[m]))
			}
			select {
			case <-quit:
				return
			case <-time.After(every):
			}
		}
	}()
	return func() time.Duration {
		close(quit)
		<-done
		return longest
	}
}

// listed checks on every master whether id, and no other application, is shown as quarantined.
func listed(c *testcluster.Cluster, id model.JobID, want bool) error {
	for _, m := range c.Masters() {
		v, err := m.Views.Cluster(api.Reader{Role: model.RoleOperator})
		if err != nil {
			return err
		}
		for _, a := range v.Jobs {
			got := a.Reason != ""
			switch {
			case a.ID == id && got != want:
				return fmt.Errorf("%s gives the reason %q for %s", m.Host, a.Reason, id)
			case a.ID != id && got:
				return fmt.Errorf("%s lists %s as well: %s", m.Host, a.ID, a.Reason)
			}
		}
	}
	return nil
}

func placed(c *testcluster.Cluster, app model.JobID) error {
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	err = errors.New("no executors")
	leader.View().Executors(app, func(*model.Executor) bool {
		err = nil
		return false
	})
	return err
}
