package auth

import (
	"context"
	"maps"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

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
		HeaderPrincipal:     Printable(caller.Principal),
		HeaderCallerRole:    string(caller.CertRole),
		HeaderCallerName:    caller.CertName,
		HeaderCallerFrom:    caller.From,
	}
	maps.DeleteFunc(headers, func(_, v string) bool { return v == "" })
	return metadata.New(headers)
}

// Printable makes s safe for headers and audit lines. It replaces bytes outside printable ASCII and
// truncates to model.MaxNameBytes.
func Printable(s string) string {
	out := []byte(s)
	for i, b := range out {
		if b < ' ' || b > '~' {
			out[i] = '?'
		}
	}
	if len(out) > model.MaxNameBytes {
		out = out[:model.MaxNameBytes]
	}
	return string(out)
}

// Bearer is a gRPC credential that sends an access token with every call.
type Bearer struct{ Token model.Secret }

var _ credentials.PerRPCCredentials = Bearer{}

// GetRequestMetadata returns the authorization header.
func (b Bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{HeaderAuthorization: bearerScheme + b.Token.Reveal()}, nil
}

// RequireTransportSecurity returns false to allow loopback connections. rpc.Dial rejects plaintext
// tokens for all other addresses.
func (Bearer) RequireTransportSecurity() bool { return false }
