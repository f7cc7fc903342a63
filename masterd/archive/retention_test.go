package archive

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/teststate"
)

func TestRetention_OldApplicationLosesItsOldExecutors(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.masters[0]
		old, recent := logOf(1, 0, 8*day), logOf(1, 1, 6*day)
		quiet := output(processOf(1, 2), api.LogStderr, 0, 30*day)
		c.put(s, old, recent, quiet, logOf(1, 2, time.Second))
		c.sweep(s)
		c.wantStored(s, false, "an executor that ended 8 days ago", old)
		c.wantStored(s, true, "an executor that ended 6 days ago", recent)
		c.wantStored(s, true, "the old stderr of an executor that writes to stdout", quiet)
		time.Sleep(day)
		c.put(s, logOf(1, 3, 0))
		c.sweep(s)
		c.wantStored(s, false, "the same executor a day later", recent)
	})
}

func TestRetention_SilentProcessKeepsItsLogUntilAWeekAfterItsExit(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s, driver := c.masters[0], c.state.Place(c.state.Submit(teststate.DriverSpec()))
		placed, _ := c.state.View().Executor(driver)
		time.Sleep(time.Until(time.UnixMilli(placed.PlacedWall)))
		logs := []object{output(driver, api.LogStdout, 0, 30*day), output(driver, api.LogEvents, 0, 30*day)}
		c.put(s, logs...)
		c.sweep(s)
		c.wantStored(s, true, "a running driver", logs...)

		c.state.Fail(driver) // and its worker sends nothing more
		time.Sleep(6 * day)
		c.sweep(s)
		c.wantStored(s, true, "6 days after the exit", logs...)
		time.Sleep(2 * day)
		c.sweep(s)
		c.wantStored(s, false, "8 days after the exit", logs...)
	})
}

// A replica that lags may not know that a silent process is running.
func TestRetention_StaleReplicaExpiresNothing(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s, log := c.masters[0], logOf(1, 0, 30*day)
		c.put(s, log)
		c.stale = true
		c.sweep(s)
		c.wantStored(s, true, "while the replica is stale", log)
		c.stale = false
		c.sweep(s)
		c.wantStored(s, false, "after it has caught up", log)
	})
}

func TestRetention_RunningApplicationDoesNotDisplaceARecentFailure(t *testing.T) {
	const chunks = 12 // twice the quota
	for name, nth := range map[string]func(running object, n int) object{
		"many executors": func(_ object, n int) object { return logOf(1, n, 0) },
		"a long log":     func(running object, n int) object { return output(running.process(), api.LogStdout, n, 0) },
		"an event log":   func(running object, n int) object { return output(running.process(), api.LogEvents, n, 0) },
	} {
		leaktest.Bubble(t, func(t *testing.T) {
			c := newCluster(t, 1, func(cfg *config.Archive) { cfg.UserQuotaMiB = chunks / 2 })
			s := c.masters[0]
			running := output(c.state.Place(c.state.Submit(teststate.DriverSpec())), api.LogStderr, 0, 30*day)
			c.put(s, running)
			for n := range chunks - 1 {
				c.put(s, nth(running, n))
				time.Sleep(time.Hour)
			}
			failed := logOf(2, 0, time.Minute)
			c.put(s, failed, nth(running, chunks-1))
			c.sweep(s)
			c.wantStored(s, true, name+": the job that failed a minute ago", failed)
			c.wantStored(s, true, name+": the end of a running driver's stderr", running)
			if got := s.Bytes() >> 20; got != chunks/2 {
				t.Errorf("%s: the archive has %d MiB, want the quota of %d", name, got, chunks/2)
			}
		})
	}
}

func TestRetention_StreamLosesItsOldEventsBeforeAFinishedJobDoes(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *config.Archive) { cfg.UserQuotaMiB = 3 })
		s, stream := c.masters[0], c.state.Place(c.state.Submit(teststate.DriverSpec()))
		old := output(stream, api.LogEvents, 0, 5*day)
		newest := []object{output(stream, api.LogEvents, 70, 3*day), output(stream, api.LogEvents, 100, 0)}
		failed := output(processOf(2, 0), api.LogEvents, 0, time.Minute)
		c.put(s, old, newest[0], newest[1], failed)
		c.sweep(s)
		c.wantStored(s, false, "the stream's old events", old)
		c.wantStored(s, true, "its last two files", newest...)
		c.wantStored(s, true, "the events of a job that failed a minute ago", failed)
	})
}
