package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// gen generates valid and invalid commands from the current state.
type gen struct {
	rt *rapid.T
	v  *View
}

func (g gen) pick(name string, from ...string) string {
	return rapid.SampledFrom(from).Draw(g.rt, name)
}
func (g gen) num(name string, lo, hi int) int { return rapid.IntRange(lo, hi).Draw(g.rt, name) }

// app draws an application that is active, mostly.
func (g gen) app() model.JobID {
	var ids []model.JobID
	g.v.ActiveApps(func(a *model.Job) bool { ids = append(ids, a.ID); return true })
	if len(ids) == 0 || g.num("any application", 0, 9) == 0 {
		ids = append(appIDs(g.v), "app-20261201044001-9999")
	}
	return rapid.SampledFrom(ids).Draw(g.rt, "app")
}

// driver draws a cluster-mode driver that is active, mostly, and its latest attempt.
func (g gen) driver() (model.JobID, int) {
	var all []*model.Job
	g.v.ActiveDrivers(func(d *model.Job) bool { all = append(all, d); return true })
	d := rapid.SampledFrom(append(all, &model.Job{ID: sampleDriver, Attempt: 1})).Draw(g.rt, "driver")
	return d.ID, d.Attempt
}

func (g gen) disconnect() model.DisconnectPolicy {
	return rapid.SampledFrom([]model.DisconnectPolicy{"", model.DisconnectKeep, model.DisconnectSingleton}).Draw(g.rt, "disconnect")
}

// mayReplace lets some submissions of every kind share a name. Some of those replace it, and some refuse a second copy.
func (g gen) mayReplace(s *model.JobSpec) {
	if n := g.num("replace", 0, 3); n > 1 {
		s.Name, s.Replace, s.Named = "driver", n == 3, rapid.Bool().Draw(g.rt, "named")
	}
}

func (g gen) driverCommand() *replogv1.Command {
	id, _ := g.driver()
	switch g.num("driver command", 0, 21) {
	case 0, 1, 2, 3:
		s := driverOf(rapid.Bool().Draw(g.rt, "supervise"))
		s.Disconnect, s.MaxRuntimeMs = g.disconnect(), int64(g.num("runtime", 0, 1)*20_000)
		s.SparkSubmit, s.KillGraceMs = g.num("Spark driver", 0, 2) > 0, int64(g.num("grace", 0, 1)*30_000)
		s.Notify = g.notify()
		g.mayReplace(&s)
		if kind := g.num("Connect server", 0, 11); kind > 7 {
			return startConnect("ann", kind%2 == 0, []string{"", "1"}[kind/10])
		}
		return submitDriver(s)
	case 12:
		return killJob(id)
	case 13:
		return g.killSeveral()
	case 14:
		return expireJobs(append(g.v.Due(maxTick), id)...)
	case 15:
		return killDrivers()
	case 16, 17, 18, 19, 20, 21:
		return g.contextCommand()
	}
	worker, inc := g.worker()
	return place(driverPlacement(id, worker, inc))
}

// killSeveral kills drivers and applications in any order. Some are repeated, unknown, ended, or another user's.
func (g gen) killSeveral() *replogv1.Command {
	ids := make([]model.JobID, g.num("jobs to kill", 0, 4))
	for i := range ids {
		if rapid.Bool().Draw(g.rt, "kill a driver") {
			ids[i], _ = g.driver()
		} else {
			ids[i] = g.app()
		}
	}
	if g.num("only own jobs", 0, 3) == 3 {
		return ownOnly(killJobs(ids...), g.pick("principal", "ann", "bob"))
	}
	return killJobs(ids...)
}

// contextCommand starts, stops or kills the SparkContext of a cluster-mode driver.
func (g gen) contextCommand() *replogv1.Command {
	var apps []model.JobID
	g.v.ActiveApps(func(a *model.Job) bool {
		if a.Spec.Spark != nil && a.Spec.Driver != "" {
			apps = append(apps, a.ID)
		}
		return true
	})
	action := g.num("context command", 0, 3)
	if len(apps) == 0 || action == 3 {
		s := sparkSpec()
		s.Spark.Identity = g.pick("identity", "one", "two")
		s.Driver, s.Attempt = g.driver()
		return regApp(s)
	}
	app := rapid.SampledFrom(apps).Draw(g.rt, "context")
	if action == 2 {
		return killJob(app)
	}
	return finish(app, model.JobFinished, model.ExitUnknown)
}

func (g gen) worker() (string, uint64) {
	id := g.pick("worker", "w1", "w2", "w3", "w11")
	inc := uint64(1)
	if w, ok := g.v.Worker(model.WorkerID(id)); ok {
		inc = w.Incarnation
	}
	if g.num("stale", 0, 9) == 0 {
		inc += uint64(g.num("by", 0, 1))
	}
	return id, inc
}

// executor draws an executor that exists, mostly.
func (g gen) executor() (model.JobID, int) {
	var refs []model.ExecutorRef
	g.v.AllExecutors(func(e *model.Executor) bool { refs = append(refs, e.Ref()); return true })
	if len(refs) == 0 || g.num("any", 0, 9) == 0 {
		return g.app(), g.num("id", 0, 5)
	}
	r := rapid.SampledFrom(refs).Draw(g.rt, "executor")
	return r.Job, int(r.Executor)
}

// reportsOn draws reports, mostly of executors on the worker.
func (g gen) reportsOn(worker string) []*replogv1.ExecutorReport {
	var here []model.ExecutorRef
	g.v.WorkerExecutors(model.WorkerID(worker), func(e *model.Executor) bool { here = append(here, e.Ref()); return true })
	var out []*replogv1.ExecutorReport
	for range g.num("reports", 0, 5) {
		app, id := g.executor()
		if len(here) > 0 && g.num("here", 0, 4) > 0 {
			r := rapid.SampledFrom(here).Draw(g.rt, "executor here")
			app, id = r.Job, int(r.Executor)
		}
		out = append(out, g.reportOf(app, id))
	}
	return out
}

// reportOf draws an executor report, usually a valid one.
func (g gen) reportOf(app model.JobID, id int) *replogv1.ExecutorReport {
	switch g.num("report", 0, 9) {
	case 0, 1:
		return ended(app, id, model.ExecutorExited, model.CauseClean, 0, 0)
	case 2, 3:
		return ended(app, id, model.ExecutorFailed, model.CauseApp, g.num("code", -1, 3), g.num("signal", 0, 15))
	case 4:
		return ended(app, id, model.ExecutorFailed, model.CauseStart, 127, 0)
	case 5, 6:
		return stateReport(app, id, model.ExecutorRunning)
	case 7:
		return stateReport(app, id, model.ExecutorLaunching)
	}
	state := rapid.SampledFrom(append(model.ExecutorStates(), "NONSENSE")).Draw(g.rt, "state")
	cause := rapid.SampledFrom([]model.Cause{
		model.CauseNone, model.CauseClean,
		model.CauseApp, model.CauseStart, model.CauseInfra, model.CauseKill,
	}).Draw(g.rt, "cause")
	return ended(app, id, state, cause, g.num("code", -2, 3), g.num("signal", -1, 15))
}

func (g gen) spec() model.JobSpec {
	if rapid.Bool().Draw(g.rt, "driver") {
		s := taskSpec()
		s.CoresMax, s.Executors = g.num("max", 0, 6), g.num("target", -1, 4)
		s.Profile.Cores = g.num("cores", 0, 2)
		s.MaxRuntimeMs = int64(g.num("runtime", 0, 1) * 20_000)
		if rapid.Bool().Draw(g.rt, "gpu") {
			s.Profile.Resources = map[string]int{"gpu": 1}
		}
		s.User, s.MinExecutors = g.pick("user", "ann", "bob"), g.num("gang", 0, 2)
		if len(g.v.Settings().Queues) > 0 {
			s.Queue = g.pick("queue", "", "a", "b")
		}
		if rapid.Bool().Draw(g.rt, "spark") {
			s.Kind, s.Spark = model.KindSpark, &model.SparkSpec{MainClass: "Backend", Identity: g.pick("identity", "one", "two")}
		}
		if g.num("cluster mode", 0, 3) == 0 {
			s.Driver, s.Attempt = g.driver()
		}
		return s
	}
	s := serviceSpec(g.num("copies", 0, 3))
	s.Notify = g.notify()
	if rapid.Bool().Draw(g.rt, "job") {
		s.Completions = g.num("completions", 0, 4)
		s.Kind, s.Retries, s.MinExecutors = model.KindBatch, g.num("retries", 0, 2), g.num("gang", 0, 2)
	}
	s.Disconnect, s.KillGraceMs = g.disconnect(), int64(g.num("grace", 0, 1)*30_000)
	return s
}

func (g gen) placements() []*replogv1.Placement {
	var out []*replogv1.Placement
	for range g.num("placements", 1, 6) {
		id, inc := g.worker()
		app := g.app()
		p := placement(app, id, inc, g.num("cores", 0, 2))
		a, known := g.v.Job(app)
		if known && a.Spec.Profile.Cores > 0 && g.num("right size", 0, 9) > 0 {
			p.Cores = int32(a.Spec.Profile.Cores)
		}
		if known && len(a.Spec.Profile.Resources) > 0 {
			p.Resources = []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{g.pick("address", "0", "1", "2")}}}
		}
		if g.num("in a gang", 0, 4) == 0 {
			p.Gang = 1
		}
		out = append(out, p)
	}
	return out
}

func (g gen) drain(worker string) *replogv1.Command {
	return drain(model.Drain{Reason: "why", DeadlineTick: int64(g.num("deadline", 0, 2) * 5000), IdleOnly: g.num("idle only", 0, 3) == 0}, worker)
}

func (g gen) stopDrained(worker string) *replogv1.Command {
	var index uint64
	if w, ok := g.v.Worker(model.WorkerID(worker)); ok && w.Drain != nil && g.num("this drain", 0, 9) > 0 {
		index = w.Drain.Index
	}
	var refs []model.ExecutorRef
	for range g.num("stopped", 0, 3) {
		app, id := g.executor()
		refs = append(refs, model.ExecutorRef{Job: app, Executor: model.ExecutorID(id)})
	}
	return stopDrained(worker, index, "it is replaced", refs...)
}

func (g gen) workerCommand() *replogv1.Command {
	id, inc := g.worker()
	seq := uint64(g.num("seq", 0, 40))
	if w, ok := g.v.Worker(model.WorkerID(id)); ok && g.num("honest", 0, 3) > 0 {
		seq = w.ReportSeq
	}
	switch g.num("worker command", 0, 13) {
	case 13:
		return excludeWorker(id, []string{"", "ann"}[g.num("scope", 0, 1)], g.num("lift", 0, 1) == 1)
	case 10:
		return g.drain(id)
	case 11:
		return undrain(id)
	case 12:
		return g.stopDrained(id)
	case 0, 1:
		return withCertificate(regWorker(id, inc+uint64(g.num("restart", 0, 1)), g.num("offer", 1, 6), g.reportsOn(id)...),
			g.pick("certificate", "", "", "node-1", "node-2"))
	case 2:
		return leave(id, inc)
	case 3, 4:
		c := mark(id, inc, seq, rapid.SampledFrom(model.WorkerStates()).Draw(g.rt, "mark"))
		m := c.GetMarkWorker()
		m.ProcessGone = rapid.Bool().Draw(g.rt, "process gone")
		m.LeaseExpired = rapid.Bool().Draw(g.rt, "lease expired")
		m.RestartWindowMs = rapid.SampledFrom([]int64{0, 1, 1000, 60_000, model.MaxRestartMs, model.MaxRestartMs + 1}).Draw(g.rt, "window")
		if w, ok := g.v.Worker(model.WorkerID(id)); ok {
			m.LastContactTick = max(0, w.LastContactTick+int64(g.num("heard", -1, 1)))
		}
		return c
	default:
		return report(id, inc, seq+1, g.reportsOn(id)...)
	}
}

func (g gen) command() *replogv1.Command {
	switch g.num("command", 0, 19) {
	case 0, 1:
		s := g.spec()
		g.mayReplace(&s)
		return regApp(s)
	case 2, 3, 4, 5:
		return place(g.placements()...)
	case 6:
		app, id := g.executor()
		if rapid.Bool().Draw(g.rt, "failed to start") {
			return lateExecs(app, int32(id))
		}
		return killExecs(app, int32(id))
	case 7:
		app, id := g.executor()
		return confirm(app, int32(id))
	case 8:
		app, id := g.executor()
		at := uint64(g.num("change", 0, 30))
		if e, ok := g.v.Executor(model.ExecutorRef{Job: app, Executor: model.ExecutorID(id)}); ok {
			at = e.ChangeIndex
		}
		return expire(app, int32(id), at)
	case 9:
		return g.rare()
	case 10:
		if g.num("named job", 0, 2) == 0 {
			return g.namedJobCommand()
		}
		return expireJobs(g.app(), g.app())
	case 11, 12, 13, 14:
		return g.driverCommand()
	default:
		return g.workerCommand()
	}
}

// namedJobCommand creates a webhook, or checks a named job with the numbers of events that may be pending.
func (g gen) namedJobCommand() *replogv1.Command {
	if g.notify() == "" {
		return setWebhook("oncall")
	}
	return checkNamedJob(g.pick("name", "driver", "copies", "job"), uint64(g.num("delivered", 0, 5)))
}

// notify returns the webhook, once it exists.
func (g gen) notify() string {
	if _, ok := g.v.Secret(model.WebhookOwner, "oncall"); ok {
		return "oncall"
	}
	return ""
}

func (g gen) rare() *replogv1.Command {
	if g.num("on a schedule", 0, 4) == 4 {
		return g.scheduleCommand()
	}
	switch g.num("rare", 0, 11) {
	case 7:
		if g.num("log out", 0, 3) == 3 {
			return endSessions(g.pick("holder", "ann", "bob"))
		}
		return createToken(g.pick("holder", "ann", "bob", "master"),
			rapid.SampledFrom(append(model.Roles(), "king")).Draw(g.rt, "role"), int64(g.num("life", 0, 2)*5000))
	case 8:
		first := createToken(g.pick("holder", "op", "root"), model.RoleOperator, 20_000)
		first.GetCreateToken().First = true
		return first
	case 9:
		switch g.num("secret command", 0, 6) {
		case 5:
			if role := model.Role(g.pick("answer", "", "viewer", "token", "token")); role != "token" {
				return answer(g.pick("subject", "1", "2"), role)
			}
			return signIn(g.pick("subject", "1", "2"), g.pick("name", "ann", "eve"), g.pick("token", "ann", "a", "b"), g.pick("group", "a", "b"))
		case 6:
			return linkUser(g.pick("user", "ann", "eve"), g.pick("subject", "", "1", "2"))
		case 4:
			return removeUser(g.pick("user", "ann", "bob", ""))
		case 2:
			return setSecret(g.pick("owner", "ann", "bob"), g.pick("secret", "a", "b"), g.pick("value", "1", "2"), g.pick("old", "", "1"))
		case 3:
			return deleteSecrets(g.pick("owner", "ann", "bob"), "a", g.num("all", 0, 1) == 1)
		}
		return revokeToken(hashOf(g.pick("holder", "ann", "bob", "op", "root")))
	case 10:
		return recordAudit(&model.AuditLine{
			Action:  g.pick("action", "KillJob", ""),
			Outcome: g.pick("outcome", model.AuditOK, model.AuditRefused), Count: int64(g.num("count", -1, 3)),
		})
	case 11:
		return ownOnly(killJob(g.app()), g.pick("principal", "ann", "bob"))
	case 0:
		if g.num("rerun", 0, 1) == 1 {
			return rerunIn(g.v, g.app())
		}
		return killJob(g.app())
	case 1:
		return finish(g.app(), rapid.SampledFrom(model.JobStates()).Draw(g.rt, "end"), g.num("code", 0, 2))
	case 2:
		return targets(g.app(), int32(g.num("profile", 0, 1)), int32(g.num("target", -1, 3)))
	case 3:
		names := append(model.SettingNames(), "color", "user.ann.max_cores",
			"queue.a.exists", "queue.a.weight", "queue.a.max_cores", "queue.b.priority", "queue.b.users")
		return setting(g.pick("setting", names...),
			g.pick("value", "true", "false", "3", "WORKER_ID", "ann", "0.5", "1s"))
	case 4:
		return regMaster(g.pick("master", "m1", "m2"), g.pick("address", "a:1", "b:1"))
	case 5:
		return removeMaster(g.pick("master", "m1", "m2"))
	}
	return initCluster(g.pick("cluster", "c1", "c2"))
}

// batch draws an entry; some commands carry request ids, some twice.
func (g gen) batch(tick int64, index uint64) []*replogv1.Command {
	cmds := make([]*replogv1.Command, g.num("batch", 1, 5))
	for i := range cmds {
		c := g.command()
		if level := g.v.FeatureLevel(); level < MaxFeatureLevel && g.num("raise", 0, 9) == 0 {
			c = raiseLevel(level + 1)
		}
		c.Tick, c.Wall = tick, startWall+tick
		if g.num("with id", 0, 2) == 0 {
			withID(c, fmt.Sprintf("r%d", g.num("request", 0, 60)), uint64(g.num("base", 0, int(index))))
		}
		cmds[i] = c
	}
	return cmds
}

// Two replicas apply the same random entries. One checks all invariants after each entry, and the
// other is periodically restored from its own snapshot. Their results and states must match.
func TestApply_RandomCommands(t *testing.T) {
	t.Parallel()
	var applied atomic.Int64
	t.Cleanup(func() { t.Logf("%d commands were applied", applied.Load()) })
	rapid.Check(t, func(rt *rapid.T) {
		a, b := newChecked(), New()

		tick, order := int64(1), submissionOrder{}
		entries := uint64(rapid.IntRange(1, 50).Draw(rt, "entries"))
		for index := uint64(1); index <= entries; index++ {
			tick += int64(rapid.SampledFrom([]int{0, 1, 500, 2000, 11_000, 700_000}).Draw(rt, "pass"))
			cmds := gen{rt, a.View()}.batch(tick, index)
			entry, err := EncodeBatch(cmds)
			if err != nil {
				rt.Fatal(err)
			}
			before := a.View()
			oa, err := a.Apply(index, entry)
			if err == nil {
				err = errors.Join(checkTerminations(before, a.View(), oa.Terminations), checkSingletons(before, a.View(), cmds),
					order.check(a.View(), oa.Results))
			}
			if err != nil {
				rt.Fatal(err)
			}
			applied.Add(int64(len(oa.Results)))
			ob, err := b.Apply(index, entry)
			if err != nil {
				rt.Fatal(err)
			}
			if fmt.Sprintf("%+v", oa) != fmt.Sprintf("%+v", ob) {
				rt.Fatalf("replica results differ:\n%+v\n%+v", oa, ob)
			}
			if a.View().Hash() != b.View().Hash() {
				rt.Fatalf("state hashes differ after entry %d", index)
			}
			if got, want := charges(b.View()), charges(a.View()); got != want {
				rt.Fatalf("after entry %d, the restored replica has charged %v, want %v", index, got, want)
			}
			if rapid.IntRange(0, 9).Draw(rt, "snapshot") == 0 {
				b = restoredCopy(rt, b)
			}
		}
		if !bytes.Equal(written(rt, a), written(rt, b)) {
			rt.Fatal("the snapshots of the replicas differ")
		}
	})
}

func written(rt *rapid.T, f *FSM) []byte {
	var buf bytes.Buffer
	if _, err := f.Snapshot().WriteTo(&buf); err != nil {
		rt.Fatal(err)
	}
	return buf.Bytes()
}

func restoredCopy(rt *rapid.T, f *FSM) *FSM {
	next := New()
	if err := next.Restore(bytes.NewReader(written(rt, f))); err != nil {
		rt.Fatal(err)
	}
	if next.View().Hash() != f.View().Hash() {
		rt.Fatal("the restored state has another hash")
	}
	return next
}
