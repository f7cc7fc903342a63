package endpoint

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/wire"
)

// AccessService manages tokens, secrets and the audit log.
type AccessService struct {
	*SecretService

	Node      Node
	View      func() *fsm.View
	Committer *Committer
	Leader    Leader
	Policy    *acl.Policy
	SparkTLS  bool   // Spark RPC uses TLS
	Issuer    string // of single sign-on, or empty if it is off
}

var _ rpc.AccessService = (*AccessService)(nil)

// CreateToken commits a token.
func (s *AccessService) CreateToken(ctx context.Context, call rpc.CallInfo, req api.CreateTokenRequest) error {
	_, err := s.Committer.commit(ctx, call, command.CreateToken(req))
	return err
}

// RevokeToken revokes a token.
func (s *AccessService) RevokeToken(ctx context.Context, call rpc.CallInfo, id model.TokenID) error {
	revoke := &replogv1.Command_RevokeToken{RevokeToken: &replogv1.RevokeToken{Id: string(id)}}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: revoke})
	return err
}

// EndSessions ends the browser sessions of the caller's token.
func (s *AccessService) EndSessions(ctx context.Context, call rpc.CallInfo) error {
	end := &replogv1.Command_EndSessions{EndSessions: &replogv1.EndSessions{}}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: end})
	return err
}

// RemoveUser commits the removal of a user.
func (s *AccessService) RemoveUser(ctx context.Context, call rpc.CallInfo, name string) error {
	remove := &replogv1.Command_RemoveUser{RemoveUser: &replogv1.RemoveUser{Name: name}}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: remove})
	return err
}

var errNoIssuer = fmt.Errorf("%w: single sign-on is off on the leader: set oidc.issuer on all masters",
	model.ErrRejected)

// SignIn commits a sign-in that a master has verified.
func (s *AccessService) SignIn(ctx context.Context, call rpc.CallInfo, req wire.SignInRequest) error {
	// This also protects a cluster without TLS, where anybody can call as a master, because it cannot have an issuer.
	if s.Issuer == "" {
		return errNoIssuer
	}
	if req.Issuer != s.Issuer {
		return fmt.Errorf("%w: the leader has the issuer %s, not %.255s: set the same oidc.issuer on all masters",
			model.ErrRejected, s.Issuer, req.Issuer)
	}
	signIn := &replogv1.Command_SignIn{SignIn: &replogv1.SignIn{
		Issuer: req.Issuer, Subject: req.Subject, Name: req.Name, Role: string(req.Role), Hash: req.Hash,
		LifetimeMs: req.LifetimeMs, MemberOf: req.MemberOf, NotMemberOf: req.NotMemberOf, From: req.From,
		Terminal: req.Terminal, AsOfIndex: req.AsOfIndex,
	}}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: signIn})
	return err
}

// LinkUser commits the identity of a user.
func (s *AccessService) LinkUser(ctx context.Context, call rpc.CallInfo, name, subject string) error {
	if s.Issuer == "" && subject != "" {
		return errNoIssuer
	}
	link := &replogv1.Command_LinkUser{LinkUser: &replogv1.LinkUser{Name: name, Issuer: s.Issuer, Subject: subject}}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: link})
	return err
}

// UnpurgedWorkers lists the workers that have not confirmed a user's latest removal, from the local replica.
func (s *AccessService) UnpurgedWorkers(_ context.Context, name string) (ids []model.WorkerID, _ error) {
	v := s.View()
	generation := v.Generation(name)
	for w := range v.Workers {
		if w.Purged < generation {
			ids = append(ids, w.ID)
		}
	}
	return ids, nil
}

// Tokens lists tokens from the local replica.
func (s *AccessService) Tokens(context.Context) ([]api.TokenView, error) {
	tick := s.Node.ClusterTick()
	var out []api.TokenView
	s.View().Tokens(func(t *model.Token) bool {
		out = append(out, tokenView(t, tick))
		return true
	})
	return out, nil
}

func tokenView(t *model.Token, tick int64) api.TokenView {
	v := api.TokenView{
		ID: t.ID, Name: t.Name, Role: t.Role, Active: !t.Expired(tick),
		ExpiresAt: model.RFC3339(t.ExpiresWall), CreatedAt: model.RFC3339(t.CreatedWall), CreatedBy: t.CreatedBy,
	}
	if t.ExpiresTick != 0 {
		v.ExpiresIn = max(t.ExpiresTick-tick, 0)
	}
	return v
}

// SparkSecret returns the Spark secret of the caller's token, and never the shared one.
func (s *AccessService) SparkSecret(ctx context.Context) (api.SparkSecretResponse, error) {
	credential := auth.CallerOf(ctx).Credential
	if s.Policy.SparkAuthenticates() && !model.IsTokenID(credential) {
		return api.SparkSecretResponse{}, fmt.Errorf("%w: a Spark secret belongs to an access token: "+
			"run `hearth login`, or set --token-file", model.ErrUnauthenticated)
	}
	return api.SparkSecretResponse{Secret: s.Policy.SparkSecret(credential), TLS: s.SparkTLS}, nil
}

// Audit reads the audit log from the local replica.
func (s *AccessService) Audit(_ context.Context, req api.AuditRequest) (api.AuditResponse, error) {
	v := s.View()
	limit := req.Limit
	if limit <= 0 || limit > api.MaxAuditResponse {
		limit = api.MaxAuditResponse
	}
	lines := v.AuditAfter(req.After, func(l *model.AuditLine) bool {
		byPrincipal := req.Principal == "" || l.Principal == req.Principal
		aboutApp := req.App == "" || l.About(req.App)
		return l.Wall >= req.SinceMs && byPrincipal && aboutApp
	})
	resp := api.AuditResponse{Lines: lines, Index: v.Index()}
	switch {
	case len(lines) <= limit:
	case req.After == 0:
		resp.Lines = lines[len(lines)-limit:]
	default:
		resp.Lines = wholeEntries(lines, limit)
		resp.Index = resp.Lines[len(resp.Lines)-1].Index
	}
	return resp, nil
}

// wholeEntries returns the first of more than limit lines. The next request continues after a log index, so it
// does not split the lines of one entry, even if they alone exceed limit.
func wholeEntries(lines []model.AuditLine, limit int) []model.AuditLine {
	split := lines[limit].Index
	if split != lines[0].Index {
		return lines[:slices.IndexFunc(lines, func(l model.AuditLine) bool { return l.Index == split })]
	}
	return slices.DeleteFunc(lines, func(l model.AuditLine) bool { return l.Index != split })
}

// RecordAudit commits audit events forwarded by a standby.
func (s *AccessService) RecordAudit(ctx context.Context, req wire.RecordAuditRequest) error {
	if !s.Leader.Leading() {
		return s.Leader.NotLeader()
	}
	for i := range req.Lines {
		acl.ClipAudit(&req.Lines[i])
	}
	if len(req.Lines) == 0 {
		return nil
	}
	if err := command.Commit(ctx, s.Node, command.RecordAudit(req.Lines)); err != nil {
		return fmt.Errorf("record audit events from master %s: %w", req.Master, err)
	}
	return nil
}
