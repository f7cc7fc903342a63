package fsm

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func TestGroups_KillNeedsGrantAndUsersOwnCredential(t *testing.T) {
	t.Parallel()
	for _, grant := range []string{"group.oncall.user.etl", "group.oncall.queue.default"} {
		w := newWorld(t).withWorkers(1, 4)
		app := w.must(asSubmitter("etl", "certificate", regApp(serviceSpec(1)))).Job
		driver := w.must(asSubmitter("etl", "certificate", submitDriver(driverOf(true)))).Job
		own := w.must(asSubmitter("bob", "certificate", submitDriver(driverOf(true)))).Job
		w.launch(driver, "w1")
		w.launch(own, "w1")
		denied := func(user, credential string) {
			t.Helper()
			w.rejected(asSubmitter(user, credential, killJob(app)), model.RejectNotOwner)
			w.rejected(asSubmitter(user, credential, killExecs(app, 0)), model.RejectNotOwner)
			w.rejected(asSubmitter(user, credential, killJob(driver)), model.RejectNotOwner)
		}
		w.must(settingPairs("group.oncall.member.bob", "true", "group.oncall.member.cy", "true",
			grant, "read", "group.oncall.user.other", "kill"))
		denied("bob", "certificate")
		w.must(settingPairs(grant, "kill", "group.oncall.member.cy", "false"))
		denied("cy", "certificate")
		denied("bob", "")
		denied("bob", own.Ref(1).String())

		child := taskSpec()
		child.Driver, child.Attempt = driver, 1
		w.rejected(asSubmitter("bob", "certificate", regApp(child)), model.RejectNotOwner)
		w.must(asSubmitter("bob", "certificate", killJob(app)))
		w.must(asSubmitter("bob", "certificate", killJob(driver)))
	}
}

func TestGroups_QueueAdmitsCurrentMembers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(settingPairs("group.data.member.ann.lee", "true", "queue.default.groups", "data"))
	w.must(asSubmitter("ann.lee", "certificate", regApp(serviceSpec(1))))
	w.rejected(asSubmitter("data", "certificate", regApp(serviceSpec(1))), model.RejectQueueAccess)
	w.must(setting("group.data.member.ann.lee", "false")) // an empty group does not open the queue
	w.rejected(asSubmitter("ann.lee", "certificate", submitDriver(driverOf(true))), model.RejectQueueAccess)
}

func TestGroups_RejectsMistakes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(settingPairs("group.data.member.ann", "true", "queue.prod.groups", "data"))
	for name, value := range map[string]string{
		"group.data.member.typo": "false", "group.data.member.a,b": "true", "group.data.member": "true", "group.a b.member.ann": "true",
		"group.data.user.typo": "none", "group.data.user.etl": "write", "group.data.queue.typo": "read", "group.typo.user.etl": "read",
		"group.data.exists": "false", "group.typo.exists": "false", "queue.prod.groups": "typo",
	} {
		w.rejected(setting(name, value), model.RejectInvalid)
	}
}

func TestGroups_RestoreDoesNotReturnAccess(t *testing.T) {
	t.Parallel()
	w, other := newCluster(t, "old"), newCluster(t, "other")
	w.must(settingPairs("group.a.member.ann", "true", "group.a.user.etl", "kill", "group.b.member.bob", "true"))
	backup := w.v()
	w.must(settingPairs("group.a.member.ann", "false", "group.a.member.cy", "true", "group.b.exists", "false"))
	for cluster, want := range map[*world][]model.Group{w: w.v().Settings().Groups, other: backup.Settings().Groups} {
		cluster.install(cluster.v().Restored(backup, Rollback{Wall: startWall}))
		if diff := cmp.Diff(want, cluster.v().Settings().Groups); diff != "" {
			t.Errorf("groups of %s (-want +got):\n%s", cluster.v().Cluster().ID, diff)
		}
	}
}

func TestGroups_KillStaysInGrantedQueue(t *testing.T) {
	t.Parallel()
	w, driver, spec := newWorld(t).withWorkers(1, 4), driverOf(true), sparkSpec()
	w.must(settingPairs("queue.adhoc.users", "etl", "group.oncall.member.bob", "true"))
	w.must(setting("group.oncall.queue.adhoc", "kill"))
	driver.SparkSubmit, spec.Queue = true, "adhoc"
	id := w.must(asSubmitter("etl", "certificate", submitDriver(driver))).Job
	w.launch(id, "w1")
	app := w.must(asSubmitter("etl", id.Ref(1).String(), regApp(spec))).Job
	w.rejected(asSubmitter("bob", "certificate", killJob(app)), model.RejectNotOwner)
	w.must(setting("group.oncall.queue.default", "kill"))
	w.must(asSubmitter("bob", "certificate", killJob(app)))
}

func TestGroups_KillOfDriverNeedsTheQueuesOfItsApplications(t *testing.T) {
	t.Parallel()
	w, spec := newWorld(t).withWorkers(1, 4), serviceSpec(1)
	w.must(settingPairs("queue.prod.users", "etl", "group.oncall.member.bob", "true", "group.oncall.queue.default", "kill"))
	id := w.must(asSubmitter("etl", "certificate", submitDriver(driverOf(true)))).Job
	w.launch(id, "w1")
	spec.Queue, spec.Driver, spec.Attempt = "prod", id, 1
	w.must(asSubmitter("etl", id.Ref(1).String(), regApp(spec)))
	w.refused(asSubmitter("bob", "certificate", killJob(id)), model.RejectNotOwner, "in queue prod")
	w.must(setting("group.oncall.queue.prod", "kill"))
	w.must(asSubmitter("bob", "certificate", killJob(id)))
}

// The driver would outlive its application, or fail and be restarted, and could then run new code as its owner.
func TestGroups_KillGrantDoesNotKillAnApplicationWithoutItsDriver(t *testing.T) {
	t.Parallel()
	w, spec := newWorld(t).withWorkers(1, 4), serviceSpec(1)
	w.must(settingPairs("queue.dev.users", "etl", "group.oncall.member.bob", "true", "group.oncall.queue.dev", "kill"))
	id := w.must(asSubmitter("etl", "certificate", submitDriver(driverOf(true)))).Job
	w.launch(id, "w1")
	spec.Queue, spec.Driver, spec.Attempt = "dev", id, 1
	register := func() model.JobID { return w.must(asSubmitter("etl", id.Ref(1).String(), regApp(spec))).Job }
	app := register()
	w.refused(asSubmitter("bob", "certificate", killJob(app)), model.RejectNotOwner, "hearth kill "+string(id))
	w.must(setting("group.oncall.queue.default", "kill"))
	w.refused(asSubmitter("bob", "certificate", killJob(app)), model.RejectNotOwner, "hearth kill "+string(id))
	w.must(asSubmitter("etl", "certificate", killJob(app)))
	w.must(asSubmitter("etl", id.Ref(1).String(), killJob(register())))
	register()
	w.must(asSubmitter("bob", "certificate", killJob(id)))
}

func TestGroups_KillGrantStartsNothing(t *testing.T) {
	t.Parallel()
	for _, grant := range []string{"group.oncall.user.ann", "group.oncall.queue.default"} {
		w := newWorld(t).withWorkers(1, 4)
		w.must(settingPairs("group.oncall.member.bob", "true", grant, "kill"))
		w.must(setSchedule(nightlyDriver(), 0, dueAt(1)))
		ended := w.endedJob("ann", batchSpec(1, 1))
		service := w.submitJob("ann", serviceSpec(1))
		for _, c := range []*replogv1.Command{
			rerunIn(w.v(), ended), killExecs(service, 0), w.runNightly(0),
			changeSchedule(model.SchedulePause, 0, 0), changeSchedule(model.ScheduleResume, 0, 0),
			changeSchedule(model.ScheduleDelete, 0, 0),
		} {
			w.rejected(asSubmitter("bob", "certificate", c), model.RejectNotOwner)
		}

		replacement := serviceSpec(1)
		replacement.Replace, replacement.User = true, "ann"
		bobs := w.app(w.must(asSubmitter("bob", "certificate", regApp(replacement))).Job)
		if bobs.Principal != "bob" || len(bobs.Replaces) > 0 {
			t.Errorf("Bob's job belongs to %s and replaces %v, want his own that replaces nothing", bobs.Principal, bobs.Replaces)
		}
		w.must(asSubmitter("bob", "certificate", killJob(service)))
	}
}
