package acl

import (
	"context"
	"crypto/rand"
	"fmt"
	"iter"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
)

// Each token that may submit, and each attempt of a cluster-mode driver, has a Spark secret of its own.
// Masters derive it from the replicated record, so it ends with that record. See ADR 0018.

var errBadSparkSecret = fmt.Errorf("%w: unknown Spark secret: its token was revoked or has expired; "+
	"run `hearth spark properties` with a valid token", model.ErrUnauthenticated)

// SparkAuthenticates reports whether Spark's connections need a secret.
func (a *Policy) SparkAuthenticates() bool { return a.SparkKey != "" || a.Required }

// ownSparkSecret returns the secret of a token, even an expired one, or of a driver attempt. It returns
// "" for an unknown or other credential.
func (a *Policy) ownSparkSecret(v *fsm.View, credential string) model.Secret {
	if t, ok := v.TokenByID(model.TokenID(credential)); ok && t.Role.Includes(model.RoleSubmitter) {
		return model.NewSparkSecret(a.SparkKey, credential, t.Hash[:])
	}
	// An application's executor also has a secret, but it is not a credential.
	if ref, err := model.ParseExecutorRef(credential); err == nil && model.IsDriver(ref.Job) {
		removed := v.RemovedSince(v.VerifiedOwner(ref.Job), ref.Job)
		if e, ok := v.Executor(ref); ok && e.Secret != "" && !removed {
			return model.NewSparkSecret(a.SparkKey, credential, []byte(e.Secret))
		}
	}
	return ""
}

// SparkSecret returns the secret of the applications that a credential has registered, or "" if they
// have none. It outlives the expiry of a token, as those applications do.
func (a *Policy) SparkSecret(credential string) model.Secret {
	switch {
	case !a.SparkAuthenticates():
		return ""
	case a.Required || model.IsTokenID(credential) || model.IsDriver(model.JobID(credential)):
		return a.ownSparkSecret(a.View(), credential)
	}
	return a.SparkKey
}

// LaunchSparkSecret returns the wire.LaunchRequest.SparkSecret of a Spark executor or driver. It is
// never the shared secret.
func (a *Policy) LaunchSparkSecret(ref model.ExecutorRef) model.Secret {
	credential := ref.String()
	if j, ok := a.View().Job(ref.Job); ok && !j.IsDriver() { // a driver must not get its submitter's secret
		credential = j.Credential
	}
	switch secret := a.SparkSecret(credential); {
	case secret == "" && a.SparkAuthenticates():
		// The application is about to fail. It must not get the worker's own secret until then.
		return model.Secret(rand.Text())
	case secret.Is(a.SparkKey):
		return ""
	default:
		return secret
	}
}

// Revoked reports whether a credential that this replica once had is a revoked token.
func (a *Policy) Revoked(credential string) bool {
	_, ok := a.View().TokenByID(model.TokenID(credential))
	return !ok && model.IsTokenID(credential)
}

// SparkSecrets lists the secrets that may open a connection. If the caller rejects them all, it waits
// for CatchUp and lists them once more. The caller's loop must not block.
func (a *Policy) SparkSecrets(ctx context.Context) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !a.Required && !yield(a.SparkKey.Reveal()) {
			return
		}
		v := a.View()
		if a.eachSparkSecret(ctx, v, yield) && a.CatchUp(ctx) == nil && a.View().Index() != v.Index() {
			a.eachSparkSecret(ctx, a.View(), yield)
		}
	}
}

// eachSparkSecret visits the secrets of unexpired tokens and live attempts until visit returns false.
// It visits none if ctx ends before its turn.
func (a *Policy) eachSparkSecret(ctx context.Context, v *fsm.View, visit func(string) bool) (more bool) {
	tick := a.Node.ClusterTick()
	a.initSearching.Do(func() { a.searching = make(chan struct{}, 1) })
	select {
	case a.searching <- struct{}{}:
		defer func() { <-a.searching }()
	case <-ctx.Done():
		return false
	}
	more = true
	try := func(credential string) bool {
		secret := a.ownSparkSecret(v, credential)
		more = secret == "" || visit(secret.Reveal())
		return more
	}
	v.Tokens(func(t *model.Token) bool { return t.Expired(tick) || try(string(t.ID)) })
	v.ActiveDrivers(func(d *model.Job) bool {
		hasSparkSecret := d.Spec.SparkSubmit && !d.Queued()
		if !more || !hasSparkSecret {
			return more
		}
		return try(d.Ref().String())
	})
	return more
}

// AwaitSparkSecret returns a token's or driver attempt's own secret, even if Spark's authentication is
// off. The error wraps model.ErrUnauthenticated, or is that of CatchUp.
func (a *Policy) AwaitSparkSecret(ctx context.Context, credential string) (model.Secret, error) {
	secret := a.ownSparkSecret(a.View(), credential)
	if secret == "" {
		if err := a.CatchUp(ctx); err != nil {
			return "", err
		}
		secret = a.ownSparkSecret(a.View(), credential)
		if secret == "" {
			return "", errBadSparkSecret
		}
	}
	return secret, nil
}

// SparkUser verifies a Spark secret and returns the user that it identifies.
func (a *Policy) SparkUser(ctx context.Context, secret model.Secret) (string, error) {
	credential := model.SparkCredential(secret)
	want, err := a.AwaitSparkSecret(ctx, credential)
	if err != nil {
		return "", err
	}
	if !secret.Is(want) {
		return "", errBadSparkSecret
	}
	if ref, err := model.ParseExecutorRef(credential); err == nil {
		return attemptOwner(a.View(), ref)
	}
	t, ok := a.View().TokenByID(model.TokenID(credential))
	if !ok || t.Expired(a.Node.ClusterTick()) {
		return "", errBadSparkSecret
	}
	return t.Name, nil
}

// RESTUser verifies the Spark secret or access token of a REST request, and returns the user whose limits
// the request counts against.
func (a *Policy) RESTUser(ctx context.Context, token model.Secret) (limit.User, error) {
	if model.SparkCredential(token) != "" {
		name, err := a.SparkUser(ctx, token)
		return limit.User(name), err
	}
	t, err := a.Token(ctx, model.HashBearer(token))
	return limit.UserOf(t.Name, string(t.ID), t.Role), err
}

// CheckSparkToken checks the form of a Spark client's token before a master forwards it, because the leader
// would take a blank token for none. It accepts no token, a Spark secret, a submission ID and an access
// token. The error wraps model.ErrUnauthenticated.
func CheckSparkToken(token model.Secret) error {
	isSparkSecret := model.SparkCredential(token) != ""
	_, _, isSubmissionID := model.ParseSubmissionID(token)
	if token == "" || isSparkSecret || isSubmissionID {
		return nil
	}
	if _, err := model.ParseBearer(token.Reveal()); err != nil {
		return fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	return nil
}
