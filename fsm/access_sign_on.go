package fsm

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file applies single sign-on (ADR 0047). A master has already verified the person with the provider.

// signIn applies a provider's answer about a person: their role, and the groups that they have left. With a hash, it
// also gives them a token and their new groups. A person's first token creates their user.
func (t *tx) signIn(c *replogv1.Command, p *replogv1.SignIn) (Result, error) {
	identity, known := t.meta.settings.IdentityOf(p.GetIssuer(), p.GetSubject())
	if !known {
		identity = model.Identity{User: p.GetName(), Issuer: p.GetIssuer(), Subject: p.GetSubject()}
		if err := t.checkNewUser(p); err != nil {
			return Result{}, err
		}
	}
	tok, repeated, err := t.signOnToken(c, identity.User, p)
	if err != nil || repeated {
		return Result{Repeated: repeated}, err
	}
	role := model.Role(p.GetRole())
	if role != model.RoleNone && p.GetAsOfIndex() < identity.ChangeIndex {
		return Result{}, reject(model.RejectInvalid,
			"the access of %s has changed since this sign-in began: sign in again", identity.User)
	}
	settings := *t.meta.settings
	groupChanges, err := followGroups(&settings, identity.User, p)
	if err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	settings = settings.WithIdentities(t.answered(identity, role, len(groupChanges) > 0))
	if err := t.checkSettings(&settings); err != nil {
		return Result{}, err
	}
	person := &replogv1.Command{Principal: identity.User, From: p.GetFrom(), Wall: c.GetWall()}
	if tok != nil {
		if err := t.makeRoomForSignIn(identity.User); err != nil {
			return Result{}, err
		}
		t.tokens.insert([]byte(tok.ID), tok)
		t.changed(Change{Kind: ChangeToken, Token: tok.ID})
		person.Credential = string(tok.ID)
		if !known {
			t.claimUID(identity.User)
			t.auditLine(person, "add user", describeIdentity(identity))
		}
		t.auditLine(person, describeSignIn(p), string(tok.ID))
	}
	t.replaceSettings(settings)
	for _, change := range groupChanges {
		t.auditLine(person, "set setting", change)
	}
	for _, old := range t.signOnTokens(identity.User) {
		if !role.Includes(old.Role) {
			t.revoke(person, old)
		}
	}
	return Result{}, nil
}

// checkNewUser decides whether a person whom the cluster does not know may have the provider's name.
func (t *tx) checkNewUser(p *replogv1.SignIn) error {
	if len(p.GetHash()) == 0 {
		return reject(model.RejectInvalid, "the user was removed during this sign-in")
	}
	if err := model.ValidProvidedName(p.GetName()); err != nil {
		return reject(model.RejectNameTaken, "%v", err)
	}
	if twin := t.userLike(p.GetName()); twin != "" {
		return reject(model.RejectNameTaken, "the cluster has or had a user named %.64s", twin)
	}
	return t.checkUID(p.GetName())
}

// signOnToken returns the new token that p asks for, or nil if it asks for none. If the user already has that token,
// it returns nil and sets repeated.
func (t *tx) signOnToken(
	c *replogv1.Command, user string, p *replogv1.SignIn,
) (tok *model.Token, repeated bool, err error) {
	if len(p.GetHash()) == 0 {
		return nil, false, nil
	}
	tok, err = t.newToken(c, &replogv1.CreateToken{
		Name: user, Role: p.GetRole(), Hash: p.GetHash(), LifetimeMs: p.GetLifetimeMs(),
	})
	if err != nil {
		return nil, false, reject(model.RejectInvalid, "%v", err)
	}
	tok.CreatedBy = model.SignOnCreator
	old, exists := t.tokens.get([]byte(tok.ID))
	switch {
	case !exists:
		return tok, false, nil
	case old.Hash == tok.Hash && old.Name == tok.Name:
		return nil, true, nil
	}
	return nil, false, reject(model.RejectTokenExists, "somebody else has already completed this sign-in")
}

// answered returns an identity after the provider's answer. An answer that changes nothing leaves the person's other
// sign-ins valid, so that they can sign in to a browser and a terminal at the same time.
func (t *tx) answered(identity model.Identity, role model.Role, changesGroups bool) model.Identity {
	isRefusal := role == model.RoleNone
	if isRefusal || changesGroups || role != identity.Role {
		identity.Role, identity.ChangeIndex = role, t.index
	}
	identity.ConfirmedWall = t.wall
	if isRefusal {
		identity.ConfirmedWall = 0
	}
	return identity
}

func describeSignIn(p *replogv1.SignIn) string {
	if p.GetTerminal() == "" {
		return "sign in as " + p.GetRole()
	}
	return fmt.Sprintf("sign in as %s for a terminal at %.128s", p.GetRole(), p.GetTerminal())
}

// endPendingSignIns makes the sign-ins that a user has begun fail, so that none brings back a token or a group.
func (t *tx) endPendingSignIns(user string) {
	if identity, signsOn := t.meta.settings.Identity(user); signsOn {
		identity.ChangeIndex = t.index
		t.replaceSettings(t.meta.settings.WithIdentities(identity))
	}
}

// endSignInsOfFormerMembers calls endPendingSignIns for each user who has left a group since the settings were before.
func (t *tx) endSignInsOfFormerMembers(before *model.Settings) {
	for _, g := range before.Groups {
		for _, user := range g.Members {
			if !t.meta.settings.InGroup(user, g.Name) {
				t.endPendingSignIns(user)
			}
		}
	}
}

// mayCreateOperatorToken is false for a caller whose token came from a sign-in, which may have been phished, and which
// the provider can take back.
func (t *tx) mayCreateOperatorToken(c *replogv1.Command) bool {
	tok, isToken := t.tokens.get([]byte(c.GetCredential()))
	return !isToken || tok.CreatedBy != model.SignOnCreator
}

// withLargestIdentities returns s as if each identity had the longest encoding that it can get. A demotion or a
// revocation changes an identity, and must never fail because the settings are full.
func withLargestIdentities(s model.Settings) model.Settings {
	s.Identities = slices.Clone(s.Identities)
	for i := range s.Identities {
		id := &s.Identities[i]
		id.Role, id.ConfirmedWall, id.ChangeIndex = model.RoleSubmitter, maxWall, math.MaxUint64
	}
	return s
}

// followGroups applies the memberships of p to settings, and returns the changes as NAME=VALUE.
func followGroups(settings *model.Settings, user string, p *replogv1.SignIn) (changes []string, err error) {
	before := settings.GroupsOf(user)
	for _, group := range slices.Concat(p.GetMemberOf(), p.GetNotMemberOf()) {
		isMember := slices.Contains(p.GetMemberOf(), group)
		// Joining can fail at a limit, which must not keep the answer from taking a role or another group away.
		awaitsToken := isMember && len(p.GetHash()) == 0
		if awaitsToken || isMember == slices.Contains(before, group) {
			continue
		}
		if err := model.ValidGroupName(group); err != nil {
			return nil, err
		}
		name, value := model.GroupSetting(group, model.GroupMember, user), fmt.Sprint(isMember)
		if err := settings.Set(name, value); err != nil {
			return nil, err
		}
		changes = append(changes, name+"="+value)
	}
	return changes, nil
}

// nameWasUsed reports whether a new user with this name would get anything that was meant for somebody else. It
// ignores case, so that "ann" cannot pass for "Ann".
func (t *tx) nameWasUsed(name string) bool {
	return slices.ContainsFunc(t.usedNames(), func(other string) bool { return strings.EqualFold(name, other) })
}

// userLike returns a name that the cluster remembers, and that may belong to the same person as name, or "". It
// prefers name itself.
func (t *tx) userLike(name string) string {
	stem := model.NameStem(name)
	similar := slices.DeleteFunc(t.usedNames(), func(other string) bool { return model.NameStem(other) != stem })
	switch {
	case len(similar) == 0:
		return ""
	case slices.Contains(similar, name):
		return name
	}
	return slices.Min(similar)
}

// UserLike returns the user because of whom a first sign-in cannot have this name, or "". It scans the history.
func (v *View) UserLike(name string) string { return v.readOnly().userLike(name) }

// usedNames returns the users of whom the cluster has any trace. It scans the history, which happens only for unknown
// people.
func (t *tx) usedNames() []string {
	names := t.meta.settings.UserNames()
	for _, user := range t.uids.collect(nil) { // whoever has ever had a token
		names = append(names, *user)
	}
	for _, r := range t.removals.collect(nil) {
		names = append(names, r.User)
	}
	for _, s := range t.secrets.collect(nil) {
		names = append(names, s.Owner)
	}
	for _, s := range t.servers.collect(nil) {
		names = append(names, s.User)
	}
	for _, j := range t.namedJobs.collect(nil) {
		names = append(names, j.Key.Owner)
	}
	for _, j := range t.jobs.collect(nil) {
		names = append(names, j.Principal, j.Tenant().User)
	}
	for _, r := range t.history.collect(nil) {
		names = append(names, r.Principal, r.User)
	}
	for _, r := range t.ledger.collect(nil) {
		names = append(names, r.User)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// makeRoomForSignIn removes the user's expired tokens from single sign-on. At the user's limit, it removes the token
// that would expire next. It changes nothing if it fails.
func (t *tx) makeRoomForSignIn(user string) error {
	own, inUse := t.signOnTokens(user), sync.OnceValue(t.tokensInUse) // which scans all jobs
	slices.SortStableFunc(own, func(a, b *model.Token) int { return cmp.Compare(a.ExpiresTick, b.ExpiresTick) })
	left := len(own)
	for _, tok := range own {
		isSurplus := tok.Expired(t.tick) || left >= model.MaxSignOnTokens
		if isSurplus && !inUse()[tok.ID] {
			t.removeToken(tok.ID)
			left--
		}
	}
	switch {
	case left < len(own):
	case left >= model.MaxSignOnTokens:
		return reject(model.RejectTooMany, "running Spark applications use all %d tokens of %s: stop one of them",
			left, user)
	case t.tokens.n >= t.maxTokens()-model.ReservedTokens && !t.dropExpired():
		return reject(model.RejectTooMany, "the cluster has %d tokens, which is the limit for single sign-on: "+
			"ask an operator to revoke unused tokens", t.tokens.n)
	}
	return nil
}

func (t *tx) signOnTokens(user string) []*model.Token {
	return slices.DeleteFunc(t.tokens.collect(nil), func(tok *model.Token) bool {
		return tok.Name != user || tok.CreatedBy != model.SignOnCreator
	})
}

// linkUser gives a name to a person on an operator's word. Without a subject, it confirms the user's own identity.
func (t *tx) linkUser(c *replogv1.Command, p *replogv1.LinkUser) error {
	identity := model.Identity{User: p.GetName(), Issuer: p.GetIssuer(), Subject: p.GetSubject(), Linked: true}
	old, hadIdentity := t.meta.settings.Identity(identity.User)
	if identity.Subject == "" {
		if !hadIdentity {
			return reject(model.RejectInvalid, "%.64q has never signed in with single sign-on: "+
				"add the --subject that the sign-in page shows to that person", identity.User)
		}
		identity.Issuer, identity.Subject = old.Issuer, old.Subject
	}
	owner, hasUser := t.meta.settings.IdentityOf(identity.Issuer, identity.Subject)
	if hasUser && owner.User != identity.User {
		return reject(model.RejectNameTaken, "that person already signs in as %s: first run `hearth user remove %[1]s`",
			owner.User)
	}
	identity.ConfirmedWall, identity.ChangeIndex = t.wall, t.index
	if hasUser {
		identity = owner
		identity.Linked = true
	}
	settings := t.meta.settings.WithIdentities(identity)
	if err := t.checkSettings(&settings); err != nil {
		return err
	}
	if err := t.checkUID(identity.User); err != nil {
		return err
	}
	t.claimUID(identity.User)
	t.replaceSettings(settings)
	t.auditLine(c, "link user", describeIdentity(identity))
	if !hasUser { // any earlier sign-ins were another person's
		for _, tok := range t.signOnTokens(identity.User) {
			t.revoke(c, tok)
		}
	}
	return nil
}

func describeIdentity(id model.Identity) string {
	return model.TrimReason(fmt.Sprintf("%s, subject %s of %s", id.User, id.Subject, id.Issuer))
}

// replaceSettings stores settings that differ from the current ones at most in their groups and identities.
func (t *tx) replaceSettings(next model.Settings) {
	if !next.Equal(*t.meta.settings) {
		t.meta.settings = &next
		t.changedOnce(ChangeSettings)
	}
}
