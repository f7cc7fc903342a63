package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func (w *world) token(name string) (*model.Token, bool) {
	w.t.Helper()
	return w.v().Token(model.TokenHash(hashOf(name)))
}

func TestToken_LookupAndRevoke(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(createToken("ann", model.RoleSubmitter, 0))
	got, ok := w.token("ann")
	if !ok || got.Name != "ann" || got.Role != model.RoleSubmitter || got.CreatedBy != "root" || got.ExpiresTick != 0 || got.ExpiresWall != 0 {
		t.Fatalf("found %t, %+v", ok, got)
	}
	if _, ok := w.token("eve"); ok {
		t.Error("found a token that was never created")
	}
	// The ID is only a prefix of the hash; lookup must compare the whole hash.
	near := model.TokenHash(hashOf("ann"))
	near[31] ^= 1
	if _, ok := w.v().Token(near); ok {
		t.Error("found a token by hash prefix alone")
	}
	w.rejected(createToken("ann", model.RoleOperator, 0), model.RejectTokenExists)
	w.must(revokeToken(hashOf("ann")))
	if _, ok := w.token("ann"); ok {
		t.Error("a revoked token is found")
	}
	w.rejected(revokeToken(hashOf("ann")), model.RejectUnknownToken)
	if c := w.v().Audit(0); len(c) != 2 || c[1].Action != "create submitter token for ann" ||
		c[0].Action != "revoke submitter token of ann" || c[0].Object != string(tokenID("ann")) {
		t.Errorf("audit: %+v", c)
	}
}

func TestToken_ExpiresOnClusterClock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(createToken("ann", model.RoleViewer, 60_000))
	tok, _ := w.token("ann")
	if tok.Expired(w.tick+59_999) || !tok.Expired(w.tick+60_000) {
		t.Errorf("expires at %d, made at %d for 60000", tok.ExpiresTick, w.tick)
	}
	// A wall clock jump must not expire tokens.
	ahead := createToken("bob", model.RoleViewer, 60_000)
	ahead.Wall = startWall + 10*365*24*3600*1000
	w.must(ahead)
	if tok, _ := w.token("ann"); tok.Expired(w.v().Tick()) {
		t.Error("token expired after a wall clock jump")
	}
}

func TestToken_RejectsInvalid(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for name, c := range map[string]*replogv1.Command{
		"no name":             createToken("", model.RoleViewer, 0),
		"reserved name":       createToken("master", model.RoleViewer, 0),
		"a worker's name":     createToken("worker-1", model.RoleViewer, 0),
		"a name with a space": createToken("a b", model.RoleViewer, 0),
		"a long name":         createToken(strings.Repeat("a", model.MaxTokenNameBytes+1), model.RoleViewer, 0),
		"an unknown role":     createToken("ann", "king", 0),
		"lifetime too short":  createToken("ann", model.RoleViewer, 999),
		"lifetime too long":   createToken("ann", model.RoleViewer, model.MaxTokenMs+1),
		"a short hash":        {Kind: &replogv1.Command_CreateToken{CreateToken: &replogv1.CreateToken{Name: "ann", Role: "viewer", Hash: []byte("x")}}},
	} {
		t.Run(name, func(*testing.T) { w.rejected(c, model.RejectInvalid) })
	}
}

func TestToken_LimitEvictsExpired(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for i := range level1MaxTokens {
		life := int64(0)
		if i < 3 {
			life = 5000
		}
		w.f.check = i == level1MaxTokens-1
		w.must(createToken(fmt.Sprintf("n%d", i), model.RoleViewer, life))
	}
	app := regApp(sparkSpec())
	app.Credential = string(model.TokenHash(hashOf("n0")).ID()) // its Spark secret must outlive the token
	w.must(app)
	w.rejected(createToken("one-more", model.RoleViewer, 0), model.RejectTooMany)
	w.after(5000).must(createToken("one-more", model.RoleViewer, 0))
	n := 0
	w.v().Tokens(func(*model.Token) bool { n++; return true })
	if n != level1MaxTokens-1 {
		t.Errorf("%d tokens are kept", n)
	}
}

func TestToken_FirstOperatorOnlyOnce(t *testing.T) {
	t.Parallel()
	first := func(name string) *replogv1.Command {
		c := createToken(name, model.RoleOperator, 10_000)
		c.GetCreateToken().First = true
		return c
	}
	w := newWorld(t)
	w.must(createToken("ann", model.RoleSubmitter, 0))
	w.must(first("op-1"))
	w.rejected(first("op-2"), model.RejectTokenExists)
	w.after(10_000).must(first("op-2"))
	w.must(revokeToken(hashOf("op-2")))
	w.must(first("op-3"))
}

func TestKillJob_OwnerOnly(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(regApp(taskSpec())).Job // owned by ann
	w.placed(app, "w1", 1)
	w.rejected(ownOnly(killJob(app), "bob"), model.RejectNotOwner)
	w.rejected(ownOnly(killExecs(app, 0), "bob"), model.RejectNotOwner)
	w.must(ownOnly(killExecs(app, 0), "ann"))
	w.must(ownOnly(killJob(app), "ann"))
	other := w.must(regApp(taskSpec())).Job
	c := killJob(other)
	c.Principal = "operator"
	w.must(c)
}

func TestRegisterWorker_PinsCertificate(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(regWorker("w1", 1, 4)) // before the cluster had TLS
	w.must(withCertificate(regWorker("w1", 1, 4), "node-1"))
	if got := w.worker("w1").Certificate; got != "node-1" {
		t.Fatalf("bound to %q", got)
	}
	w.rejected(withCertificate(regWorker("w1", 1, 4), "node-2"), model.RejectCertificate)
	w.rejected(withCertificate(regWorker("w1", 2, 4), "node-2"), model.RejectCertificate)
	w.must(withCertificate(regWorker("w1", 2, 4), "node-1"))
	w.must(regWorker("w1", 3, 4)) // TLS was switched off again
	if got := w.worker("w1").Certificate; got != "node-1" {
		t.Errorf("then bound to %q", got)
	}
}

func TestAudit_DenialsDoNotEvictChanges(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(createToken("ann", model.RoleViewer, 0))
	lines := make([]*model.AuditLine, model.MaxAuditLines)
	for i := range lines {
		lines[i] = &model.AuditLine{Wall: startWall, Action: "KillJob", Outcome: model.AuditRefused, Count: 1}
	}
	for range 2*model.MaxAuditChanges/len(lines) + 1 {
		w.f.check = false
		w.must(recordAudit(lines...))
	}
	w.f.check = true
	w.must(setting(model.SettingDefaultCores, "3"))
	all := w.v().Audit(0)
	refused := 0
	for _, l := range all {
		if l.Refused() {
			refused++
		}
	}
	if refused != model.MaxAuditDenials || len(all) != refused+2 {
		t.Errorf("%d lines, %d about rejected calls", len(all), refused)
	}
	if last := all[len(all)-1]; last.Action != "create viewer token for ann" {
		t.Errorf("the oldest line is %+v", last)
	}
}

func TestAudit_RecordsCaller(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := regApp(taskSpec())
	c.From, c.Credential = "192.0.2.7", "token-0123456789ab"
	app := w.must(c).Job
	want := model.AuditLine{
		Index: w.index, Wall: startWall + w.tick, Principal: "ann", Credential: "token-0123456789ab", From: "192.0.2.7",
		Action: "submit job", Object: string(app), Outcome: model.AuditOK,
	}
	if got := w.v().Audit(1)[0]; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	w.must(targets(app, 0, 3)) // by its driver
	service := w.must(regApp(serviceSpec(1))).Job
	w.must(targets(service, 0, 3))
	w.must(targets(service, 0, 3))
	if got := w.v().Audit(0); len(got) != 3 || got[0].Action != "set targets" || !got[0].About(service) {
		t.Errorf("audit: %+v", got)
	}
}

func TestAudit_Pagination(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for range 4 {
		w.do(recordAudit(&model.AuditLine{Wall: startWall, Action: "a", Outcome: model.AuditRefused}),
			recordAudit(&model.AuditLine{Wall: startWall, Action: "b", Outcome: model.AuditRefused}))
	}
	indexes := func(ls []model.AuditLine) (out []uint64) {
		for _, l := range ls {
			out = append(out, l.Index)
		}
		return out
	}
	for after, want := range map[uint64][]uint64{0: {1, 2, 3, 4}, 2: {3, 4}, 4: nil} {
		got := indexes(w.v().AuditAfter(after, func(l *model.AuditLine) bool { return l.Action == "a" }))
		if !slices.Equal(got, want) {
			t.Errorf("after %d: %v, want %v", after, got, want)
		}
	}
}

func TestAudit_RejectsInvalidLines(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	long := strings.Repeat("x", model.MaxReasonBytes+1)
	for name, l := range map[string]*model.AuditLine{
		"a long principal":   {Action: "a", Outcome: model.AuditOK, Principal: long},
		"a long object":      {Action: "a", Outcome: model.AuditOK, Object: long},
		"a long reason":      {Action: "a", Outcome: model.AuditOK, Reason: long},
		"an unknown outcome": {Action: "a", Outcome: "perhaps"},
		"no action":          {Outcome: model.AuditOK},
		"a negative count":   {Action: "a", Outcome: model.AuditOK, Count: -1},
	} {
		t.Run(name, func(*testing.T) { w.rejected(recordAudit(l), model.RejectInvalid) })
	}
	many := make([]*model.AuditLine, model.MaxAuditLines+1)
	for i := range many {
		many[i] = &model.AuditLine{Action: "a", Outcome: model.AuditOK}
	}
	w.rejected(recordAudit(many...), model.RejectInvalid)
}

func TestRegisterWorker_CertificateAdmitsOneLiveWorker(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	register := func(id string, incarnation uint64) *replogv1.Command {
		return withCertificate(regWorker(id, incarnation, 4), "node-1")
	}
	w.must(register("w1", 1))
	w.rejected(register("w2", 1), model.RejectCertificate)
	w.must(regWorker("plain", 1, 4)) // before the cluster had TLS
	w.rejected(register("plain", 1), model.RejectCertificate)
	w.must(register("w1", 2)) // a restart
	w.must(mark("w1", 2, 0, model.WorkerUnreachable))
	w.rejected(register("w2", 1), model.RejectCertificate)
	w.must(mark("w1", 2, 0, model.WorkerDead))
	w.must(register("w2", 1)) // a new machine or an empty data directory
	w.rejected(register("w1", 3), model.RejectCertificate)
	w.must(leave("w2", 1))
	if res := w.do(register("w1", 3), register("w3", 1)); res[0].Err() != nil || res[1].Rejection != model.RejectCertificate {
		t.Errorf("two registrations in one entry: got %+v, want only the first accepted", res)
	}
}

func TestOwnership_NeedsTheVerifiedName(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	app := w.must(as(regApp(taskSpec()), "ann", "token-1")).Job
	driver := w.must(as(submitDriver(driverOf(false)), "ann", "token-1")).Job
	w.launch(driver, "w1")
	for _, c := range []*replogv1.Command{regApp(ofDriver(driver, 1)), killExecs(app), killJob(app), killJob(driver)} {
		w.rejected(as(c, "bob", "token-2"), model.RejectNotOwner)
		w.rejected(as(c, "ann", ""), model.RejectNotOwner)
		w.must(as(c, "ann", "token-3"))
	}
	if rec, _ := w.v().HistoryRecord(app); !rec.AsJob().Verified {
		t.Error("the history forgot that the owner is verified")
	}
	w.must(as(killJob(w.must(as(regApp(taskSpec()), "ann", "")).Job), "ann", "token-1"))
}

func TestEndSessions_ChangesOnlyTheCallersToken(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(createToken("ann", model.RoleViewer, 0))
	w.must(createToken("bob", model.RoleViewer, 0))
	for level := uint32(FeatureLevel2); level <= FeatureLevel4; level++ {
		w.rejected(endSessions("ann"), model.RejectFeatureLevel)
		w.must(raiseLevel(level))
	}
	w.rejected(endSessions("eve"), model.RejectUnknownToken)
	for range 2 {
		w.must(withID(endSessions("ann"), "request", 0))
	}
	ann, _ := w.token("ann")
	bob, _ := w.token("bob")
	if ann.Logouts != 1 || bob.Logouts != 0 {
		t.Errorf("ann has %d logouts and bob %d, want 1 and 0", ann.Logouts, bob.Logouts)
	}
}
