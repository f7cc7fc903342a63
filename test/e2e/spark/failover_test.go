//go:build e2e && spark

package spark

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/e2e"
)

// masterChanged is what a driver logs when another master takes over its application.
const masterChanged = `Master has changed, new master is at`

// The driver knows only the dead master, so another one has to dial it.
func TestSparkFailover_DriversMasterKilled(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		standby := c.Standbys(t)[0]
		d := s.StartDriver(t, e2e.SparkURL(standby), nil)
		duringTakeover(t, d, func() { standby.Proc.Kill9(t) })
		wantManaged(t, d, func() api.JobView { return c.Describe(t, d.App) })
	})
}

func TestSparkFailover_AllMastersRestarted(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), nil)
		duringTakeover(t, d, func() {
			ports := e2e.NewReservation(t)
			// Stop them first, so that none takes over while the others are being killed.
			for _, m := range c.Masters {
				m.Stop(t)
			}
			for _, m := range c.Masters {
				m.Proc.Kill9(t)
				ports.Keep(t, m)
			}
			for _, m := range c.Masters {
				c.LaunchOnSamePorts(t, m)
			}
			for _, m := range c.Masters {
				c.AwaitReady(t, m)
			}
		})
		wantManaged(t, d, func() api.JobView { return c.Describe(t, d.App) })
	})
}

func TestSparkFailover_QuorumRecovered(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), nil)
		duringTakeover(t, d, func() { c.ReplaceMasters(t, c.RecoverQuorum(t)) })
		wantManaged(t, d, func() api.JobView { return c.Describe(t, d.App) })
	})
}

func TestSparkFailover_RestoredIntoNewCluster(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c, dir := e2e.NewSparkCluster(t, e2e.Size{}, s), t.TempDir()
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), nil)
		duringTakeover(t, d, func() {
			c.Shell(t, dir, e2e.RunbookStep(t, "backup", "## Save a snapshot"))
			lost := slices.Clone(c.Masters)
			e2e.KillMasters(t, lost)
			c.ReplaceMasters(t, lost)
			c.TakeToken(t)
			c.Shell(t, dir, e2e.RunbookStep(t, "backup", "## Restore a snapshot"))
		})
		wantManaged(t, d, func() api.JobView { return c.Describe(t, d.App) })
	})
}

// The host has both the leader and the driver's only connection, which is never closed.
func TestSparkFailover_HostPoweredOff(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRig(t, rigOptions{installs: []e2e.SparkInstall{s}})
		leader := r.leader(t)
		r.drain(t, leader) // keeps the executor elsewhere
		d := r.spark().StartDriver(t, "spark://"+addrs([]*rigHost{leader}, "7077"), nil)
		duringTakeover(t, d, func() { leader.PowerOff(t) })
		wantManaged(t, d, func() api.JobView { return r.describe(t, d.App) })
	})
}

// duringTakeover is SparkDriver.During with a fault after which a master must take over the driver.
func duringTakeover(t testing.TB, d *e2e.SparkDriver, fault func()) {
	t.Helper()
	d.During(t, func() {
		offset := len(d.Log(t))
		fault()
		d.AwaitLogAfter(t, offset, masterChanged)
	})
}

// wantManaged checks an application with one executor after a failover: that executor has survived,
// it is replaced when killed, the driver is told, and the application ends with its SparkContext.
func wantManaged(t testing.TB, d *e2e.SparkDriver, describe func() api.JobView) {
	t.Helper()
	var v api.JobView
	e2e.Eventually(t, e2e.SettleWithin, "only the first executor exists", func() string {
		if v = describe(); len(v.Executors) != 1 || len(e2e.RunningExecutors(v)) != 1 {
			return fmt.Sprintf("%+v", v.Executors)
		}
		return ""
	})
	e2e.OpenProc(t, v.Executors[0].PID).Signal(t, syscall.SIGKILL)
	d.AwaitLog(t, fmt.Sprintf(`Executor %s/0 removed`, d.App))
	d.Want(t, "shuffle()", e2e.ShuffleResult)
	d.Want(t, "executors()", fmt.Sprintf("[%d]", e2e.RunningExecutors(describe())[0].ID))
	d.Eval(t, "sc.stop()")
	e2e.Eventually(t, e2e.SettleWithin, "the application has stopped", func() string {
		if v = describe(); !e2e.IsStopped(v) {
			return fmt.Sprintf("it is %s: %s", v.State, v.Reason)
		}
		return ""
	})
}
