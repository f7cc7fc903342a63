package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// refused asserts that c is rejected without effect, with a message that contains every text.
func (w *world) refused(c *replogv1.Command, want model.Rejection, texts ...string) {
	w.t.Helper()
	w.rejected(c, want)
	for _, text := range texts {
		if got := w.last.Results[0].Text; !strings.Contains(got, text) {
			w.t.Errorf("message %q lacks %q", got, text)
		}
	}
}

func sentBy(user string, c *replogv1.Command) *replogv1.Command {
	c.Principal = user
	return c
}

// settingPairs returns one command that sets alternating names and values.
func settingPairs(pairs ...string) *replogv1.Command {
	c := setting(pairs[0], pairs[1])
	for pair := range slices.Chunk(pairs[2:], 2) {
		c.GetSetSettings().Settings = append(c.GetSetSettings().Settings, &replogv1.Setting{Name: pair[0], Value: pair[1]})
	}
	return c
}

func TestAdmission_OnlyListedUsersSubmit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(settingPairs("queue.default.users", "ann", "queue.prod.users", "ann,cy", "queue.open.exists", "true"))
	for _, queue := range []string{"", "default", "prod"} {
		app, driver := serviceSpec(1), driverOf(false) // both claim to be ann's
		app.Queue, driver.Queue = queue, queue
		w.refused(sentBy("bob", regApp(app)), model.RejectQueueAccess, `"bob"`, "queue "+app.QueueName(), "queues: open")
		w.refused(sentBy("bob", submitDriver(driver)), model.RejectQueueAccess, `"bob"`, "queues: open")
		w.must(regApp(app))
		w.must(submitDriver(driver))
	}
}

func TestAdmission_DriverKeepsItsQueueButGainsNoOther(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	w.must(settingPairs("queue.etl.users", "ann", "queue.prod.users", "bob", "queue.default.users", "bob"))
	spec := driverOf(false)
	spec.Queue = "etl"
	id := w.must(submitDriver(spec)).Job
	w.launch(id, "w1")
	w.must(setting("queue.etl.users", "bob"))
	app := ofDriver(id, 1)
	w.must(regApp(app))
	for _, app.Queue = range []string{"prod", "default"} {
		w.refused(regApp(app), model.RejectQueueAccess, `"ann"`)
		w.refused(sentBy("bob", regApp(app)), model.RejectQueueAccess, `"ann"`)
	}
}

func TestSetSettings_KeepsAQueueWithWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(settingPairs("queue.etl.weight", "2", "queue.default.weight", "2"))
	app, driver := serviceSpec(1), driverOf(false)
	w.must(regApp(app))
	w.must(setting("queue.default.exists", "false")) // only resets it
	app.Queue, driver.Queue = "etl", "etl"
	remove := func() *replogv1.Command { return settingPairs("user_cores", "5", "queue.etl.exists", "false") }

	a := w.must(regApp(app)).Job
	w.refused(remove(), model.RejectQueueInUse, string(a), "hearth kill")
	w.must(killJob(a))
	d := w.must(submitDriver(driver)).Job
	w.refused(remove(), model.RejectQueueInUse, string(d))
	w.must(killJob(d))

	base := w.index
	w.must(withID(remove(), "0123456789abcdef-1", base))
	if s := w.v().Settings(); len(s.Queues) != 0 || s.UserCores != 5 {
		t.Errorf("settings = %+v, want no queues and user_cores=5", s)
	}
	if !w.must(withID(remove(), "0123456789abcdef-1", base)).Repeated {
		t.Error("a retried delete was applied again")
	}
	w.refused(remove(), model.RejectInvalid, "no such queue")
}

func TestSetSettings_BoundsNumberAndSize(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.refused(settingPairs(slices.Repeat([]string{"user_cores", "1"}, maxSettingChanges+1)...), model.RejectTooMany)
	users := make([]string, model.MaxUsers)
	for i := range users {
		users[i] = fmt.Sprintf("%0*d", model.MaxNameBytes, i)
	}
	list := strings.Join(users, ",")
	w.must(settingPairs("queue.a.users", list, "queue.b.users", list, "queue.c.users", list))
	w.refused(settingPairs("queue.d.users", list, "queue.e.users", list), model.RejectTooMany, "fewer users")
}

func TestQuota_CountsWaitingWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	w.must(setting(model.SettingUserWaiting, "2"))
	app, driver := w.must(regApp(serviceSpec(1))).Job, w.must(submitDriver(driverOf(true))).Job
	full := func() {
		t.Helper()
		w.refused(regApp(serviceSpec(1)), model.RejectQuota, `"ann"`, "user_waiting=2")
		w.refused(submitDriver(driverOf(false)), model.RejectQuota, "user_waiting=2")
	}
	full()
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	full()
	w.must(sentBy("bob", regApp(serviceSpec(1))))

	w.running(app, "w1")
	w.must(killJob(w.must(regApp(serviceSpec(1))).Job))
	w.must(killJob(w.must(submitDriver(driverOf(false))).Job))
	w.launch(driver, "w1")
	w.must(regApp(serviceSpec(1)))
	w.must(regApp(serviceSpec(1)))
	full()

	// A running driver gets one application, and its relaunch, beyond the quota.
	w.must(regApp(ofDriver(driver, 1)))
	w.refused(regApp(ofDriver(driver, 1)), model.RejectQuota)
	w.report1("w1", ended(driver, 1, model.ExecutorFailed, model.CauseApp, 1, 0))
	if got := driverstate.Of(w.driver(driver)); got != driverstate.Relaunching {
		t.Errorf("driver is %s, want %s", got, driverstate.Relaunching)
	}
}

func TestQuota_CountsBytes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setting(model.SettingUserWaitingSize, "1m"))
	app, driver := serviceSpec(1), driverOf(false)
	app.Files[0].Data = make([]byte, 180<<10)
	driver.Files = app.Files
	for range 2 {
		w.must(regApp(app))
		w.must(submitDriver(driver))
	}
	w.refused(regApp(app), model.RejectQuota, "user_waiting_size=1m")
	w.refused(submitDriver(driver), model.RejectQuota, "user_waiting_size=1m")
	w.must(regApp(serviceSpec(1)))
}

func TestQuota_CountsAnApplicationThatLostItsExecutors(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	w.must(setting(model.SettingUserWaiting, "1"))
	app := w.must(regApp(serviceSpec(1))).Job
	w.running(app, "w1")
	w.report1("w1", ended(app, 0, model.ExecutorExited, model.CauseClean, 0, 0))
	w.refused(regApp(serviceSpec(1)), model.RejectQuota)
	w.must(killJob(app))
	w.must(regApp(serviceSpec(1)))
}
