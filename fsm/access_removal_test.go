package fsm

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

func removeUser(name string) *replogv1.Command {
	return &replogv1.Command{Principal: "root", Kind: &replogv1.Command_RemoveUser{RemoveUser: &replogv1.RemoveUser{Name: name}}}
}

// belongings is a user's running service and supervised driver.
type belongings struct {
	app    model.JobID
	driver model.JobID
}

// equip gives a user a token, a secret, saved properties and running work.
func (w *world) equip(user string) (b belongings) {
	w.t.Helper()
	as := func(c *replogv1.Command) Result { return w.must(asSubmitter(user, string(tokenID(user)), c)) }
	w.must(createToken(user, model.RoleSubmitter, 0))
	as(setSecret(user, "db", "1", ""))
	as(startConnect(user, true, "1"))
	b.app, b.driver = as(regApp(serviceSpec(1))).Job, as(submitDriver(driverOf(true))).Job
	w.placed(b.app, "w1", 1)
	w.launch(b.driver, "w1")
	return b
}

func (w *world) wantRemoved(user string, b belongings, want bool) {
	w.t.Helper()
	_, hasToken := w.token(user)
	_, hasSecret := w.v().Secret(user, "db")
	hasServer := len(w.v().ConnectServers(user)) > 0
	for what, got := range map[string]bool{
		"token": !hasToken, "secret": !hasSecret, "Spark Connect server": !hasServer,
		"application":      w.app(b.app).State == model.JobKilled && w.v().RemovedSince(user, b.app),
		"driver":           driverstate.Of(w.driver(b.driver)) == driverstate.Killing && w.v().RemovedSince(user, b.driver),
		"first generation": w.v().Generation(user) != 0,
	} {
		if got != want {
			w.t.Errorf("the %s of %s is gone: %t, want %t", what, user, got, want)
		}
	}
}

func TestRemoveUser_TakesAllOfOneUserInOneEntry(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 16)
	anns, bobs := w.equip("ann"), w.equip("bob")
	w.rejected(removeUser(""), model.RejectInvalid)
	w.must(removeUser("ann"))
	w.wantRemoved("ann", anns, true)
	w.wantRemoved("bob", bobs, false)

	first := w.v().Generation("ann")
	w.must(removeUser("ann"))
	if second := w.v().Generation("ann"); second <= first || second != w.v().LastGeneration() {
		t.Errorf("got generation %d after %d, want a higher one", second, first)
	}
}

func TestRemoveUser_RejectsRequestsInFlight(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 16)
	old := w.equip("ann")
	w.must(removeUser("ann"))
	renewed := createToken("ann", model.RoleSubmitter, 0)
	renewed.GetCreateToken().Hash = hashOf("new")
	w.must(renewed)
	for _, credential := range []string{string(tokenID("ann")), old.driver.Ref(1).String()} {
		for _, c := range []*replogv1.Command{submitDriver(driverOf(true)), setSecret("ann", "db", "2", ""), startConnect("ann", true, "1")} {
			w.rejected(asSubmitter("ann", credential, c), model.RejectNotOwner)
		}
	}
	driver := w.must(asSubmitter("ann", string(tokenID("new")), submitDriver(driverOf(true)))).Job
	w.launch(driver, "w1")
	w.must(asSubmitter("ann", driver.Ref(1).String(), regApp(serviceSpec(1))))
}

func TestRemoveUser_OutlastsRestoreOfOlderSnapshot(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod").withWorkers(1, 16)
	anns, bobs := w.equip("ann"), w.equip("bob")
	backup := w.v()
	w.must(removeUser("ann"))
	generation := w.v().Generation("ann")
	w.install(w.v().Restored(backup, Rollback{Wall: startWall}))
	w.wantRemoved("ann", anns, true)
	w.wantRemoved("bob", bobs, false)
	if got := w.v().Generation("ann"); got != generation {
		t.Errorf("got generation %d, want %d, so that workers keep her new files", got, generation)
	}
}

func TestRemoveUser_StartsNoHistoryServerForEarlierWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app := w.must(asSubmitter("ann", "certificate", regApp(serviceSpec(1)))).Job
	w.must(removeUser("ann"))
	tx := begin(w.v().s, w.index+1, rollbackBatch)
	rec, _ := w.v().HistoryRecord(app)
	withLog := *rec
	withLog.EventLog = &model.EventLog{}
	tx.history.remove(rowKey(app))
	tx.history.insert(rowKey(app), &withLog)
	start := startConnect("bob", false, "")
	start.GetStartUserServer().HistoryOf = string(app)
	if _, err := tx.dispatch(start); err == nil || !strings.Contains(err.Error(), "user ann was removed") {
		t.Errorf("got %v, want a rejection", err)
	}
}
