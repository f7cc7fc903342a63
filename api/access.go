package api

import "github.com/hearthd/hearth/model"

// TokenView is one line of `hearth token list`.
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

// AuditView is one line of `hearth audit`.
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
