package web

import (
	"context"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/rpc"
)

// These pages read through Actions, so the RPCs decide who may see what, and audit a refusal.

type secretsBody struct {
	Secrets []api.SecretView
	tokenPager
}

// secrets lists the names of the viewer's secrets, or of everyone's for an operator.
func (h *Handler) secrets(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q, token := readQuery(r), r.URL.Query().Get("page_token")
	var list api.SecretsResponse
	err := h.asSender(r, func(ctx context.Context, master rpc.MasterClient, _ rpc.CallInfo) (err error) {
		list, err = master.Secrets(ctx, api.Page{PageSize: q.Rows, PageToken: token})
		return err
	})
	if err != nil {
		return err
	}
	b := secretsBody{Secrets: list.Secrets}
	b.tokenPager = q.tokenPager(token, list.NextPageToken)
	h.render(w, r, http.StatusOK, "secrets", frame{Title: "Secrets", Nav: "secrets", Snap: s, Still: true, Body: b})
	return nil
}

// userRow is a name that has tokens.
type userRow struct {
	Name string
	// Roles are those of the valid tokens. They are empty if all tokens have expired.
	Roles  []string
	Tokens int
	// ExpiresAt is when the last token expires. It is empty if one never does.
	ExpiresAt string
	Account   Account
}

// users lists the users, like `hearth user list`.
func (h *Handler) users(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	var tokens []api.TokenView
	err := h.asSender(r, func(ctx context.Context, master rpc.MasterClient, _ rpc.CallInfo) (err error) {
		tokens, err = master.Tokens(ctx)
		return err
	})
	if err != nil {
		return err
	}
	q := readQuery(r)
	q.State = "" // users have none
	noState, name := func(*userRow) string { return "" }, func(u *userRow) []string { return []string{u.Name} }
	t := page(usersOf(tokens), q, noState, name, nil)
	for i := range t.Rows {
		t.Rows[i].Account = h.cfg.Source.Account(t.Rows[i].Name)
	}
	h.render(w, r, http.StatusOK, "users", frame{Title: "Users", Nav: "users", Snap: s, Still: true, Body: t})
	return nil
}

// usersOf returns a row for each user who has a token, with the roles of the valid ones.
func usersOf(tokens []api.TokenView) (users []userRow) {
	for _, own := range api.TokensByUser(tokens) {
		u := userRow{Name: own[0].Name, ExpiresAt: own[0].ExpiresAt, Tokens: len(own)}
		for _, t := range own {
			if t.Active && !slices.Contains(u.Roles, string(t.Role)) {
				u.Roles = append(u.Roles, string(t.Role))
			}
		}
		users = append(users, u)
	}
	return users
}
