package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// Rule defines who may call a method. The zero Rule denies everyone.
type Rule struct {
	// Certs lists the allowed certificate roles. A plaintext server trusts its network and skips
	// this check.
	Certs []tlsconf.Role
	// Drivers also allows the current attempt of a cluster-mode driver.
	Drivers bool
	// SubmissionID also allows a Spark client whose token is a model.SubmissionID. The service must
	// verify Caller.Submission.
	SubmissionID bool
	// MinRole is the user role required. It is RoleNone for calls between daemons and for calls
	// that carry an application's session token.
	MinRole model.Role
	// TokenOnlyRole replaces an unset MinRole for a TLS client without a certificate.
	TokenOnlyRole model.Role
	// ExecutorSecret skips the checks above. The caller has no cluster certificate; the service
	// verifies the executor secret in the request.
	ExecutorSecret bool
	// ExecutorHeaders verifies that secret in the metadata, for messages with no field for it.
	ExecutorHeaders bool
}

// Defined reports whether the rule allows any caller.
func (r Rule) Defined() bool { return r.ExecutorSecret || len(r.Certs) > 0 }

// Authorizer enforces Rules on gRPC calls. It is safe for concurrent use.
type Authorizer struct {
	// Policy may be nil, which disables tokens, driver certificates and auditing.
	Policy Policy
	// AuthenticateExecutor is required by rules that set ExecutorHeaders.
	AuthenticateExecutor func(context.Context, model.ExecutorRef, model.Secret) error
}

// Policy looks up credentials and records audit events. It must be safe for concurrent use.
type Policy interface {
	api.Groups

	// TokensRequired reports whether users must present a token, even with a client certificate.
	TokensRequired() bool
	// Token returns the valid token with hash h. A lagging replica may wait briefly for it. It
	// returns model.ErrNotFound, or model.ErrUnavailable if the replica is too stale to tell.
	Token(ctx context.Context, h model.TokenHash) (model.Token, error)
	// ClusterTick returns the cluster clock in ms, by which tokens expire.
	ClusterTick() int64
	// Driver returns the submitter of the cluster-mode driver with the given certificate name
	// (model.DriverRefName). It returns model.ErrUnauthenticated unless that attempt is current.
	// verified is model.Job.Verified.
	Driver(ctx context.Context, name string) (owner string, verified bool, err error)
	// SparkUser verifies a result of model.NewSparkSecret and returns its user. It returns
	// model.ErrUnauthenticated, or model.ErrUnavailable if the replica is too stale to tell.
	SparkUser(ctx context.Context, secret model.Secret) (string, error)
	// Note records an audit event that has no Raft command, such as a denial. It must not block.
	Note(line model.AuditLine)
}

// Caller is the identity behind a request.
type Caller struct {
	// CertRole and CertName come from the peer certificate. They are empty without TLS. A TLS peer
	// without a certificate is a client with no name.
	CertRole tlsconf.Role
	CertName string
	// Principal is the token name, else the certificate name, else an unverified self-reported
	// name.
	Principal  string
	Credential string     // token ID, driver attempt or model.CredentialCertificate; empty if unverified
	Role       model.Role // RoleNone for calls that need no user role
	From       string     // host
	// Gateway is set if a master's Spark gateway makes the call for one of Spark's clients. The
	// certificate is then the master's, and gives the caller neither its name nor its role.
	Gateway bool
	// Submission is the unverified model.SubmissionID of a Spark client that has no other credential.
	Submission model.Secret
	// ExpiresInMs is the remaining lifetime of a token that expires soon, and otherwise 0.
	ExpiresInMs int64

	driver          model.JobID // the cluster-mode driver whose credential this is, if any
	unverifiedOwner bool        // that driver was submitted under an unverified name
	groups          api.Groups  // set for users
}

func (c Caller) verified() bool {
	return c.Credential != "" && c.Submission == "" && !c.unverifiedOwner
}

// QualifiedName returns the caller's model.QualifiedName.
func (c Caller) QualifiedName() string { return model.QualifiedName(c.Principal, c.verified()) }

// tokenOnly reports whether the caller uses TLS without a certificate.
func (c Caller) tokenOnly() bool { return c.CertRole == tlsconf.RoleClient && c.CertName == "" }

// Reader returns the caller as the audience of a view.
func (c Caller) Reader() api.Reader {
	return api.Reader{
		Principal: c.Principal, Role: c.Role, OnlyDriver: c.driver, Unverified: !c.verified(),
		Credential: c.Credential, From: c.From, ExpiresInMs: c.ExpiresInMs, Groups: c.groups,
	}
}

// credentialSubmission is the Credential of a caller that presents a model.SubmissionID.
const credentialSubmission = "submission-id"

type callerKey struct{}

// CallerOf returns the caller that Authorize stored in ctx, or the zero Caller.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// CertificateOf returns the name in the caller's certificate, or "" without TLS.
func CertificateOf(ctx context.Context) string { return CallerOf(ctx).CertName }

var (
	errNeedsToken = fmt.Errorf("%w: this cluster requires an access token: "+
		"run `hearth login`, or save it in a file with mode 0600 and set --token-file or HEARTH_TOKEN_FILE",
		model.ErrUnauthenticated)
	errBadToken = fmt.Errorf("%w: unknown token: it was revoked, has expired, or belongs to another cluster; "+
		"run `hearth login` again for single sign-on, or ask an operator for a new login", model.ErrUnauthenticated)
	errNoDrivers = fmt.Errorf("%w: this server does not accept driver certificates", model.ErrUnauthenticated)
	errSpoofed   = fmt.Errorf("%w: only masters may forward calls", model.ErrRejected)
)

// Authorize authenticates the caller of the named gRPC method and applies r. The returned context
// carries the Caller, after an error too, for the audit log.
func (a Authorizer) Authorize(ctx context.Context, name string, r Rule) (context.Context, error) {
	caller, err := a.identify(ctx, r)
	if err == nil && Header(ctx, HeaderGateway) != "" {
		caller, err = behindGateway(ctx, caller)
	}
	if err == nil {
		caller, err = a.Admit(ctx, name, r, caller)
	}
	return context.WithValue(ctx, callerKey{}, caller), err
}

// identify authenticates the peer. Over TLS, only a master may assert another caller's identity.
func (a Authorizer) identify(ctx context.Context, r Rule) (Caller, error) {
	caller := Caller{From: peerHost(ctx), Principal: HeaderValue(Header(ctx, HeaderPrincipal))}
	state, encrypted := tlsState(ctx)
	if !encrypted || r.ExecutorSecret {
		if from := Header(ctx, HeaderCallerFrom); from != "" && !encrypted {
			caller.From = HeaderValue(from)
		}
		return caller, nil
	}
	if len(state.PeerCertificates) == 0 {
		caller = Caller{CertRole: tlsconf.RoleClient, From: caller.From}
		if Forwarded(ctx) || assertsCaller(ctx) {
			return caller, errSpoofed
		}
		return caller, nil
	}
	id, err := tlsconf.RoleOf(state)
	if err != nil {
		return caller, fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	caller.CertRole, caller.CertName = id.Role, id.Name
	caller.Principal, caller.Credential = id.Name, model.CredentialCertificate
	if !Forwarded(ctx) && !assertsCaller(ctx) {
		return caller, nil
	}
	if id.Role != tlsconf.RoleMaster {
		return caller, errSpoofed
	}
	original := tlsconf.Identity{
		Cluster: id.Cluster,
		Role:    tlsconf.Role(Header(ctx, HeaderCallerRole)),
		Name:    Header(ctx, HeaderCallerName),
	}
	if original.Role == tlsconf.RoleClient && original.Name == "" {
		return Caller{CertRole: tlsconf.RoleClient, From: HeaderValue(Header(ctx, HeaderCallerFrom))}, nil
	}
	if err := original.ValidatePeer(); err != nil {
		return caller, fmt.Errorf("%w: master %s forwarded a call without a valid caller identity: %w",
			model.ErrUnauthenticated, id.Name, err)
	}
	return Caller{
		CertRole: original.Role, CertName: original.Name,
		Principal: original.Name, Credential: model.CredentialCertificate,
		From: HeaderValue(Header(ctx, HeaderCallerFrom)),
	}, nil
}

// sparkPrincipal names a Spark client that has neither a token nor a user name.
const sparkPrincipal = "spark-client"

// behindGateway replaces the identity of a gateway's master with that of its Spark client. A driver
// registers through all masters, and the leader must see one caller.
func behindGateway(ctx context.Context, c Caller) (Caller, error) {
	if c.CertRole != "" && c.CertRole != tlsconf.RoleMaster {
		return c, errSpoofed
	}
	c.Gateway, c.Principal, c.Credential = true, cmp.Or(HeaderValue(Header(ctx, HeaderPrincipal)), sparkPrincipal), ""
	c.From = cmp.Or(HeaderValue(Header(ctx, HeaderOrigin)), c.From)
	return c, nil
}

func assertsCaller(ctx context.Context) bool {
	return Header(ctx, HeaderCallerRole) != "" || Header(ctx, HeaderCallerName) != "" ||
		Header(ctx, HeaderCallerFrom) != ""
}

// Admit applies r to an identified caller and returns it with its user role resolved.
func (a Authorizer) Admit(ctx context.Context, name string, r Rule, c Caller) (Caller, error) {
	method := path.Base(name)
	switch {
	case !r.Defined():
		return c, fmt.Errorf("%w: no authorization rule for %s", model.ErrRejected, method)
	case r.ExecutorHeaders:
		return c, a.admitExecutor(ctx)
	case r.ExecutorSecret:
		return c, nil
	case c.CertRole == tlsconf.RoleDriver:
		return a.admitDriver(ctx, method, r, c, c.CertName)
	case c.Gateway && !slices.Contains(r.Certs, tlsconf.RoleClient):
		return c, fmt.Errorf("%w: %s is not allowed through the Spark gateway", model.ErrRejected, method)
	case c.tokenOnly() && !slices.Contains(r.Certs, tlsconf.RoleClient):
		return c, fmt.Errorf("%w: %s requires a %s certificate: set --tls-dir", model.ErrRejected, method, r.Certs[0])
	case c.tokenOnly(): // needs a token even if the rule has no MinRole
		r.MinRole = cmp.Or(r.MinRole, r.TokenOnlyRole)
	case c.CertRole != "" && !slices.Contains(r.Certs, c.CertRole):
		return c, fmt.Errorf("%w: %s is not allowed with a %s certificate (%s)",
			model.ErrRejected, method, c.CertRole, c.CertName)
	case c.CertRole == tlsconf.RoleWorker, r.MinRole == model.RoleNone:
		return c, nil // the certificate role is sufficient
	}
	bearer := bearerOf(Header(ctx, HeaderAuthorization))
	if _, _, ok := model.ParseSubmissionID(model.Secret(bearer)); ok {
		if !r.SubmissionID || !c.Gateway {
			return c, fmt.Errorf("%w: a submission ID allows only Spark's status and kill requests, not %s: "+
				"use an access token", model.ErrRejected, method)
		}
		c.Submission, c.Credential = model.Secret(bearer), credentialSubmission
		return c, nil
	}
	if model.SparkCredential(model.Secret(bearer)) != "" {
		return a.admitSparkSecret(ctx, method, r, c, model.Secret(bearer))
	}
	c, err := resolveUser(ctx, a.Policy, c, bearer)
	if err != nil {
		return c, err
	}
	if !c.Role.Includes(r.MinRole) {
		return c, fmt.Errorf("%w: %s requires the role %s; %s has the role %s",
			model.ErrRejected, method, r.MinRole, c.Principal, c.Role)
	}
	return c, nil
}

// ResolveUser returns c with the name and role of the call's token, for a call whose rule ignored it.
// It applies no rule. It fails if the token is invalid, or is required and missing.
func (a Authorizer) ResolveUser(ctx context.Context, c Caller) (Caller, error) {
	return resolveUser(ctx, a.Policy, c, bearerOf(Header(ctx, HeaderAuthorization)))
}

// admitSparkSecret authorizes a Spark client by its secret. Every executor knows that secret, so it
// works only through a gateway and gives even an operator only the role of a submitter.
func (a Authorizer) admitSparkSecret(
	ctx context.Context, method string, r Rule, c Caller, secret model.Secret,
) (Caller, error) {
	if !c.Gateway || a.Policy == nil || !model.RoleSubmitter.Includes(r.MinRole) {
		return c, fmt.Errorf("%w: a Spark secret allows only a submitter's requests to the Spark ports: "+
			"use an access token for %s", model.ErrRejected, method)
	}
	user, err := a.Policy.SparkUser(ctx, secret)
	if err != nil {
		return c, err
	}
	credential := model.SparkCredential(secret)
	if ref, err := model.ParseExecutorRef(credential); err == nil {
		return a.admitDriver(ctx, method, r, c, model.DriverRefName(ref))
	}
	c.Principal, c.Credential, c.Role, c.groups = user, credential, model.RoleSubmitter, a.Policy
	return c, nil
}

// admitExecutor verifies the executor credential in a call's metadata.
func (a Authorizer) admitExecutor(ctx context.Context) error {
	ref, err := model.ParseExecutorRef(Header(ctx, HeaderExecutor))
	if err != nil {
		return fmt.Errorf("%w: a driver accepts only its executors: set the headers %s (APP/N) and %s",
			model.ErrUnauthenticated, HeaderExecutor, HeaderExecutorSecret)
	}
	return a.AuthenticateExecutor(ctx, ref, model.Secret(Header(ctx, HeaderExecutorSecret)))
}

// admitDriver authorizes an authenticated driver attempt to act as its submitter. It ignores any
// user token, which could belong to another user of the worker's host.
func (a Authorizer) admitDriver(ctx context.Context, method string, r Rule, c Caller, attempt string) (Caller, error) {
	ref, err := model.ParseDriverRefName(attempt)
	if err != nil {
		return c, fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	c.Principal, c.Credential = attempt, ref.String()
	if a.Policy == nil {
		return c, errNoDrivers
	}
	owner, verified, err := a.Policy.Driver(ctx, attempt)
	if err != nil {
		return c, err
	}
	c.Principal, c.Role = owner, model.RoleSubmitter
	c.driver, c.unverifiedOwner = ref.Job, !verified
	if !r.Drivers {
		return c, fmt.Errorf("%w: %s is not allowed for drivers in cluster mode (%s, submitted by %s): "+
			model.DriverTokenFix, model.ErrRejected, method, c.Credential, owner)
	}
	return c, nil
}

// resolveUser sets the caller's role from its token, which overrides the certificate. A caller
// without a token is an operator if it is a master or if tokens are optional. The exception is a
// Spark client on a cluster with TLS, which has no certificate of its own and is a submitter.
func resolveUser(ctx context.Context, policy Policy, c Caller, text string) (Caller, error) {
	if text == "" || policy == nil {
		fromMaster := c.CertRole == tlsconf.RoleMaster && !c.Gateway
		required := policy != nil && policy.TokensRequired() && !fromMaster
		if c.tokenOnly() || required {
			return c, errNeedsToken
		}
		c.Role = model.RoleOperator
		if c.Gateway && c.CertRole != "" {
			c.Role = model.RoleSubmitter
		}
		return c, nil
	}
	secret, err := model.ParseBearer(text)
	if err != nil {
		return c, fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	token, err := policy.Token(ctx, model.HashBearer(secret))
	switch {
	case errors.Is(err, model.ErrNotFound):
		return c, errBadToken
	case err != nil:
		return c, fmt.Errorf("look up the token: %w", err)
	}
	c.Principal, c.Credential, c.Role, c.groups = token.Name, string(token.ID), token.Role, policy
	if left := token.ExpiresTick - policy.ClusterTick(); model.ExpiresSoon(left, token.ExpiresWall-token.CreatedWall) {
		c.ExpiresInMs = left
	}
	return c, nil
}

const bearerScheme = "Bearer "

// bearerOf extracts the unverified token from an Authorization header.
func bearerOf(value string) string {
	if len(value) < len(bearerScheme) || !strings.EqualFold(value[:len(bearerScheme)], bearerScheme) {
		return value // other schemes fail token parsing
	}
	return strings.TrimSpace(value[len(bearerScheme):])
}

func tlsState(ctx context.Context) (state tls.ConnectionState, encrypted bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return state, false
	}
	info, ok := p.AuthInfo.(credentials.TLSInfo)
	return info.State, ok
}

func peerHost(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return ""
	}
	host, _, err := net.SplitHostPort(p.Addr.String())
	if err != nil {
		return HeaderValue(p.Addr.String())
	}
	return HeaderValue(host)
}
