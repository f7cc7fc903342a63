package fsm

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// charges returns the totals of the stores that measure their records.
func charges(v *View) [7]load {
	s := v.s
	return [...]load{
		s.active.total, s.finished.total, s.pastJobs[classApps].total, s.pastJobs[classDrivers].total,
		s.inactiveNamedJobs.total, s.pastSubmissions.total, s.pastRecords.total,
	}
}

func chargedBytes(v *View) (n int64) {
	for _, l := range charges(v) {
		n += l.bytes
	}
	return n
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one only moves the contents of pools aside
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// restore replaces the state with its snapshot, and checks that the charges are the same.
func (w *world) restore() {
	w.t.Helper()
	want := charges(w.v())
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		w.t.Fatal(err)
	}
	if got := charges(w.v()); got != want {
		w.t.Errorf("charges after a restore: got %v, want %v", got, want)
	}
}

// uncheckedWorld skips the check of the whole state after each entry.
func uncheckedWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.f.check = false
	return w
}

func longName(i int) string { return fmt.Sprintf("%0*d", model.MaxNameBytes, i) }

func pairsOf[V any](n int, name func(int) string, value V) map[string]V {
	m := map[string]V{}
	for i := range n {
		m[name(i)] = value
	}
	return m
}

func shortName(i int) string { return fmt.Sprint(i) }

// addProfiles adds n profiles with the most and the longest resource names.
func addProfiles(app model.JobID, first, n int) *replogv1.Command {
	c := targets(app, 0, 0)
	profile := model.Profile{Cores: 1, MemoryMiB: 1, Resources: pairsOf(model.MaxResourceNames, longName, 1)}
	for id := first; id < first+n; id++ {
		p := &replogv1.NumberedProfile{Id: int32(id), Profile: codec.ProfileToProto(profile)}
		c.GetSetTargets().Profiles = append(c.GetSetTargets().Profiles, p)
	}
	return c
}

func withEmptyArgs(i, n int) model.JobSpec {
	s := sparkSpec()
	s.Spark.Identity, s.Spark.Args = fmt.Sprint(i), make([]string, n)
	return s
}

func withProperties(properties map[string]string) model.JobSpec {
	s := driverOf(false)
	s.SparkSubmit, s.SparkProperties = true, properties
	return s
}

func scheduleOf(s model.JobSpec, i int) *replogv1.Command {
	s.Name = fmt.Sprint("schedule", i)
	return setSchedule(s, 0, dueAt(1))
}

// shape is a way to grow the state. add adds the record number i, and returns the result of its last command.
type shape struct {
	name string
	add  func(w *world, i int) Result
}

func shapes() []shape {
	of := func(name string, command func(i int) *replogv1.Command) shape {
		return shape{name, func(w *world, i int) Result { return w.do(command(i))[0] }}
	}
	return []shape{
		of("small batch jobs", func(int) *replogv1.Command { return regApp(batchSpec(1, 1)) }),
		of("small drivers", func(int) *replogv1.Command { return submitDriver(driverOf(false)) }),
		of("services with long names", func(i int) *replogv1.Command {
			s := serviceSpec(0)
			s.Name = longName(i)
			return regApp(s)
		}),
		of("empty arguments", func(i int) *replogv1.Command { return regApp(withEmptyArgs(i, 5000)) }),
		of("labels", func(int) *replogv1.Command {
			s := batchSpec(1, 1)
			s.Require, s.Prefer = pairsOf(model.MaxLabels, longName, longName(0)), pairsOf(model.MaxLabels, shortName, "")
			return regApp(s)
		}),
		of("Spark properties", func(int) *replogv1.Command { return submitDriver(withProperties(pairsOf(1800, shortName, ""))) }),
		of("schedules with properties", func(i int) *replogv1.Command { return scheduleOf(withProperties(pairsOf(1800, shortName, "")), i) }),
		of("schedules with artifacts", func(i int) *replogv1.Command {
			s := driverOf(false)
			for n := range 100 {
				s.Artifacts = append(s.Artifacts, model.Artifact{Name: shortName(n), URL: "http://a/b", SHA256: strings.Repeat("ab", 32)})
			}
			return scheduleOf(s, i)
		}),
		{"profiles", func(w *world, _ int) Result {
			res := w.do(regApp(serviceSpec(0)))[0]
			if res.Err() != nil {
				return res
			}
			return w.do(addProfiles(res.Job, 1, 10))[0]
		}},
	}
}

// fill adds records of a shape until the quota refuses one.
func (w *world) fill(s shape) {
	w.t.Helper()
	for i := range w.v().Settings().UserWaiting {
		if res := s.add(w, i); res.Err() != nil {
			if !strings.Contains(res.Text, model.SettingUserWaitingSize) {
				w.t.Fatalf("%s: record %d: got %v, want a refusal for its size", s.name, i, res.Err())
			}
			return
		}
	}
	w.t.Fatalf("%s: no record was refused", s.name)
}

// dropAuditLog removes the lines that every command adds. They have limits of their own.
func (w *world) dropAuditLog() {
	tx := begin(w.v().s, w.index, rollbackBatch)
	tx.replaceAudit(newState())
	w.f.cur.Store(tx.commit())
}

func TestCharges_CoverTheHeap(t *testing.T) { // not parallel: it measures the heap
	testtier.Long(t)
	for _, s := range shapes() {
		w := uncheckedWorld(t)
		s.add(uncheckedWorld(t), 0) // fills the caches of the libraries
		w.must(setting(model.SettingUserWaitingSize, "1m"))
		before := liveHeap()
		w.fill(s)
		w.dropAuditLog()
		heap, charged := liveHeap()-before, chargedBytes(w.v())
		t.Logf("%s: %d records, %d KiB charged, %d KiB of heap", s.name, w.v().s.active.total.records, charged>>10, heap>>10)
		if charged > 1<<20 || heap > charged*5/4 || heap < charged/2 {
			t.Errorf("%s: %d KiB are charged for %d KiB of heap, want about the same and at most 1,024", s.name, charged>>10, heap>>10)
		}
		w.restore()
	}
}

func TestQuota_CountsRunningWorkAndKeepsAReserveForIt(t *testing.T) {
	t.Parallel()
	w, driver, _ := withSparkDriver(t, false)
	w.must(setting(model.SettingUserWaitingSize, "1m"))
	large := serviceSpec(1)
	large.Files[0].Data = make([]byte, 240<<10)
	var app model.JobID
	for range 3 {
		app = w.must(regApp(large)).Job
	}
	w.placed(app, "w1", 1)
	w.refused(regApp(large), model.RejectQuota, `"ann`, "three quarters of user_waiting_size=1m")
	w.must(sentBy("bob", regApp(large)))

	w.must(addProfiles(app, 1, 10))
	w.refused(addProfiles(app, 11, 10), model.RejectInvalid, "profiles would take")
	w.refused(addProfiles(w.v().AppsOfDriver(driver)[0], 1, 10), model.RejectQuota, "the limit is user_waiting_size=1m")
	w.must(finish(w.v().AppsOfDriver(driver)[0], model.JobFinished, 0))
	huge := contextOf(driver, "second")
	huge.Spark.Args = make([]string, 20_000)
	w.refused(regApp(huge), model.RejectQuota, "user_waiting_size=1m")
	w.must(regApp(contextOf(driver, "second")))

	large.Replace = true
	w.refused(regApp(large), model.RejectQuota)
	large.Files = nil
	w.must(regApp(large))
}

func TestQuota_CountsSchedulesAndLeavesRoomForTheirRuns(t *testing.T) {
	t.Parallel()
	w := uncheckedWorld(t)
	w.must(setting(model.SettingUserWaitingSize, "1m"))
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	w.fill(shape{"drivers", func(w *world, _ int) Result {
		return w.do(asSubmitter("ann", "certificate", submitDriver(driverOf(false))))[0]
	}})
	w.refused(scheduleOf(withProperties(pairsOf(500, shortName, "")), 0), model.RejectQuota, "user_waiting_size=1m")
	w.must(setSchedule(nightlyDriver(), dueAt(1), dueAt(1))) // it does not grow
	w.must(w.runNightly(1))
	w.nightlyRunsAre("ACTIVE 1 x1")
}

func TestQuota_JobsOfAScheduledDriverLeaveTheReserve(t *testing.T) {
	t.Parallel()
	w := uncheckedWorld(t).withWorkers(1, 8)
	w.must(setting(model.SettingUserWaitingSize, "1m"))
	w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
	w.must(w.runNightly(1))
	scheduled := model.DriverIDFor(startWall+w.tick, 1)
	w.launch(scheduled, "w1")
	child := batchSpec(1, 1)
	child.Driver, child.Attempt = scheduled, 1
	w.fill(shape{"jobs of a driver", func(w *world, _ int) Result {
		return w.do(asSubmitter("ann", "certificate", regApp(child)))[0]
	}})
	w.refused(asSubmitter("ann", "certificate", regApp(child)), model.RejectQuota, "three quarters")
}

// A worker waits for the leader's lock, so ignoring one would stall the launch.
func TestQuota_ChargesAPythonLockAndFailsItsJobAboveTheLimit(t *testing.T) {
	t.Parallel()
	w, driver, service := newWorld(t).withWorkers(1, 8), driverOf(true), serviceSpec(1)
	driver.Python, service.Python = model.NewPython("lib", ""), model.NewPython("lib", "")
	early, late, app := w.must(submitDriver(driver)).Job, w.must(submitDriver(driver)).Job, w.must(regApp(service)).Job
	w.launch(early, "w1")
	w.launch(late, "w1")
	w.placed(app, "w1", 1)
	before, lock := chargedBytes(w.v()), lockHead+strings.Repeat("lib==1\n", 1000)
	w.proposesLock(early, 1, lock)
	if grown := chargedBytes(w.v()) - before; w.driver(early).PythonLock != lock || grown < int64(len(lock)) {
		t.Errorf("%d bytes are stored and %d are charged, want %d", len(w.driver(early).PythonLock), grown, len(lock))
	}

	for range 5 {
		large := serviceSpec(0)
		large.Files[0].Data = make([]byte, 240<<10)
		w.must(regApp(large))
	}
	w.must(setting(model.SettingUserWaitingSize, "1m"))
	w.proposesLock(early, 1, lock)
	if w.driver(early).Killing {
		t.Error("a job that already has its lock is being stopped")
	}
	w.proposesLock(late, 1, lock)
	w.report1("w1", stateReport(late, 1, model.ExecutorKilled))
	w.proposesLock(app, 0, lock)
	for _, j := range []*model.Job{w.driver(late), w.app(app)} {
		if j.State != model.JobFailed || j.PythonLock != "" || !strings.Contains(j.Reason, model.SettingUserWaitingSize) {
			t.Errorf("%s is %s with a lock of %d bytes, want it to fail and name the quota: %s", j.ID, j.State, len(j.PythonLock), j.Reason)
		}
	}
}

func TestQuota_AdmitsHonestUse(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	w := uncheckedWorld(t)
	for i := range 100 {
		w.must(scheduleOf(withProperties(pairsOf(30, shortName, "value")), i))
	}
	array := batchSpec(1000, model.MaxExecutors)
	array.Command.Argv = strings.Fields("/usr/bin/python3 train.py --input s3://bucket/some/path --epochs 10 --seed 1")
	for range w.v().Settings().UserWaiting {
		w.must(asSubmitter("ann", "certificate", regApp(array)))
	}
	t.Logf("%d KiB are charged", chargedBytes(w.v())>>10)
}

func TestEndedApps_DropProfilesAndDisplaceTheirOwnersOldest(t *testing.T) {
	t.Parallel()
	w := uncheckedWorld(t)
	anns := w.must(regApp(serviceSpec(0))).Job
	w.must(addProfiles(anns, 1, 10))
	w.must(killJob(anns))
	var bobs []model.JobID
	for i := range 4 {
		id := w.after(1).must(sentBy("bob", regApp(withEmptyArgs(i, 150_000)))).Job
		w.must(killJob(id))
		bobs = append(bobs, id)
	}
	w.restore()
	if got := len(w.app(anns).Profiles); got != 1 {
		t.Errorf("the terminated application has %d profiles, want 1", got)
	}
	for i, id := range bobs {
		_, full := w.v().Job(id)
		if _, recorded := w.v().HistoryRecord(id); full != (i > 0) || !recorded {
			t.Errorf("application %d has a full record: %t, and one in the history: %t", i, full, recorded)
		}
	}
}

func TestEndedDrivers_DisplaceTheirOwnersOldest(t *testing.T) {
	t.Parallel()
	w, spec := uncheckedWorld(t), driverOf(false)
	spec.Files = []model.File{{Name: "a", Data: make([]byte, 250<<10)}}
	for range model.MaxUserEndedDriverBytes/(250<<10) + 1 {
		w.must(killJob(w.after(1).must(submitDriver(spec)).Job))
	}
	kept := len(driverIDs(w.v()))
	if got := w.v().s.pastJobs[classDrivers].total; got.bytes > model.MaxUserEndedDriverBytes || got.records != kept || got.records < 10 {
		t.Errorf("%d drivers are kept and %+v are charged, want as many as fit in %d bytes", kept, got, model.MaxUserEndedDriverBytes)
	}
}

// churn places and loses n executors of an application, in one entry.
func (w *world) churn(app model.JobID, n int) {
	w.t.Helper()
	first, seq := int(w.app(app).NextExecutor), w.worker("w1").ReportSeq
	var cmds []*replogv1.Command
	for i := range n {
		exit := ended(app, first+i, model.ExecutorKilled, model.CauseKill, -1, 15)
		exit.Reason = strings.Repeat("x", model.MaxReasonBytes)
		cmds = append(cmds, place(placement(app, "w1", 1, 1)), report("w1", 1, seq+uint64(i)+1, exit))
	}
	w.do(cmds...)
}

func TestFinishedExecutors_DisplaceThoseOfTheirOwnersLargestApplication(t *testing.T) {
	t.Parallel()
	const each, fit = 500, model.MaxUserFinishedBytes / processBytes
	w := uncheckedWorld(t).withWorkers(1, 4)
	run := func(user string, n int) model.JobID {
		id := w.must(sentBy(user, regApp(taskSpec()))).Job
		w.churn(id, n)
		return id
	}
	anns, small := run("ann", each), run("bob", 20)
	var large []model.JobID
	for range fit/each + 2 {
		large = append(large, run("bob", each))
	}
	w.restore()
	if got := [2]int{len(w.app(anns).Finished), len(w.app(small).Finished)}; got != [2]int{each, 20} {
		t.Errorf("ann's application and bob's small one keep %v executors, want all", got)
	}
	for _, id := range large {
		a, want := w.app(id), (fit-20)/len(large)+1
		if got := len(a.Finished); got < want || got > want+1 || got+a.FinishedCount[model.CauseKill] != each {
			t.Errorf("%s keeps %d executors and counts %v, want %d of %d kept", id, got, a.FinishedCount, want, each)
		}
	}
}

// The rules for a driver count its attempts, for example those that ran out of memory.
func TestFinishedAttempts_AreNeverDisplaced(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	d := w.must(submitDriver(driverOf(true))).Job
	for attempt := 1; attempt <= 3; attempt++ {
		w.after(model.DriverBackoffMaxMs).launch(d, "w1")
		w.report1("w1", ended(d, attempt, model.ExecutorFailed, model.CauseApp, 1, 0))
	}
	if kept, evictable := len(w.driver(d).Finished), w.v().s.finished.total.bytes; kept != 3 || evictable != 0 {
		t.Errorf("the driver keeps %d attempts, of which %d bytes can be evicted; want 3 and 0", kept, evictable)
	}
}

func TestNamedJobs_DisplaceTheirOwnersOldestBySize(t *testing.T) {
	t.Parallel()
	w := uncheckedWorld(t)
	tx := begin(w.v().s, 1, rollbackBatch)
	const n = 400
	for i := range n {
		tx.editNamedJob(model.JobKey{Owner: "bob", Name: fmt.Sprint(i)}).Runs = make([]model.Run, model.MaxRuns)
	}
	tx.expireNamedJobs()
	if got := tx.inactiveNamedJobs.total; got.bytes > model.MaxUserInactiveNamedJobBytes || got.records != tx.namedJobs.n || got.records < n/2 {
		t.Errorf("%d named jobs are kept and %+v are charged, want as many as fit in %d bytes", tx.namedJobs.n, got, model.MaxUserInactiveNamedJobBytes)
	}
}

func TestRemoveUser_FreesTheUsersRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 16)
	b := w.equip("ann")
	w.must(addProfiles(b.app, 1, 10))
	w.must(scheduleOf(driverOf(false), 0))
	waiting := w.submitJob("ann", serviceSpec(0))
	past := w.endedJob("ann", batchSpec(1, 1))
	w.endedJob("ann", driverOf(false))
	w.must(removeUser("ann"))
	w.report1("w1", ended(b.app, 0, model.ExecutorKilled, model.CauseKill, -1, 15),
		ended(b.driver, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	if s := w.v().s; chargedBytes(w.v()) != s.pastRecords.total.bytes || s.jobs.n+s.outlines.n != 0 {
		t.Errorf("%v remain, with %d jobs and %d outlines", charges(w.v()), s.jobs.n, s.outlines.n)
	}
	for _, id := range []model.JobID{b.app, waiting, past} {
		if _, ok := w.v().HistoryRecord(id); !ok {
			t.Errorf("the history lacks %s", id)
		}
	}
}

func TestRemoveUser_KeepsTheWholeHistory(t *testing.T) {
	t.Parallel()
	w := uncheckedWorld(t)
	w.submitAndKill("ann", 600)
	w.must(removeUser("ann"))
	if got := w.v().CountHistory(); got != 1200 {
		t.Errorf("got %d records, want 1200", got)
	}
}

// submitAndKill ends n applications and n drivers of a user, in one entry.
func (w *world) submitAndKill(user string, n int) (apps, drivers []model.JobID) {
	w.t.Helper()
	w.after(1)
	var cmds []*replogv1.Command
	for i := range uint64(n) {
		app := model.AppIDFor(startWall+w.tick, w.v().s.meta.nextApp+i)
		driver := model.DriverIDFor(startWall+w.tick, w.v().s.meta.lastDriver+1+i)
		cmds = append(cmds, sentBy(user, regApp(batchSpec(1, 1))), killJob(app), sentBy(user, submitDriver(driverOf(false))), killJob(driver))
		apps, drivers = append(apps, app), append(drivers, driver)
	}
	for _, res := range w.do(cmds...) {
		if res.Err() != nil {
			w.t.Fatal(res.Err())
		}
	}
	return apps, drivers
}

func (w *world) hasFullRecord(id model.JobID) bool {
	_, ok := w.v().Job(id)
	return ok
}

func TestHistory_ALoopDisplacesOnlyItsOwnersRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setting(model.SettingHistoryMaxRecords, "300"))
	anns := slices.Concat(w.submitAndKill("ann", 3))
	w.submitAndKill("bob", model.MaxEndedApps)
	w.restore()
	bobs, _ := w.submitAndKill("bob", model.MaxEndedApps)
	for _, id := range append(anns, bobs[len(bobs)-1]) {
		if _, recorded := w.v().HistoryRecord(id); !recorded || !w.hasFullRecord(id) || !w.v().HasSubmission(id) {
			t.Errorf("%s is in the history: %t, and has a full record: %t", id, recorded, w.hasFullRecord(id))
		}
	}
	if next, _ := w.v().OldestInHistory(); w.v().CountHistory() != 300 || next.Principal != "bob" {
		t.Errorf("%d records, and one of %s expires next; want 300 and bob", w.v().CountHistory(), next.Principal)
	}

	w.after(model.RecentlyEndedMs).submitAndKill("bob", 3)
	for _, id := range anns {
		if _, recorded := w.v().HistoryRecord(id); !recorded || w.hasFullRecord(id) {
			t.Errorf("a day later, %s is in the history: %t, and has a full record: %t", id, recorded, w.hasFullRecord(id))
		}
	}
}

func TestHistory_OneOwnerMayHaveAllRecordsWhateverTheirSize(t *testing.T) {
	t.Parallel()
	tx := begin(newState(), 1, rollbackBatch)
	name := strings.Repeat("a", 1<<20) // longer than a valid one, so that few records suffice
	for i := range uint64(200) {
		tx.recordJob(&model.Job{ID: model.AppIDFor(startWall, i+1), Principal: "bob", Spec: model.JobSpec{Name: name, Kind: model.KindTasks}})
	}
	if tx.history.n != 200 {
		t.Errorf("got %d records, want 200", tx.history.n)
	}
}

func TestUserHistory_IsFullOnlyForUsersWhoCanHaveLostRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setting(model.SettingHistoryMaxRecords, "21"))
	anns := slices.Concat(w.submitAndKill("ann", 1))
	w.submitAndKill("bob", 15)
	w.submitAndKill("cy", 15)
	if oldest, full := w.v().UserHistory("ann"); full || oldest == nil || !slices.Contains(anns, oldest.ID) {
		t.Errorf("ann: got %+v and full=%t, want one of %v and false", oldest, full, anns)
	}
	for _, user := range []string{"bob", "cy"} {
		if oldest, full := w.v().UserHistory(user); !full || oldest == nil || oldest.Principal != user {
			t.Errorf("%s: got %+v and full=%t, want a record of that user and true", user, oldest, full)
		}
	}
}

func TestHistory_OwnersWithEqualSharesLoseTheOldestRecord(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setting(model.SettingHistoryMaxRecords, "2"))
	var ids []model.JobID
	for _, user := range []string{"bob", "cy", "ann", "di"} {
		ids = append(ids, w.after(1).endedJob(user, batchSpec(1, 1)))
	}
	w.wantHistory(ids[2:]...)
}

// One user fills every store with the default settings. docs/internals/store-sizes.md has the result.
func TestCharges_OneUserFillsEveryStore(t *testing.T) { // not parallel: it measures the heap
	testtier.Nightly(t)
	w := uncheckedWorld(t).withWorkers(1, 4)
	start, last := liveHeap(), liveHeap()
	measure := func(store string) {
		now := liveHeap()
		t.Logf("%s: %.1f MiB", store, float64(now-last)/(1<<20))
		last = now
	}
	requests := 0
	own := func(c *replogv1.Command) *replogv1.Command {
		requests++
		return withID(c, fmt.Sprintf("%0*d", model.MaxRequestIDBytes, requests), w.index)
	}
	end := func(spec model.JobSpec, n int) {
		var cmds []*replogv1.Command
		w.after(1)
		for i := range uint64(n) {
			kill := killJob(model.AppIDFor(startWall+w.tick, w.v().s.meta.nextApp+i))
			kill.GetKillJob().Reason, spec.User = strings.Repeat("x", model.MaxReasonBytes), longName(requests)
			cmds = append(cmds, own(regApp(spec)), own(kill))
		}
		w.do(cmds...)
	}
	for i := range model.DefaultHistoryMaxRecords/model.MaxRuns + 1 {
		spec := serviceSpec(0)
		spec.Name = longName(i)
		end(spec, model.MaxRuns)
	}
	if !w.v().HistoryFull() {
		t.Errorf("the history is not full with %d records", w.v().CountHistory())
	}
	measure("history, submissions, named jobs, cached results and audit lines")
	for i := range model.MaxEndedApps {
		end(withEmptyArgs(i, 10_000), 1)
		w.must(killJob(w.must(submitDriver(withProperties(pairsOf(2000+i, shortName, "")))).Job))
	}
	measure("terminated applications and drivers")
	for range 20 {
		w.churn(w.must(regApp(taskSpec())).Job, 500)
	}
	measure("terminated executors")
	w.fill(shapes()[len(shapes())-1])
	for app := range w.v().ActiveApps {
		w.do(addProfiles(app.ID, 11, 2))
	}
	measure("active work")
	total := last - start
	t.Logf("in all: %d MiB, and %d history records", total>>20, w.v().CountHistory())
	if total > 210<<20 {
		testtier.Timed(t).Errorf("one user holds %d MiB, want at most 210", total>>20)
	}
	w.must(removeUser("ann"))
	measure("removal")
	runtime.KeepAlive(w)
}
