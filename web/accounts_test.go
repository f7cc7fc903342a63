package web

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestSecretsAndUsers_AreReadWithTheViewersCredential(t *testing.T) {
	t.Parallel()
	s := newFake()
	s.account = Account{Groups: []string{"analysts"}, Limit: model.Limit{Cores: 8}}
	k := &fakeActions{
		secrets: api.SecretsResponse{Secrets: []api.SecretView{{User: "ada", Name: "warehouse"}}, NextPageToken: "next"},
		tokens: []api.TokenView{
			{Name: "bob", Role: model.RoleViewer, ExpiresAt: "2026-01-01T00:00:00.000Z"},
			{Name: "ada", Role: model.RoleOperator, ExpiresAt: "2026-02-01T00:00:00.000Z"},
			{Name: "ada", Role: model.RoleSubmitter, Active: true},
		},
	}
	h := handlerOf(s, func(c *Config) { c.Gate, c.Actions = tokenGate{}, k })
	open := func(target string) string { return request(h, http.MethodGet, target, bearer("right")).Body.String() }
	wants(t, open("/secrets?page_token=this"), "<strong>warehouse", `href="/secrets?page_token=next"`)
	inOrder(t, open("/users"), "<strong>ada", `"Role">submitter<`, "analysts", "8\u00a0cores", `"num">2<`, ">never<",
		"<strong>bob", ">expired<", "2026-01-01 00:00 UTC")
	if diff := cmp.Diff([]string{"right secrets this", "right tokens"}, k.calls); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}

	k.err = model.ErrRejected
	for _, target := range []string{"/secrets", "/users"} {
		w := request(h, http.MethodGet, target, bearer("right"))
		lacks(t, w.Body.String(), "warehouse", "analysts")
		if w.Code != http.StatusForbidden {
			t.Errorf("%s: status %d, want 403", target, w.Code)
		}
	}
}

func TestSecretsAndUsers_AreLinkedOnlyForTheirRoles(t *testing.T) {
	t.Parallel()
	const secrets, users = `href="/secrets"`, `href="/users"`
	page := func(role model.Role) string { return pageAs(newFake(), "ada", role, "/jobs") }
	wants(t, page(model.RoleOperator), secrets, users)
	wants(t, page(model.RoleSubmitter), secrets)
	lacks(t, page(model.RoleSubmitter), users)
	lacks(t, page(model.RoleViewer), secrets, users)
}

func TestUsagePage_ShowsTheReport(t *testing.T) {
	t.Parallel()
	s := newFake()
	hours := api.UsageHours{Allocated: 10, Unmeasured: 2, Used: new(2.0), UsedPercent: new(25.0)}
	s.usage = api.UsageView{
		Since: "2026-10-31T00:00:00Z", Rows: []api.UsageRow{{User: "ada", CoreHours: hours}}, NextPageToken: "next",
		Total: api.UsageRow{CoreHours: api.UsageHours{Allocated: 99}},
	}
	h := handlerOf(s)
	inOrder(t, get(t, h, "/usage"), "since 2026-10-31 00:00 UTC", `href="/usage?by=job&amp;since=30d&amp;user=ada"`,
		">10.00<", ">2.00 ", "(25%)", ">20%<", "Total", ">99.00<", `href="/usage?page=2&amp;page_token=next"`)

	s.usage.Rows[0].Job, s.usage.Ranking = &api.UsageJob{ID: someApp, Name: "etl"}, &api.UsageRanking{Jobs: 70}
	wants(t, get(t, h, "/usage?by=job&since=7d&user=ada"), `href="/jobs/`+someApp+`"><strong>etl`, "1 of 70 jobs")
	want := api.UsageRequest{
		ByJob: true, User: "ada", SinceMs: s.snap.Taken.Add(-7 * 24 * time.Hour).UnixMilli(), Page: api.Page{PageSize: PageRows},
	}
	if s.usageAsked != want {
		t.Errorf("got the request %+v, want %+v", s.usageAsked, want)
	}
}
