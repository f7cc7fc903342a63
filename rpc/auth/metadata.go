package auth

import (
	"context"
	"maps"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// gRPC metadata keys.
const (
	// HeaderPrincipal is the caller's unverified, self-reported name.
	HeaderPrincipal = "hearth-principal"
	// HeaderAuthorization carries a bearer token. It is forwarded so that the leader can recheck it.
	HeaderAuthorization = "authorization"
	// HeaderForwarded marks a call forwarded by a standby.
	HeaderForwarded = "hearth-forwarded"
	// HeaderCallerRole, HeaderCallerName and HeaderCallerFrom identify the original caller of a
	// forwarded call. Over TLS they are accepted only from a master.
	HeaderCallerRole = "hearth-caller-role"
	HeaderCallerName = "hearth-caller-name"
	HeaderCallerFrom = "hearth-caller-from"
	// HeaderGateway marks a call that a master's Spark gateway makes for one of Spark's clients, and
	// HeaderOrigin is that client's host. Over TLS they are accepted only from a master.
	HeaderGateway = "hearth-gateway"
	HeaderOrigin  = "hearth-origin"
	// HeaderExecutor (APP/N) and HeaderExecutorSecret authenticate health and reflection calls to a
	// driver.
	HeaderExecutor       = "hearth-executor"
	HeaderExecutorSecret = "hearth-executor-secret"
)

// Header returns the first value of key in the incoming metadata, or "".
func Header(ctx context.Context, key string) string {
	if v := metadata.ValueFromIncomingContext(ctx, key); len(v) > 0 {
		return v[0]
	}
	return ""
}

// Forwarded reports whether a standby forwarded the incoming call.
func Forwarded(ctx context.Context) bool { return Header(ctx, HeaderForwarded) != "" }

// ForwardContext returns an outgoing context that carries the incoming call's identity, its token
// and the headers listed in keep.
func ForwardContext(ctx context.Context, keep ...string) context.Context {
	md := callerHeaders(CallerOf(ctx), Header(ctx, HeaderAuthorization))
	md.Set(HeaderForwarded, "1")
	for _, key := range keep {
		if value := Header(ctx, key); value != "" {
			md.Set(key, value)
		}
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// callerHeaders returns the metadata with which a master makes a call on behalf of caller.
func callerHeaders(caller Caller, authorization string) metadata.MD {
	headers := map[string]string{
		HeaderAuthorization: authorization,
		HeaderPrincipal:     HeaderValue(caller.Principal),
		HeaderCallerRole:    string(caller.CertRole),
		HeaderCallerName:    caller.CertName,
		HeaderCallerFrom:    caller.From,
	}
	if caller.Gateway {
		headers[HeaderGateway] = "1"
	}
	maps.DeleteFunc(headers, func(_, v string) bool { return v == "" })
	return metadata.New(headers)
}

// HeaderValue makes s a valid metadata value of at most model.MaxNameBytes.
func HeaderValue(s string) string { return safetext.ASCII(s[:min(len(s), model.MaxNameBytes)]) }

type originKey struct{}

// WithOrigin returns a context in which a gateway's calls are audited as coming from host.
func WithOrigin(ctx context.Context, host string) context.Context {
	return context.WithValue(ctx, originKey{}, host)
}

// Credentials are the headers that a client sends with every call.
type Credentials struct {
	Token   model.Secret // may be empty
	Gateway bool         // see HeaderGateway
	// Principal is sent unless the call declares its own. Without authentication, a master has no other way
	// to know whose turn a call takes, or whose job a name means.
	Principal string
}

var _ credentials.PerRPCCredentials = Credentials{}

// GetRequestMetadata returns the headers.
func (c Credentials) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	headers := map[string]string{}
	if c.Token != "" {
		headers[HeaderAuthorization] = bearerScheme + c.Token.Reveal()
	}
	if c.Principal != "" {
		declared, _ := metadata.FromOutgoingContext(ctx)
		if len(declared.Get(HeaderPrincipal)) == 0 {
			headers[HeaderPrincipal] = HeaderValue(c.Principal)
		}
	}
	if c.Gateway {
		origin, _ := ctx.Value(originKey{}).(string)
		headers[HeaderGateway], headers[HeaderOrigin] = "1", HeaderValue(origin)
	}
	return headers, nil
}

// RequireTransportSecurity returns false because rpc.Dial decides where a token may go in plaintext.
func (Credentials) RequireTransportSecurity() bool { return false }
