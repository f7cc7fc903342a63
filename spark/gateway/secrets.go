package gateway

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// revokedReason ends an application whose secret may be in the wrong hands.
const revokedReason = "the token of its Spark secret was revoked"

// Secrets looks up Spark secrets in the local replica. A credential is as in model.Job. It must be safe
// for concurrent use.
type Secrets interface {
	// SparkAuthenticates reports whether connections need a secret.
	SparkAuthenticates() bool
	// SparkSecrets lists the secrets that may open a connection.
	SparkSecrets(ctx context.Context) iter.Seq[string]
	// SparkSecret returns the secret of the applications that a credential has registered, or "".
	SparkSecret(credential string) model.Secret
	// AwaitSparkSecret returns a credential's own secret, even if connections need none.
	AwaitSparkSecret(ctx context.Context, credential string) (model.Secret, error)
	// SparkUser returns the user that a secret identifies.
	SparkUser(ctx context.Context, secret model.Secret) (string, error)
	// Driver returns the owner of the attempt with the given model.DriverRefName.
	Driver(ctx context.Context, name string) (owner string, verified bool, err error)
	// Revoked reports whether a credential is a revoked token.
	Revoked(credential string) bool
}

// inboundAuth returns the configuration of an inbound handshake.
func (g *Gateway) inboundAuth(ctx context.Context) auth.Config {
	cfg := auth.Config{TLS: g.cfg.TLS, Master: true}
	if g.cfg.Secrets.SparkAuthenticates() {
		cfg.Secrets = g.cfg.Secrets.SparkSecrets(ctx)
	}
	return cfg
}

// token returns the secret that identifies c's peer to the leader. The shared secret identifies nobody.
func (c *conn) token() model.Secret {
	if model.SparkCredential(c.auth.Secret) == "" {
		return ""
	}
	return c.auth.Secret
}

// tokenFor is token for a request about one driver. A whole submission ID needs none, and so keeps
// working for a spark-submit that waits beyond the expiry of its token.
func (c *conn) tokenFor(id string) model.Secret {
	if _, _, whole := model.ParseSubmissionID(model.Secret(id)); whole {
		return ""
	}
	return c.token()
}

// registrant is token for a registration, which may name a driver attempt. The name counts only without
// authentication. The cluster then has neither TLS nor required tokens, so every client is an operator.
func (g *Gateway) registrant(ctx context.Context, c *conn, attempt string) (model.Secret, error) {
	if g.cfg.Secrets.SparkAuthenticates() || !model.IsDriver(model.JobID(attempt)) {
		return c.token(), nil
	}
	return g.cfg.Secrets.AwaitSparkSecret(ctx, attempt)
}

// closeIfRevoked closes c once the token of its secret is revoked. It blocks until then, or until ctx is
// canceled.
func (g *Gateway) closeIfRevoked(ctx context.Context, c *conn) {
	credential := model.SparkCredential(c.auth.Secret)
	for !g.cfg.Secrets.Revoked(credential) {
		if !model.IsTokenID(credential) || !sleep(ctx, scanInterval) {
			return
		}
	}
	defer time.AfterFunc(stopGrace, c.close).Stop() // the peer may not be reading
	if p := c.state(); p.app != "" {
		c.send(p.dialect.ApplicationRemoved(string(model.JobFailed) + ": " + revokedReason))
	}
	c.close()
}

// guardHint returns what the owner of an authenticated client-mode driver must know about its ports, or "".
func (l *link) guardHint() string {
	if !l.g.cfg.Secrets.SparkAuthenticates() || model.IsDriver(model.JobID(l.credential)) {
		return ""
	}
	if !slices.Contains(l.spec.Spark.JavaOpts, "-D"+jvm.GuardedProperty+"=true") {
		return "this driver has not loaded Hearth's agent, so its UI and files may be open to anyone who reaches its " +
			"ports: run `hearth spark properties` on this machine, and pass the whole file to spark-submit"
	}
	// Spark has just logged an address that returns 403.
	if l.g.cfg.ProxiesUIs && l.spec.Spark.UIURL != "" && model.IsTokenID(l.credential) {
		return fmt.Sprintf("the Spark UI is at %s/proxy/%s/", l.g.cfg.WebUIURL, l.id)
	}
	return ""
}

// secretHint names the executor variables that seem to hold a password. Cluster mode has done so at submission.
// ofLeader is the warning in the leader's response to the registration.
func (l *link) secretHint(ofLeader string) string {
	if model.IsDriver(model.JobID(l.credential)) {
		return ""
	}
	hints := strings.Trim(sparkconf.PasswordHint(l.spec.Command.Env, nil)+"; "+ofLeader, "; ")
	return strings.ReplaceAll(hints, "--secret", model.SparkSecretsProperty)
}
