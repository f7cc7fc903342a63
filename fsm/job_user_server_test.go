package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// startConnect returns the command of an unverified user. It has one property unless value is empty.
func startConnect(user string, restart bool, value string) *replogv1.Command {
	c := startUserServer(user, driverOf(true))
	p := c.GetStartUserServer()
	p.Restart = restart
	if value != "" {
		p.Properties = codec.UserServerToProto(&model.UserServer{Properties: map[string]string{"spark.a": value}}).GetProperties()
	}
	return c
}

func (w *world) connectIs(user string, driver model.JobID, value string) {
	w.t.Helper()
	servers := w.v().ConnectServers(model.QualifiedName(user, false))
	if servers.Default() != driver || servers.SavedProperties()["spark.a"] != value {
		w.t.Fatalf("the default of %s is %q with %v, want driver %q and property %q", user, servers.Default(), servers.SavedProperties(), driver, value)
	}
}

func TestConnect_EvictsOnlyTheCallersServerAndOnlyAtTheLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	evicting := func(value string, victim model.JobID) *replogv1.Command {
		c := startConnect("ann", false, value)
		c.GetStartUserServer().Evict = string(victim)
		return c
	}
	bobs, saved := w.must(startConnect("bob", false, "")).Job, w.must(startConnect("ann", true, "saved")).Job
	w.must(evicting("", saved))
	last := w.must(evicting("third", saved)).Job
	w.must(evicting("third", saved))
	w.rejected(evicting("fourth", ""), model.RejectJobActive)
	w.rejected(evicting("fourth", bobs), model.RejectJobActive)
	bad := evicting("fourth", saved)
	bad.GetStartUserServer().Spec.Queue = "missing"
	w.rejected(bad, model.RejectInvalid)
	for i := range 20 {
		last = w.must(evicting(fmt.Sprint(i), last)).Job
	}
	restart := startConnect("ann", true, "19")
	restart.GetStartUserServer().IgnoreSaved = true
	if w.must(restart).Job == last {
		t.Error("a restart has kept the server")
	}
	w.connectIs("ann", saved, "saved")
	if got := len(w.v().ConnectServers(model.QualifiedName("ann", false))); got != model.MaxConnectServers {
		t.Errorf("got %d records, want %d", got, model.MaxConnectServers)
	}
	w.must(evicting("fourth", saved))
	w.connectIs("ann", "", "saved")
}

func TestConnect_OneServerPerUserAndProperties(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	verified := startConnect("ann", false, "")
	verified.Credential = "certificate"
	res := w.do(startConnect("ann", false, ""), startConnect("ann", false, ""), startConnect("bob", false, ""), verified)
	if res[0].Job != res[1].Job || w.v().CountActiveDrivers() != 3 {
		t.Fatalf("got %+v, want one driver each for ann, bob and the verified ann", res)
	}
	w.connectIs("ann", res[0].Job, "")
	w.must(killJob(res[0].Job))
	w.connectIs("ann", "", "")
}

func TestConnect_RestartReplacesAtomically(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 4)
	old := w.must(startConnect("ann", false, "")).Job
	w.launch(old, "w1")

	bad := startConnect("ann", true, "1")
	bad.GetStartUserServer().Spec.Queue = "missing"
	w.rejected(bad, model.RejectInvalid)
	w.rejected(startConnect("ann", true, strings.Repeat("x", model.MaxConnectPropertyBytes)), model.RejectInvalid)
	w.driverIs(old, driverstate.Running, 1)

	next := w.must(startConnect("ann", true, "1")).Job
	w.driverIs(old, driverstate.Killing, 1)
	w.report1("w1", ended(old, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	w.connectIs("ann", next, "1")

	w.launch(next, "w1")
	w.must(killJob(next))
	last := w.must(startConnect("ann", false, "1")).Job
	if last == next {
		t.Fatal("got the server that is being killed")
	}
	w.must(killJob(last))
	w.connectIs("ann", "", "1")
}

func TestConnect_BoundsSavedProperties(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var all []*replogv1.Command
	for n := range model.MaxUserServers {
		all = append(all, startConnect(fmt.Sprint("u", n), true, "1"))
	}
	w.do(all...)
	res := w.do(startConnect("ann", false, ""), startConnect("ann", true, "1"), startConnect("u0", true, "2"))
	if res[0].Err() != nil || res[1].Rejection != model.RejectTooMany || res[2].Err() != nil {
		t.Errorf("got %+v, want only the properties of a further user rejected", res)
	}
}

func TestConnect_RevokingLastTokenRemovesProperties(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for secret, life := range map[string]int64{"old": 0, "new": 0, "expired": 60_000} {
		create := createToken(secret, model.RoleSubmitter, life)
		create.GetCreateToken().Name = "ann"
		w.must(create)
	}
	w.must(createToken("bob", model.RoleSubmitter, 0))
	start := startConnect("ann", true, "1")
	start.Credential = string(tokenID("old"))
	driver, ann := w.must(start).Job, model.QualifiedName("ann", true)
	w.tick += 60_000

	w.must(revokeToken(hashOf("old")))
	if s := w.v().ConnectServers(ann); s.SavedProperties()["spark.a"] != "1" {
		t.Fatalf("with a token left, the record is %+v, want its property", s)
	}
	w.must(revokeToken(hashOf("new")))
	if s := w.v().ConnectServers(ann); len(s) != 1 || s[0].Driver != driver || s[0].Saved || s.Default() != "" {
		t.Fatalf("without a valid token, the record is %+v, want a driver that is no longer the default", s)
	}
	if action := w.v().Audit(0)[0].Action; !strings.Contains(action, "Spark Connect properties") {
		t.Errorf("the audit log ends with %q, want the removal", action)
	}
	w.must(killJob(driver))
	if s := w.v().ConnectServers(ann); len(s) > 0 {
		t.Errorf("a removed user has the record %+v", s)
	}
}

// The leader proposes only what the FSM accepts, and the name of a missing secret may be a misplaced value.
func TestConnect_RunningServerDoesNotExcuseAMissingSecret(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(startConnect("ann", false, ""))
	spec := driverOf(true)
	spec.Secrets = map[string]string{"PASSWORD": "hunter2"}
	w.rejected(startUserServer("ann", spec), model.RejectInvalid)
}
