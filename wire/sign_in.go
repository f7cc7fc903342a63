package wire

import "github.com/hearthd/hearth/model"

// SignInRequest asks the leader for the token of a person whom a master has verified with the OpenID Connect provider.
type SignInRequest struct {
	Issuer, Subject string
	// Name is the provider's name for the person. It is used only if the person has no user yet.
	Name string
	Role model.Role
	// Hash is the model.TokenHash of the new token.
	Hash       []byte
	LifetimeMs int64
	// MemberOf and NotMemberOf together are the groups whose members come from the provider.
	MemberOf, NotMemberOf []string
	// From is the browser's host, for the audit log.
	From string
}
