package auth

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"

	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// AuthorizeHTTP checks that an HTTP request has the role want, using the same credentials as gRPC.
// If tokens are optional, a TLS client without a certificate is a viewer. A nil policy disables
// tokens. Denials wrap model.ErrUnauthenticated or model.ErrRejected and are audited.
func AuthorizeHTTP(policy Policy, r *http.Request, want model.Role) (Caller, error) {
	c, err := httpCaller(policy, r)
	if err == nil && !c.Role.Includes(want) {
		err = fmt.Errorf("%w: this request requires the role %s; %s has the role %s",
			model.ErrRejected, want, c.Principal, c.Role)
	}
	if err != nil && policy != nil && IsDenial(err) {
		line := c.line(r.Method, nil)
		line.Action, line.Object = "http "+HeaderValue(r.Method), HeaderValue(r.URL.Path)
		line.Outcome, line.Reason = model.AuditRefused, model.TrimReason(err.Error())
		policy.Note(line)
	}
	return c, err
}

// WebPrincipal names an HTTP client that has neither a certificate nor a token. It is also the user of the jobs
// that such a client submits, so that they and their schedules show the same owner.
const WebPrincipal = "http"

// ForwardHTTP returns the context for a mutating call that a master sends to its own gRPC server on
// behalf of an HTTP request. That server authorizes the call with the request's certificate and
// token. Errors are as for AuthorizeHTTP.
func ForwardHTTP(policy Policy, r *http.Request) (context.Context, error) {
	c, err := AuthorizeHTTP(policy, r, model.RoleViewer)
	if err == nil && r.TLS != nil && c.Credential == "" {
		// This rejects an anonymous TLS client, which gRPC would take for a certificate holder.
		c, err = AuthorizeHTTP(policy, r, model.RoleSubmitter)
	}
	if err != nil {
		return nil, err
	}
	c.Principal = cmp.Or(c.Principal, WebPrincipal)
	if r.TLS != nil && c.CertRole == "" {
		c.CertRole = tlsconf.RoleClient
	}
	return metadata.NewOutgoingContext(r.Context(), callerHeaders(c, r.Header.Get("Authorization"))), nil
}

// BearerOfHTTP returns the unverified token of a request, or "".
func BearerOfHTTP(r *http.Request) model.Secret {
	return model.Secret(bearerOf(r.Header.Get("Authorization")))
}

func httpCaller(policy Policy, r *http.Request) (Caller, error) {
	var c Caller
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		c.From = HeaderValue(host)
	}
	bearer := bearerOf(r.Header.Get("Authorization"))
	if r.TLS == nil {
		return resolveUser(r.Context(), policy, c, bearer)
	}
	if len(r.TLS.PeerCertificates) == 0 {
		anonymous, err := resolveUser(r.Context(), policy, c, bearer)
		if err == nil && anonymous.Credential == "" {
			anonymous.Role = model.RoleViewer
		}
		return anonymous, err
	}
	id, err := tlsconf.RoleOf(*r.TLS)
	if err != nil {
		return c, fmt.Errorf("%w: %w", model.ErrUnauthenticated, err)
	}
	c.CertRole, c.CertName, c.Principal, c.Credential = id.Role, id.Name, id.Name, model.CredentialCertificate
	if id.Role != tlsconf.RoleClient && id.Role != tlsconf.RoleMaster {
		return c, fmt.Errorf("%w: HTTP access is not allowed with a %s certificate (%s)",
			model.ErrRejected, id.Role, id.Name)
	}
	return resolveUser(r.Context(), policy, c, bearer)
}
