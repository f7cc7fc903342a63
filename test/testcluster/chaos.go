//go:build linux

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
)

// Limits for Chaos.
const (
	maxFaultPause = time.Second      // between two faults
	maxOutage     = 6 * time.Second  // before a fault is repaired
	loadTimeout   = 10 * time.Second // per request
	electionWait  = 3 * time.Second  // for the winner of a forced election
	maxLoadApps   = 6                // concurrent applications
)

// Chaos injects random, overlapping faults while clients submit and kill applications. Faults
// include crashes, power loss, partitions, packet loss, pauses, disk errors, leadership transfers
// and leaders that die right after their election. Meanwhile an operator drains workers and kills
// executors, a job is replaced repeatedly, a schedule is due every minute, and one user floods the
// masters. Faults that are still active after duration are not repaired; pass the result to
// CheckSurvivors for that.
func (c *Cluster) Chaos(duration time.Duration) Survivors {
	c.t.Helper()
	survivors := c.startSurvivors()
	if len(c.queues) > 0 {
		// Faults could otherwise keep the cluster without a leader for the whole of a short run.
		c.Until("the survivors preempt executors", callTimeout, func() error {
			if c.Preemptions() == 0 {
				return errors.New("none yet")
			}
			return nil
		})
	}
	load := c.StartLoad(2)
	stopOperator, stopDeployer, stopFlooder := c.startOperator(survivors), c.startDeployer(), c.startFlooder()
	end := time.Now().Add(duration)
	c.t.Logf("the faults last until %s, and the schedule is due at %s", end.UTC().Format(time.RFC3339), survivors.firstDue)
	var repairs []repair
	for time.Now().Before(end) {
		time.Sleep(c.upTo(maxFaultPause))
		c.restartExitedMasters()
		rest := repairs[:0]
		for _, r := range repairs {
			if time.Now().After(r.at) {
				r.restore()
			} else {
				rest = append(rest, r)
			}
		}
		repairs = rest
		if r, ok := c.fault(); ok {
			repairs = append(repairs, r)
		}
	}
	stopOperator()
	stopDeployer()
	stopFlooder()
	load.Stop()
	return survivors
}

// Contend prepares Chaos for preemption. It turns on the fair policy with short timings, adds queues
// for the load, and lets one user fill the given number of cores.
func (c *Cluster) Contend(cores int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	cl := c.ClientAs("greedy", "client")
	err := cl.SetSettings(ctx, map[string]string{
		model.SettingPolicy: string(model.PolicyFair), model.SettingPreemptAfter: "200ms", model.SettingPreemptGrace: "1s",
		model.QueueSetting("heavy", model.OptionWeight): "2", model.QueueSetting("urgent", model.OptionPriority): "10",
	})
	if err != nil {
		c.t.Fatalf("turn on the fair policy: %v", err)
	}
	c.queues = []string{"", "heavy", "urgent"}
	spec := Sleepers("greedy", cores)
	spec.Command.Argv = []string{"lingering", "1"} // so that faults meet holds
	app, err := c.TrySubmit(cl, spec, callTimeout)
	if err != nil {
		c.t.Fatalf("fill the cluster: %v", err)
	}
	c.Running(app, cores, callTimeout)
}

// Preemptions returns the number of executors that have been preempted, including those still stopping.
func (c *Cluster) Preemptions() (n int) {
	v := c.View()
	executor := func(e *model.Executor) bool {
		if e.PreemptTick > 0 {
			n++
		}
		return true
	}
	app := func(a *model.Job) bool {
		n += a.FinishedCount[model.CausePreempted]
		for _, e := range a.Finished {
			executor(e)
		}
		return true
	}
	v.AllExecutors(executor)
	v.ActiveApps(app)
	v.EndedApps(app)
	return n
}

// repair is the scheduled reversal of a fault.
type repair struct {
	at      time.Time
	restore func()
}

func (c *Cluster) upTo(d time.Duration) time.Duration { return time.Duration(c.Rand.Int63n(int64(d))) }

func (c *Cluster) fault() (repair, bool) {
	c.t.Helper()
	restore := c.injectFault()
	if restore == nil {
		return repair{}, false
	}
	return repair{at: time.Now().Add(c.upTo(maxOutage)), restore: restore}, true
}

// injectFault injects one fault and returns a function that undoes it, or nil if none is needed.
func (c *Cluster) injectFault() (restore func()) {
	c.t.Helper()
	hosts := c.Net.Hosts()
	a, b := hosts[c.Rand.Intn(len(hosts))], hosts[c.Rand.Intn(len(hosts))]
	switch c.Rand.Intn(14) {
	case 0, 1:
		return c.breakMaster()
	case 2, 3:
		return c.breakWorker()
	case 4:
		c.Logf("%s is cut off", a)
		c.Net.Isolate(a)
		return func() { c.Logf("%s is back", a); c.rejoin(a) }
	case 5:
		c.Logf("%s and %s are cut", a, b)
		c.Net.Partition(a, b)
		return func() { c.Net.HealLink(a, b) }
	case 6:
		c.Logf("%s does not reach %s", a, b)
		c.Net.CutOneWay(a, b)
		return func() { c.Net.HealLink(a, b) }
	case 7:
		c.Logf("datagrams of %s do not reach %s", a, b)
		c.Net.CutDatagrams(a, b)
		return func() { c.Net.HealLink(a, b) }
	case 8:
		c.Logf("%s is paused", a)
		c.Net.Pause(a)
		return func() { c.Net.Resume(a) }
	case 9:
		c.Logf("packet loss and latency")
		c.Net.SetLoss(0.1 * c.Rand.Float64())
		c.Net.SetLatency(c.upTo(20*time.Millisecond), 1+c.upTo(50*time.Millisecond))
		return func() { c.resetLinks() }
	case 10, 11:
		return c.breakRandomDisk()
	case 12:
		return c.killNewLeader()
	default:
		c.changeLeader()
		return nil
	}
}

// breakRandomDisk fills a disk or makes it fail. Half of the faults last until the end of the run.
func (c *Cluster) breakRandomDisk() func() {
	host := c.masters[c.Rand.Intn(len(c.masters))].Host
	if len(c.workers) > 0 && c.Rand.Intn(3) == 0 {
		host = c.workers[c.Rand.Intn(len(c.workers))].Host
	}
	restore := c.BreakDisk(host, []error{syscall.ENOSPC, syscall.ENOSPC, syscall.EIO}[c.Rand.Intn(3)])
	if c.Rand.Intn(2) == 0 {
		return nil
	}
	return restore
}

// killNewLeader forces an election and kills the winner within a few round trips: before, while or
// just after it commits its first entries.
func (c *Cluster) killNewLeader() func() {
	c.t.Helper()
	old, err := c.Leader()
	if err != nil {
		return nil
	}
	term, _ := old.LeaderState()
	c.Logf("%s is killed to force an election", old.Host)
	c.KillMaster(old)
	c.RestartMaster(old)
	for began := time.Now(); time.Since(began) < electionWait; time.Sleep(2 * defaultLatency) {
		for _, m := range c.Masters() {
			if now, leads := m.LeaderState(); leads && now > term {
				time.Sleep(c.upTo(8 * defaultLatency))
				return c.breakDaemon(m.Host, func() { c.StopMaster(m) }, func() { c.KillMaster(m) }, func() { c.RestartMaster(m) })
			}
		}
	}
	return nil
}

// resetLinks removes packet loss and extra latency. Partitions remain.
func (c *Cluster) resetLinks() {
	c.Net.SetLoss(0)
	c.Net.SetDatagramLoss(0)
	c.Net.SetLatency(defaultLatency, 0)
}

// rejoin reconnects an isolated host unless it is powered off.
func (c *Cluster) rejoin(host string) {
	if !c.poweredOff[host] {
		c.Net.Rejoin(host)
	}
}

func (c *Cluster) breakMaster() func() {
	c.t.Helper()
	up := c.Masters()
	if len(up) == 0 {
		return nil
	}
	m := up[c.Rand.Intn(len(up))]
	return c.breakDaemon(m.Host, func() { c.StopMaster(m) }, func() { c.KillMaster(m) }, func() { c.RestartMaster(m) })
}

func (c *Cluster) breakWorker() func() {
	c.t.Helper()
	up := c.Workers()
	if len(up) == 0 {
		return nil
	}
	w := up[c.Rand.Intn(len(up))]
	return c.breakDaemon(w.Host, func() { c.StopWorker(w) }, func() { c.KillWorker(w) }, func() { c.RestartWorker(w) })
}

// breakDaemon powers off, stops or (half the time) kills a daemon, and returns a function that
// restarts it.
func (c *Cluster) breakDaemon(host string, stop, kill, start func()) func() {
	c.t.Helper()
	switch c.Rand.Intn(4) {
	case 0:
		c.Logf("%s loses power", host)
		c.PowerOff(host)
	case 1:
		c.Logf("%s is stopped", host)
		stop()
	default:
		c.Logf("%s is killed", host)
		kill()
	}
	return func() {
		c.Logf("%s starts", host)
		start()
	}
}

func (c *Cluster) changeLeader() {
	leader, err := c.Leader()
	if err != nil {
		return
	}
	c.Logf("%s hands leadership over", leader.Host)
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	if err := leader.Transfer(ctx, ""); err != nil {
		c.Logf("transfer: %v", err)
	}
}

// Load is a set of clients that submit and kill applications.
type Load struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// StartLoad starts callers that submit and kill applications until Stop.
func (c *Cluster) StartLoad(callers int) *Load {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{cancel: cancel}
	for i := range callers {
		user := fmt.Sprintf("caller%d", i+1)
		cl, seed := c.ClientAs(user, fmt.Sprintf("client%d", i+1)), c.Rand.Int63()
		l.wg.Go(func() { c.caller(ctx, cl, user, seed) })
	}
	return l
}

// Stop stops the clients and waits for in-flight requests.
func (l *Load) Stop() {
	l.cancel()
	l.wg.Wait()
}

// caller submits applications and kills some of them until ctx is canceled.
func (c *Cluster) caller(ctx context.Context, cl *client.Client, name string, seed int64) {
	rnd := newRand(seed)
	var mine []model.JobID
	for n := 0; ctx.Err() == nil; n++ {
		spec := Sleepers(fmt.Sprintf("%s-%d", name, n), 1+rnd.Intn(2))
		switch rnd.Intn(4) {
		case 0: // runs to completion
			spec.Command.Argv = []string{"sleep", "3"}
			spec.Kind, spec.Completions, spec.Retries = model.KindBatch, spec.Executors, model.MaxRetries
		case 1:
			spec.Executors, spec.Disconnect, spec.Command.Argv = 1, model.DisconnectSingleton, slowToStop()
		}
		if len(c.queues) > 0 {
			spec.Queue = c.queues[rnd.Intn(len(c.queues))]
		}
		if app, err := c.TrySubmit(cl, spec, loadTimeout); err == nil { //nolint:contextcheck // Stop lets it end
			mine = append(mine, app)
		}
		if len(mine) > maxLoadApps/2 {
			i := rnd.Intn(len(mine))
			kill, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
			_ = cl.KillJob(kill, mine[i], "enough") // may have terminated, or the cluster may be unavailable
			cancel()
			mine = append(mine[:i], mine[i+1:]...)
		}
		t := time.NewTimer(time.Duration(rnd.Int63n(int64(3 * time.Second))))
		select {
		case <-t.C:
		case <-ctx.Done():
		}
		t.Stop()
	}
}
