package api

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// TokenView is one line of `hearth operator token list`.
type TokenView struct {
	ID        model.TokenID `json:"id"`
	Name      string        `json:"name"`
	Role      model.Role    `json:"role"`
	Active    bool          `json:"active"` // not expired
	ExpiresAt string        `json:"expires_at"`
	// ExpiresIn is the remaining lifetime, or 0 if the token has expired or has no expiry.
	ExpiresIn int64  `json:"expires_in_ms"`
	CreatedAt string `json:"created_at"`
	CreatedBy string `json:"created_by"`
}

// AuditViewOf converts a line for display.
func AuditViewOf(l *model.AuditLine) AuditView {
	return AuditView{
		Index: l.Index, At: model.RFC3339(l.Wall), Principal: l.Principal, Credential: l.Credential, From: l.From,
		Action: l.Action, Object: l.Object, Outcome: l.Outcome, Reason: l.Reason, Count: max(l.Count, 1),
	}
}

// AuditView is one line of `hearth operator audit`.
type AuditView struct {
	Index      uint64 `json:"index"`
	At         string `json:"at"`
	Principal  string `json:"principal"`
	Credential string `json:"credential"`
	From       string `json:"from"`
	Action     string `json:"action"`
	Object     string `json:"object"`
	Outcome    string `json:"outcome"`
	Reason     string `json:"reason"`
	Count      int64  `json:"count"`
}

// TokensByUser returns the tokens of each user, sorted by name. A user's first token is the one that expires last.
func TokensByUser(tokens []TokenView) (users [][]TokenView) {
	tokens = slices.SortedStableFunc(slices.Values(tokens), func(a, b TokenView) int {
		latestFirst := cmp.Compare(cmp.Or(b.ExpiresAt, "never"), cmp.Or(a.ExpiresAt, "never"))
		return cmp.Or(cmp.Compare(a.Name, b.Name), latestFirst)
	})
	for i, t := range tokens {
		if i == 0 || t.Name != tokens[i-1].Name {
			users = append(users, nil)
		}
		users[len(users)-1] = append(users[len(users)-1], t)
	}
	return users
}

// FirstTokenUser is the principal of the initial operator token.
const FirstTokenUser = "first-operator"
