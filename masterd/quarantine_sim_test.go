package masterd

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

// Every master panics on the same application when it leads.
func TestSimQuarantine_IsolatesPanickingApp(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		var bad atomic.Pointer[model.AppID]
		c.deps = func(_ int, d *Deps) {
			d.hooks.App = func(id model.AppID) {
				if b := bad.Load(); b != nil && *b == id {
					panic("application " + string(id) + " triggered a test panic")
				}
			}
		}
		for n := range c.dirs {
			c.start(n)
		}
		c.settled(20 * time.Second)
		w := newSimWorker(c, "w1")
		w.connect()
		apps := c.waiting(100)
		bad.Store(&apps[57])
		recovering := c.recovering(100 * time.Millisecond)
		for range 3 { // each new leader hits the panic
			leader, err := c.leader()
			if err != nil {
				t.Fatal(err)
			}
			if err := leader.Transfer(context.Background(), ""); err != nil {
				t.Fatal(err)
			}
			moved := time.Now()
			c.until("new leader reports the quarantine", 10*time.Second, func() error {
				if _, err := c.leader(leader); err != nil {
					return err
				}
				return c.listed(apps[57], true)
			})
			t.Logf("listed by every master after %s", time.Since(moved))
			w.connect()
			app, _ := c.submit("new", 5*time.Second, c.ms...)
			took := c.until("an executor of a new application", 5*time.Second, func() error { return c.placed(app) })
			t.Logf("a new application got its executor after %s", took)
		}
		if longest := recovering(); longest > 20*time.Second {
			t.Errorf("a master was recovering for %s", longest)
		}
		bad.Store(nil)
		c.until("quarantine is lifted", 2*quarantineFirst, func() error { return c.listed(apps[57], false) })
		w.stop()
		c.agree()
	})
}

// waiting registers n applications that fit on no worker.
func (c *simCluster) waiting(n int) []model.AppID {
	c.t.Helper()
	cl := c.client(c.ms...)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var apps []model.AppID
	for i := range n {
		spec := sleeper(fmt.Sprintf("app %d", i))
		spec.Profile.MemoryMiB = 1 << 20
		resp, err := cl.RegisterApp(ctx, spec)
		if err != nil {
			c.t.Fatal(err)
		}
		apps = append(apps, resp.App)
	}
	if err := cl.Close(); err != nil {
		c.t.Error(err)
	}
	return apps
}

// recovering measures the longest time from election to serving, until stop is called.
func (c *simCluster) recovering(every time.Duration) (stop func() time.Duration) {
	quit, done := make(chan struct{}), make(chan struct{})
	var longest time.Duration
	go func() {
		defer close(done)
		since := make(map[*simMaster]time.Time)
		for {
			for _, m := range c.ms {
				_, leads := m.node.LeaderState()
				if _, counting := since[m]; !leads || m.leader.Leading() || !counting {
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
func (c *simCluster) listed(id model.AppID, want bool) error {
	for _, m := range c.ms {
		v, err := m.views.Cluster(model.Reader{Role: model.RoleOperator})
		if err != nil {
			return err
		}
		for _, a := range v.Apps {
			got := a.Reason != ""
			switch {
			case a.ID == id && got != want:
				return fmt.Errorf("%s gives the reason %q for %s", m.host, a.Reason, id)
			case a.ID != id && got:
				return fmt.Errorf("%s lists %s as well: %s", m.host, a.ID, a.Reason)
			}
		}
	}
	return nil
}

func (c *simCluster) placed(app model.AppID) error {
	leader, err := c.leader()
	if err != nil {
		return err
	}
	err = errors.New("no executors")
	leader.fsm.View().Executors(app, func(*model.Executor) bool {
		err = nil
		return false
	})
	return err
}
