//go:build e2e && spark

package e2e

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/model"
)

// masterChanged is what a driver logs when another master takes over its application.
const masterChanged = `Master has changed, new master is at`

// The driver knows only the dead master, so another one has to dial it.
func TestSparkFailover_DriversMasterKilled(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		standby := c.standbys(t)[0]
		d := s.startDriver(t, sparkURL(standby), nil)
		d.duringTakeover(t, func() { standby.proc.kill9(t) })
		d.wantManaged(t, func() model.AppView { return c.describe(t, d.app) })
	})
}

func TestSparkFailover_AllMastersRestarted(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		d := s.startDriver(t, sparkURL(c.masters...), nil)
		d.duringTakeover(t, func() {
			ports := newReservation(t)
			// Stop them first, so that none takes over while the others are being killed.
			for _, m := range c.masters {
				m.stop(t)
			}
			for _, m := range c.masters {
				m.proc.kill9(t)
				ports.keep(t, m)
			}
			for _, m := range c.masters {
				c.launchOnSamePorts(t, m)
			}
			for _, m := range c.masters {
				c.awaitReady(t, m)
			}
		})
		d.wantManaged(t, func() model.AppView { return c.describe(t, d.app) })
	})
}

func TestSparkFailover_QuorumRecovered(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		d := s.startDriver(t, sparkURL(c.masters...), nil)
		d.duringTakeover(t, func() { c.replaceMasters(t, c.recoverQuorum(t)) })
		d.wantManaged(t, func() model.AppView { return c.describe(t, d.app) })
	})
}

func TestSparkFailover_RestoredIntoNewCluster(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c, dir := newSparkCluster(t, size{}, s), t.TempDir()
		d := s.startDriver(t, sparkURL(c.masters...), nil)
		d.duringTakeover(t, func() {
			c.shell(t, dir, runbookStep(t, "backup", "## Save a snapshot"))
			lost := slices.Clone(c.masters)
			killMasters(t, lost)
			c.replaceMasters(t, lost)
			c.takeToken(t)
			c.shell(t, dir, runbookStep(t, "backup", "## Restore a snapshot"))
		})
		d.wantManaged(t, func() model.AppView { return c.describe(t, d.app) })
	})
}

// The host has both the leader and the driver's only connection, which is never closed.
func TestSparkFailover_HostPoweredOff(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		r := newRig(t, rigOptions{installs: []sparkInstall{s}})
		leader := r.leader(t)
		r.drain(t, leader) // keeps the executor elsewhere
		d := r.spark().startDriver(t, "spark://"+addrs([]*rigHost{leader}, "7077"), nil)
		d.duringTakeover(t, func() { leader.powerOff(t) })
		d.wantManaged(t, func() model.AppView { return r.describe(t, d.app) })
	})
}

// duringTakeover is during with a fault after which a master must take over the driver.
func (d *sparkDriver) duringTakeover(t testing.TB, fault func()) {
	t.Helper()
	d.during(t, func() {
		offset := len(d.log(t))
		fault()
		d.awaitLogAfter(t, offset, masterChanged)
	})
}

// wantManaged checks an application with one executor after a failover: that executor has survived,
// it is replaced when killed, the driver is told, and the application ends as FINISHED.
func (d *sparkDriver) wantManaged(t testing.TB, describe func() model.AppView) {
	t.Helper()
	var v model.AppView
	eventually(t, settleWithin, "only the first executor exists", func() string {
		if v = describe(); len(v.Executors) != 1 || len(running(v)) != 1 {
			return fmt.Sprintf("%+v", v.Executors)
		}
		return ""
	})
	openProc(t, v.Executors[0].PID).signal(t, syscall.SIGKILL)
	d.awaitLog(t, fmt.Sprintf(`Executor %s/0 removed`, d.app))
	d.want(t, "shuffle()", shuffleResult)
	d.want(t, "executors()", fmt.Sprintf("[%d]", running(describe())[0].ID))
	d.eval(t, "sc.stop()")
	eventually(t, settleWithin, "the application is FINISHED", func() string {
		if v = describe(); v.State != model.AppFinished {
			return fmt.Sprintf("it is %s: %s", v.State, v.Reason)
		}
		return ""
	})
}
