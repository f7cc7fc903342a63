package fsm

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

const testIssuer = "https://id.example.org"

// signIn gives a person a token that tokenID(token) names, for a minute. Of the groups a and b, they are in memberOf.
func signIn(subject, name, token string, memberOf ...string) *replogv1.Command {
	others := slices.DeleteFunc([]string{"a", "b"}, func(g string) bool { return slices.Contains(memberOf, g) })
	return &replogv1.Command{Principal: "m1", Kind: &replogv1.Command_SignIn{SignIn: &replogv1.SignIn{
		Issuer: testIssuer, Subject: subject, Name: name, Role: "submitter", Hash: hashOf(token), LifetimeMs: 60_000,
		MemberOf: memberOf, NotMemberOf: others, From: "192.0.2.7", Terminal: "192.0.2.8", AsOfIndex: math.MaxInt64,
	}}}
}

// answer is what the provider says about a known person before they confirm. Without a role, it is a refusal.
func answer(subject string, role model.Role, memberOf ...string) *replogv1.Command {
	c := signIn(subject, "", "", memberOf...)
	c.GetSignIn().Role, c.GetSignIn().Hash = string(role), nil
	return c
}

func linkUser(name, subject string) *replogv1.Command {
	link := &replogv1.LinkUser{Name: name, Issuer: testIssuer, Subject: subject}
	return &replogv1.Command{Principal: "root", Kind: &replogv1.Command_LinkUser{LinkUser: link}}
}

// wantHolder checks who has a token. user is empty if nobody should.
func (w *world) wantHolder(token, user string) {
	w.t.Helper()
	got := ""
	if tok, ok := w.v().TokenByID(tokenID(token)); ok {
		got = tok.Name
	}
	if got != user {
		w.t.Errorf("the token %s belongs to %q, want %q", token, got, user)
	}
}

func TestSignIn_BindsTheNameToIssuerAndSubject(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(signIn("1", "ann", "first", "a"))
	w.must(signIn("1", "bob", "renamed", "b"))
	w.wantHolder("renamed", "ann")
	if res := w.must(signIn("1", "ann", "first", "a")); !res.Repeated {
		t.Error("a repeated confirmation was applied again")
	}
	if diff := cmp.Diff([]string{"b"}, w.v().Settings().GroupsOf("ann")); diff != "" {
		t.Errorf("her groups (-want +got):\n%s", diff)
	}
	w.rejected(signIn("2", "ann", "other subject"), model.RejectNameTaken)
	otherIssuer := signIn("1", "ann", "other issuer")
	otherIssuer.GetSignIn().Issuer += "/other"
	w.rejected(otherIssuer, model.RejectNameTaken)
	w.rejected(signIn("2", "eve", "first"), model.RejectTokenExists)
	w.rejected(signIn("", "eve", "no subject"), model.RejectInvalid)
	w.rejected(signIn("2", "eve", "bad group", "x.member"), model.RejectInvalid)
}

func TestSignIn_NothingThatBeganEarlierUndoesAChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]*replogv1.Command{
		"refusal":      answer("1", model.RoleNone),
		"demotion":     answer("1", model.RoleViewer, "a"),
		"left group":   answer("1", model.RoleSubmitter),
		"revocation":   revokeToken(hashOf("first")),
		"group remove": setting("group.a.member.ann", "false"),
		"group delete": setting(model.GroupSetting("a", model.OptionExists), "false"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.must(signIn("1", "ann", "first", "a"))
			page, code, refusal := signIn("1", "ann", "second", "a"), answer("1", model.RoleSubmitter, "a"), answer("1", model.RoleNone)
			for _, c := range []*replogv1.Command{page, code, refusal} {
				c.GetSignIn().AsOfIndex = w.v().Index()
			}
			w.must(answer("1", model.RoleSubmitter, "a")) // as in another tab
			w.must(code)
			w.must(change)
			w.rejected(page, model.RejectInvalid)
			w.rejected(code, model.RejectInvalid)
			w.must(refusal)
			w.wantHolder("first", "")
		})
	}
}

func TestSignIn_DemotionAppliesAtTheLimitOfGroups(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(signIn("1", "ann", "first", "a"))
	for i := 1; i < model.MaxGroups; i++ {
		w.must(setting(fmt.Sprintf("group.g%d.member.bob", i), "true"))
	}
	w.must(answer("1", model.RoleViewer, "b"))
	w.wantHolder("first", "")
	if got := w.v().Settings().GroupsOf("ann"); len(got) > 0 {
		t.Errorf("got the groups %v, want none", got)
	}
	w.rejected(signIn("1", "ann", "second", "b"), model.RejectInvalid)
}

func TestCheckSettings_LeavesRoomForAnyAnswer(t *testing.T) {
	t.Parallel()
	settings := func(padding int, id model.Identity) *model.Settings {
		id.User, id.Issuer, id.Subject = "ann", testIssuer, "1"
		s := model.DefaultSettings().WithIdentities(id)
		members := slices.Repeat([]string{strings.Repeat("x", 100)}, padding/100)
		members = append(members, strings.Repeat("y", padding%100))
		for chunk := range slices.Chunk(members, model.MaxUsers) {
			s.Groups = append(s.Groups, model.Group{Name: fmt.Sprint("g", len(s.Groups)), Members: chunk})
		}
		return &s
	}
	tooLong := sort.Search(maxSettingsBytes, func(padding int) bool {
		err := new(tx).checkSettings(settings(padding, model.Identity{Role: model.RoleOperator, ConfirmedWall: startWall, ChangeIndex: 1}))
		return err != nil
	})
	demoted := settings(tooLong-1, model.Identity{Role: model.RoleSubmitter, ConfirmedWall: startWall, ChangeIndex: 1 << 40})
	if err := new(tx).checkSettings(demoted); err != nil {
		t.Errorf("full settings refuse a demotion: %v", err)
	}
}

func TestRevokedToken_DelayedRequestChangesNoAccess(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(createToken("olga", model.RoleOperator, 0))
	w.must(createToken("bob", model.RoleOperator, 0))
	w.must(asSubmitter("olga", "certificate", setSecret("olga", "db", "1", "")))
	w.must(revokeToken(hashOf("olga")))
	for _, c := range []*replogv1.Command{
		createToken("eve", model.RoleSubmitter, 0), createToken("eve", model.RoleOperator, 0), revokeToken(hashOf("bob")), removeUser("bob"),
		linkUser("bob", "eve"), setting("group.a.member.eve", "true"), setSecret("olga", "db", "2", ""),
		{Kind: &replogv1.Command_DeleteSecrets{DeleteSecrets: &replogv1.DeleteSecrets{Owner: "olga", Name: "db"}}},
	} {
		c.Principal, c.Credential = "olga", string(tokenID("olga"))
		w.rejected(c, model.RejectNotOwner)
	}
}

func TestSignIn_RefusesReservedNames(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	reserved := []string{"root", "nobody", "hearth-jobs", "master", "first-operator", "http", "worker-1"}
	for _, name := range append(reserved, "", "..", "-rf", "1000", "Ann", "a b", "a/b") {
		w.rejected(signIn("1", name, "token"), model.RejectNameTaken)
	}
}

func TestSignIn_TakesOverNoUser(t *testing.T) {
	t.Parallel()
	set := func(name, value string) func(*world) { return func(w *world) { w.must(setting(name, value)) } }
	as := func(c *replogv1.Command) func(*world) {
		return func(w *world) { w.must(asSubmitter("ann", "certificate", c)) }
	}
	for trace, leave := range map[string]func(*world){
		"token":              func(w *world) { w.must(createToken("ann", model.RoleViewer, 0)) },
		"token in capitals":  func(w *world) { w.must(createToken("Ann", model.RoleViewer, 0)) },
		"name with a domain": func(w *world) { w.must(createToken("Ann@acme.com", model.RoleViewer, 0)) },
		"name with a dot":    func(w *world) { w.must(createToken("an.n", model.RoleViewer, 0)) },
		"revoked token":      func(w *world) { w.do(createToken("ann", model.RoleViewer, 0), revokeToken(hashOf("ann"))) },
		"removal":            func(w *world) { w.must(removeUser("ann")) },
		"link":               func(w *world) { w.must(linkUser("ann", "2")) },
		"secret":             as(setSecret("ann", "db", "1", "")),
		"job":                as(regApp(serviceSpec(1))),
		"membership":         set("group.admins.member.ann", "true"),
		"queue":              set("queue.default.users", "ann"),
		"limit":              set("user.ann.max_cores", "100"),
	} {
		t.Run(trace, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			leave(w)
			w.rejected(signIn("1", "ann", "new"), model.RejectNameTaken)
			w.must(linkUser("ann", "1"))
			w.must(signIn("1", "", "new"))
			w.wantHolder("new", "ann")
		})
	}
}

func TestSignIn_BoundsTokens(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	w := newWorld(t)
	w.must(signIn("1", "ann", "in use"))
	w.must(forSamePerson(createToken("ann", model.RoleSubmitter, 1000)))
	w.must(asSubmitter("ann", string(tokenID("in use")), regApp(sparkSpec())))
	for i := range model.MaxSignOnTokens {
		w.after(1)
		w.must(signIn("1", "ann", fmt.Sprint(i)))
	}
	w.wantHolder("0", "")
	w.wantHolder("1", "ann")
	w.after(60_000)
	w.must(signIn("1", "ann", "next week"))
	w.wantHolder("15", "")
	w.wantHolder("in use", "ann")
	w.wantHolder("ann", "ann") // `hearth user renew` needs an operator's expired token

	w.must(revokeToken(hashOf("ann")))
	for i := 2; i < level1MaxTokens-model.ReservedTokens; i++ {
		w.must(createToken(fmt.Sprint("service", i), model.RoleViewer, 0))
	}
	w.rejected(signIn("2", "bob", "bob"), model.RejectTooMany)
	w.must(createToken("emergency", model.RoleOperator, 0))
	w.must(raiseLevel(2))
	w.must(signIn("2", "bob", "bob"))
}

func TestLinkUser_EndsTheEarlierPersonsSignIns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.rejected(linkUser("ann", ""), model.RejectInvalid)
	w.must(signIn("1", "ann", "old"))
	w.must(forSamePerson(createToken("ann", model.RoleSubmitter, 0)))
	w.rejected(linkUser("bob", "1"), model.RejectNameTaken)
	w.rejected(linkUser("bob", "two\nlines"), model.RejectInvalid)
	w.must(linkUser("ann", ""))
	w.wantHolder("old", "ann")
	w.must(linkUser("ann", "2"))
	w.wantHolder("old", "")
	w.wantHolder("ann", "ann")
	w.rejected(signIn("1", "ann", "again"), model.RejectNameTaken)
}

func TestSignIn_RestoreKeepsCurrentIdentities(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod")
	w.must(signIn("1", "ann", "ann"))
	backup := w.v()
	w.must(removeUser("ann"))
	w.must(signIn("2", "bob", "bob"))
	w.install(w.v().Restored(backup, Rollback{Wall: startWall}))
	w.rejected(signIn("1", "ann", "back"), model.RejectNameTaken)
	w.must(signIn("2", "", "again"))

	rebuilt := newCluster(t, "new")
	rebuilt.install(rebuilt.v().Restored(w.v(), Rollback{Wall: startWall}))
	rebuilt.must(signIn("2", "", "elsewhere"))
	rebuilt.wantHolder("elsewhere", "bob")
}

func TestSignIn_BeforeTheRestoreOfALostClusterTakesOverNoUser(t *testing.T) {
	t.Parallel()
	lost := newCluster(t, "lost")
	lost.must(createToken("airflow", model.RoleSubmitter, 0))
	lost.must(asSubmitter("airflow", "certificate", setSecret("airflow", "db", "real", "")))
	lost.must(linkUser("ann", "1"))
	lost.must(linkUser("bob", "2"))
	lost.must(createToken("carol", model.RoleSubmitter, 0))

	w := newCluster(t, "new")
	w.must(signIn("1", "ann", "ann's"))
	w.must(signIn("2", "bob.smith", "bob's"))
	w.must(signIn("3", "airflow", "mallory's"))
	w.must(signIn("5", "carol", "carol's"))
	w.must(asSubmitter("airflow", "certificate", setSecret("airflow", "planted", "fake", "")))
	w.must(signIn("4", "zoe", "zoe's"))
	for _, step := range []struct {
		advice string
		follow *replogv1.Command
	}{
		{"hearth user remove airflow", removeUser("airflow")},
		{"hearth user remove bob.smith", removeUser("bob.smith")},
		{"hearth user link carol", linkUser("carol", "")},
	} {
		_, err := w.v().Restored(lost.v(), Rollback{Wall: startWall})
		if !errors.Is(err, model.ErrRejected) || !strings.Contains(err.Error(), step.advice) {
			t.Fatalf("got %v, want a refusal with %q", err, step.advice)
		}
		w.must(step.follow)
	}
	w.install(w.v().Restored(lost.v(), Rollback{Wall: startWall}))

	for token, holder := range map[string]string{"ann's": "ann", "bob's": "", "mallory's": "", "zoe's": "zoe", "airflow": ""} {
		w.wantHolder(token, holder)
	}
	want := []model.Identity{
		{User: "ann", Issuer: testIssuer, Subject: "1", Linked: true},
		{User: "bob", Issuer: testIssuer, Subject: "2", Linked: true},
		{User: "carol", Issuer: testIssuer, Subject: "5", Linked: true},
		{User: "zoe", Issuer: testIssuer, Subject: "4"},
	}
	answers := cmpopts.IgnoreFields(model.Identity{}, "Role", "ConfirmedWall", "ChangeIndex")
	if diff := cmp.Diff(want, w.v().Settings().Identities, answers); diff != "" {
		t.Errorf("identities (-want +got):\n%s", diff)
	}
	_, hasReal := w.v().Secret("airflow", "db")
	_, hasPlanted := w.v().Secret("airflow", "planted")
	if !hasReal || hasPlanted {
		t.Errorf("airflow has its secret: %t, and Mallory's secret: %t", hasReal, hasPlanted)
	}
}
