package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// createToken stores a token. Expired tokens stay listed until their slots are needed.
func (t *tx) createToken(c *replogv1.Command, p *replogv1.CreateToken) error {
	tok, err := t.newToken(c, p)
	if err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	if tok.Role == model.RoleOperator && !t.mayCreateOperatorToken(c) {
		return reject(model.RejectNotOwner, "a token from single sign-on cannot create an operator's token, which "+
			"would outlast the sign-in: add the person to a group in oidc.roles, or use `hearth cluster login`")
	}
	if p.GetFirst() {
		if id, ok := t.operatorToken(); ok {
			return reject(model.RejectTokenExists, "an operator token already exists: %s", id)
		}
	}
	if err := t.checkUID(tok.Name); err != nil {
		return err
	}
	forCaller := c.GetPrincipal() == tok.Name && model.IsTokenID(c.GetCredential())
	if t.meta.settings.Unlinked(tok.Name) && !p.GetSamePerson() && !forCaller {
		return reject(model.RejectNameTaken, "the name %s came from single sign-on, and whoever signs in with it "+
			"would share this token's secrets and jobs: choose another name or, if the token is for that person, "+
			"run `hearth operator token create` with --same-person", tok.Name)
	}
	if _, ok := t.tokens.get([]byte(tok.ID)); ok {
		return reject(model.RejectTokenExists, "%s already exists", tok.ID)
	}
	if t.tokens.n >= t.maxTokens() && !t.dropExpired() {
		return reject(model.RejectTooMany, "token limit of %d reached; revoke unused tokens", t.maxTokens())
	}
	t.claimUID(tok.Name)
	t.tokens.insert([]byte(tok.ID), tok)
	t.changed(Change{Kind: ChangeToken, Token: tok.ID})
	t.auditLine(c, fmt.Sprintf("create %s token for %s", tok.Role, tok.Name), string(tok.ID))
	return nil
}

// newToken validates p and builds the record.
func (t *tx) newToken(c *replogv1.Command, p *replogv1.CreateToken) (*model.Token, error) {
	if err := model.ValidTokenName(p.GetName()); err != nil {
		return nil, err
	}
	role, err := model.ParseRole(p.GetRole())
	if err != nil {
		return nil, err
	}
	tok := &model.Token{
		Name: p.GetName(), Role: role, CreatedWall: t.wall, CreatedBy: c.GetPrincipal(), ChangeIndex: t.index,
	}
	if len(p.GetHash()) != len(tok.Hash) {
		return nil, fmt.Errorf("%w: token hash: %d bytes, want %d", model.ErrInvalid, len(p.GetHash()), len(tok.Hash))
	}
	copy(tok.Hash[:], p.GetHash())
	tok.ID = tok.Hash.ID()
	switch life := p.GetLifetimeMs(); {
	case life == 0:
	case life < model.MinTokenMs || life > model.MaxTokenMs:
		return nil, fmt.Errorf("%w: token lifetime: %s, want 0 (no expiry) or %s to %s", model.ErrInvalid,
			model.FormatMs(life), model.FormatMs(model.MinTokenMs), model.FormatMs(model.MaxTokenMs))
	default:
		tok.ExpiresTick, tok.ExpiresWall = t.tick+life, t.wall+life
	}
	return tok, nil
}

// operatorToken finds an unexpired operator token.
func (t *tx) operatorToken() (model.TokenID, bool) {
	for _, tok := range t.tokens.collect(nil) {
		if tok.Role == model.RoleOperator && !tok.Expired(t.tick) {
			return tok.ID, true
		}
	}
	return "", false
}

// dropExpired removes the expired tokens that are not in use, and reports whether there were any.
func (t *tx) dropExpired() bool {
	inUse := t.tokensInUse()
	dropped := false
	for _, tok := range t.tokens.collect(nil) {
		if tok.Expired(t.tick) && !inUse[tok.ID] {
			t.removeToken(tok.ID)
			dropped = true
		}
	}
	return dropped
}

// tokensInUse returns the tokens from which the secrets of running Spark applications are derived.
func (t *tx) tokensInUse() map[model.TokenID]bool {
	inUse := map[model.TokenID]bool{}
	for _, a := range t.jobs.collect(nil) {
		if inSparkIndex(a) {
			inUse[model.TokenID(a.Credential)] = true
		}
	}
	return inUse
}

func (t *tx) removeToken(id model.TokenID) {
	t.tokens.remove([]byte(id))
	t.changed(Change{Kind: ChangeToken, Token: id})
}

func (t *tx) revokeToken(c *replogv1.Command, p *replogv1.RevokeToken) error {
	tok, ok := t.tokens.get([]byte(p.GetId()))
	if !ok {
		return reject(model.RejectUnknownToken, "token %q not found", p.GetId())
	}
	t.revoke(c, tok)
	return nil
}

// revoke removes a token at the request of c's caller.
func (t *tx) revoke(c *replogv1.Command, tok *model.Token) {
	t.removeToken(tok.ID)
	t.endPendingSignIns(tok.Name)
	t.auditLine(c, fmt.Sprintf("revoke %s token of %s", tok.Role, tok.Name), string(tok.ID))
	if !t.hasToken(tok.Name) {
		t.removeConnectProperties(c, tok.Name)
	}
}

// endSessions invalidates the session cookies of the caller's token. Applied twice, it only ends them again.
func (t *tx) endSessions(c *replogv1.Command) error {
	tok, _ := t.tokens.edit([]byte(c.GetCredential()))
	if tok == nil {
		return reject(model.RejectUnknownToken, "only a caller with a token has browser sessions")
	}
	tok.Logouts++
	tok.ChangeIndex = t.index
	t.changed(Change{Kind: ChangeToken, Token: tok.ID})
	return nil
}

// checkNotRevoked rejects a change of access whose token was revoked after a master had authenticated the request.
// A client can delay the body of a request, and could otherwise undo the cleanup that follows a revocation.
func (t *tx) checkNotRevoked(c *replogv1.Command) error {
	switch c.GetKind().(type) {
	case *replogv1.Command_CreateToken, *replogv1.Command_RevokeToken, *replogv1.Command_LinkUser,
		*replogv1.Command_RemoveUser, *replogv1.Command_SetSettings, *replogv1.Command_SetSecret,
		*replogv1.Command_DeleteSecrets:
		_, exists := t.tokens.get([]byte(c.GetCredential()))
		if model.IsTokenID(c.GetCredential()) && !exists {
			return reject(model.RejectNotOwner, "%s has been revoked: log in again", c.GetCredential())
		}
	}
	return nil
}

// hasToken reports whether a user has an unexpired token.
func (t *tx) hasToken(user string) bool {
	return slices.ContainsFunc(t.tokens.collect(nil), func(tok *model.Token) bool {
		return tok.Name == user && !tok.Expired(t.tick)
	})
}

// mayManage reports whether the caller may act on the work of owner. An unverified name does not match
// a verified owner. The reverse holds, so that users keep the work they submitted before they had tokens.
func (t *tx) mayManage(c *replogv1.Command, owner string, verified bool) bool {
	if !c.GetOwnOnly() {
		return true
	}
	if verified && !t.verified(c) {
		return false
	}
	return c.GetPrincipal() == owner
}

// mayKill is like mayManage, but also admits the members of a group with kill access. A driver's
// credential and an unverified name belong to no group.
//
// Use it only for commands that stop a whole job. Whatever starts a process needs mayManage or mayRun, because the
// process runs as its owner, and the member may be able to write a file that it executes.
func (t *tx) mayKill(c *replogv1.Command, owner string, verified bool, queue string) bool {
	return t.mayManage(c, owner, verified) || t.granted(c, model.AccessKill, model.Tenant{Queue: queue, User: owner})
}

// mayRun is like mayKill for the grant to pause, resume and run a schedule. Use it only for commands whose job the
// leader has taken from the schedule's current submission.
func (t *tx) mayRun(c *replogv1.Command, j *model.NamedJob) bool {
	work := model.Tenant{Queue: j.Queue, User: j.Key.Owner}
	return t.mayManage(c, j.Key.Owner, j.Key.Verified) || t.granted(c, model.AccessRun, work)
}

func (t *tx) granted(c *replogv1.Command, access model.Access, work model.Tenant) bool {
	_, isDriver := callingAttempt(c)
	return !isDriver && t.verified(c) && t.meta.settings.Granted(c.GetPrincipal(), access, work)
}

func (t *tx) callerName(c *replogv1.Command) string {
	return model.QualifiedName(c.GetPrincipal(), t.verified(c))
}

// verified reports whether the command's principal is authenticated. A driver's credential is only as
// good as the name that submitted the driver.
func (t *tx) verified(c *replogv1.Command) bool {
	if ref, is := callingAttempt(c); is {
		d, ok := t.findJob(ref.Job)
		return ok && d.Verified
	}
	return c.GetCredential() != ""
}
