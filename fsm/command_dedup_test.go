package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestDedup_ReturnsFirstResult(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.must(withID(regApp(taskSpec()), "r1", 0))
	again := w.must(withID(regApp(taskSpec()), "r1", 0))
	want := first
	want.Repeated = true
	if diff := cmp.Diff(want, again); diff != "" {
		t.Errorf("second result (-want +got):\n%s", diff)
	}
	// Twice in one entry, as after a failover.
	res := w.do(withID(regApp(taskSpec()), "r2", 1), withID(regApp(taskSpec()), "r2", 1))
	if res[0].Job != res[1].Job || res[0].Repeated || !res[1].Repeated {
		t.Errorf("twice in one entry: %+v", res)
	}
	if got := w.v().CountActiveApps(); got != 2 {
		t.Errorf("%d applications, want 2", got)
	}
}

func TestDedup_RejectionNotCached(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.rejected(withID(regMaster("m 1", "a:1"), "r1", 0), model.RejectInvalid)
	w.must(withID(regMaster("m1", "a:1"), "r1", 0))
}

func TestDedup_RejectsFutureBase(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.rejected(withID(regMaster("m1", "a:1"), "r1", 1), model.RejectRequestExpired)
	w.must(withID(regMaster("m1", "a:1"), "r1", 1))
}

func TestDedup_Eviction(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	w := newWorld(t)
	w.f.check = false
	driver := w.must(withID(submitDriver(driverOf(false)), "driver", 0)).Job
	app := w.must(withID(regApp(taskSpec()), "app", 0)).Job
	w.must(withID(killJob(app), "kill", 0))
	const each = 1024
	for i := range model.MaxCachedResults / each {
		cmds := make([]*replogv1.Command, each)
		for j := range cmds {
			cmds[j] = withID(regMaster("m1", fmt.Sprintf("a:%d", i*each+j)), fmt.Sprintf("r%d-%d", i, j), w.index)
			cmds[j].Principal = fmt.Sprint("user", i%8) // each stays within a share
			cmds[j].From = "host"                       // and all have one quota of audit lines
		}
		w.do(cmds...)
	}
	if got := w.v().s.meta.evictedThrough; got != 3 {
		t.Errorf("evictedThrough = %d, want 3", got)
	}
	if res := w.must(withID(regApp(taskSpec()), "app", 0)); res.Job != app || !res.Repeated {
		t.Errorf("retried registration = %+v, want application %s", res, app)
	}
	if res := w.must(withID(submitDriver(driverOf(false)), "driver", 0)); res.Job != driver || !res.Repeated {
		t.Errorf("retried submission = %+v, want driver %s", res, driver)
	}
	w.rejected(as(withID(regApp(taskSpec()), "app", 0), "bob", "token-2"), model.RejectRequestExpired)
	w.rejected(as(withID(submitDriver(driverOf(false)), "driver", 0), "bob", "token-2"), model.RejectRequestExpired)
	w.rejected(withID(killJob(app), "kill", 0), model.RejectRequestExpired)
	w.rejected(withID(killJob(app), "other", 2), model.RejectRequestExpired)
	w.must(withID(killJob(app), "other", 3))
	if res := w.must(sentBy("user0", withID(regMaster("m9", "a:1"), "r0-5", 0))); !res.Repeated {
		t.Error("cached request with an old base was applied again")
	}
	if err := w.v().CheckInvariants(); err != nil {
		t.Error(err)
	}
	const linesAboutWork = 3
	if w.v().s.requests.n != model.MaxCachedResults || w.v().s.audit.n != model.MaxAuditChanges+linesAboutWork {
		t.Errorf("%d requests, %d audit lines; want both at their limits", w.v().s.requests.n, w.v().s.audit.n)
	}
}

func TestDedup_AFloodExpiresOnlyItsSendersRequests(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	w := newWorld(t)
	w.f.check = false
	request := func(user, id string, base uint64) *replogv1.Command {
		return as(withID(expireJobs(), id, base), user, "token")
	}
	w.must(request("ann", "first", 0))
	w.must(request("bob", "first", 0))
	cmds := make([]*replogv1.Command, model.MaxUserCachedResults)
	for i := range cmds {
		cmds[i] = request("bob", fmt.Sprint(i), w.index)
	}
	w.do(cmds...)
	for range 2 {
		if got, want := w.v().s.requests.n, model.MaxUserCachedResults+1; got != want {
			t.Errorf("%d results are cached, want %d", got, want)
		}
		w.rejected(request("bob", "first", 0), model.RejectRequestExpired)
		if !w.must(request("ann", "first", 0)).Repeated || !w.must(request("bob", "0", 2)).Repeated {
			t.Error("a retry was applied again")
		}
		w.restore()
	}
	w.must(request("ann", "delayed", 0))
}

func TestDedup_AUsersDriversHaveOneShare(t *testing.T) {
	t.Parallel()
	owner := func(user string, driver uint64) string {
		return string(requestOwner(requestKey("id", user, model.DriverIDFor(startWall, driver).Ref(1).String())))
	}
	if owner("ann", 1) != owner("ann", 2) || owner("ann", 1) == owner("bob", 3) {
		t.Errorf("got the shares %q, %q and %q, want one for each user", owner("ann", 1), owner("ann", 2), owner("bob", 3))
	}
}

func TestDedup_TruncatesLargeResults(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 64)
	app := w.must(regApp(taskSpec())).Job
	var ps []*replogv1.Placement
	for range 40 {
		ps = append(ps, placement(app, "w1", 9, 1))
	}
	first := w.must(withID(place(ps...), "r1", 0))
	again := w.must(withID(place(ps...), "r1", 0))
	if len(first.Placements) != 40 || len(again.Placements) != 0 || again.Index != first.Index {
		t.Errorf("%d results, then %d; want 40, then only the index", len(first.Placements), len(again.Placements))
	}
	few := w.must(withID(place(placement(app, "w1", 1, 1)), "r2", 0))
	if again := w.must(withID(place(placement(app, "w1", 1, 1)), "r2", 0)); !cmp.Equal(few.Placements, again.Placements) {
		t.Errorf("cached small result = %+v, want %+v", again.Placements, few.Placements)
	}
}

// as sets the caller of c, a submitter.
func as(c *replogv1.Command, principal, credential string) *replogv1.Command {
	c.Credential = credential
	return ownOnly(c, principal)
}

func TestDedup_ScopedToCaller(t *testing.T) {
	t.Parallel()
	request := func() *replogv1.Command { return withID(regApp(taskSpec()), "r1", 0) }
	w := newWorld(t).withWorkers(1, 8)
	driver := w.must(as(submitDriver(driverOf(false)), "ann", "token-1")).Job
	w.launch(driver, "w1")
	first := w.must(as(request(), "ann", "token-1")).Job
	for _, caller := range [][2]string{{"bob", "token-2"}, {"ann", ""}, {"ann", driver.Ref(1).String()}} {
		own := w.must(as(request(), caller[0], caller[1]))
		if again := w.must(as(request(), caller[0], caller[1])); own.Repeated || again.Job != own.Job {
			t.Errorf("from %q: got %+v and then %+v, want one new application", caller, own, again)
		}
	}
	if err := w.f.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	if got := w.must(as(request(), "ann", "token-3")).Job; got != first {
		t.Errorf("with the owner's next token: got %s, want %s", got, first)
	}
}
