package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

const lockHead = "# python 3.11\n"

func (w *world) proposesLock(owner model.JobID, id int, lock string) {
	w.t.Helper()
	r := stateReport(owner, id, model.ExecutorLaunching)
	r.PythonLock = lock
	w.report1("w1", r)
}

func TestPython_RelaunchAndExecutorsGetDriversFirstLock(t *testing.T) {
	t.Parallel()
	w, driver := newWorld(t).withWorkers(1, 8), driverOf(true)
	driver.SparkSubmit, driver.Python = true, model.NewPython("lib", "")
	id := w.must(submitDriver(driver)).Job
	w.launch(id, "w1")
	w.proposesLock(id, 1, lockHead+"lib==1\n")
	w.report1("w1", ended(id, 1, model.ExecutorFailed, model.CauseApp, 1, 0))
	w.after(model.BackoffFirstMs).launch(id, "w1")
	w.proposesLock(id, 2, lockHead+"lib==2\n")
	spec := sparkSpec()
	spec.Driver, spec.Attempt = id, 2
	app := w.must(regApp(spec)).Job
	for _, owner := range []model.JobID{id, app} {
		if python, lock := w.v().Python(owner); python == nil || lock != lockHead+"lib==1\n" {
			t.Errorf("%s: got %+v and the lock %q, want lib==1", owner, python, lock)
		}
	}
	if got := w.app(app).Spec.Require; got[model.CapabilityPython] == "" {
		t.Errorf("the executors require %v, want %s", got, model.CapabilityPython)
	}
}

func TestPython_BadRequirementsSpareApplicationThatHasStarted(t *testing.T) {
	t.Parallel()
	for pid, want := range map[int32]bool{0: true, 42: false} {
		w := newWorld(t).withWorkers(1, 8)
		app := w.must(regApp(sparkSpec())).Job
		other := stateReport(app, w.placed(app, "w1", 1), model.ExecutorLaunching)
		failed := ended(app, w.placed(app, "w1", 1), model.ExecutorFailed, model.CauseStart, -1, 0)
		other.Pid, failed.Pid, failed.ReasonCode = pid, 0, string(model.ReasonBadRequirements)
		w.report1("w1", other, failed)
		if got := w.app(app).State; got.Terminal() != want {
			t.Errorf("other PID %d: got %s, want terminal: %t", pid, got, want)
		}
	}
}

func TestPython_LockNamesNoURLOrOption(t *testing.T) {
	t.Parallel()
	w, driver := newWorld(t).withWorkers(1, 8), driverOf(true)
	driver.Python = model.NewPython("lib", "")
	id := w.must(submitDriver(driver)).Job
	w.launch(id, "w1")
	for _, line := range []string{
		"lib @ https://evil/lib.whl", "https://evil/lib.whl", "/tmp/lib.whl", "-e /tmp", "--index-url https://evil",
		"-r https://evil", "lib==1 --config-settings a=b", "lib==1\r-i https://evil", "lib==${X}", "# commit 0 main",
	} {
		w.proposesLock(id, 1, lockHead+"a==1\n"+line+"\n")
		if _, lock := w.v().Python(id); lock != "" {
			t.Fatalf("got the lock %q, want none", lock)
		}
	}
}
