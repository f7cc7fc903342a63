package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
)

// tlsCredentials wraps gRPC's TLS credentials. It closes a connection when the peer's certificate
// expires, and names the local certificate when a server rejects it. TLS 1.3 reports such a
// rejection only after the handshake, as an alert without details.
type tlsCredentials struct {
	credentials.TransportCredentials
	cfg         *tls.Config
	onHandshake func(peer *x509.Certificate) // optional; called on the client side
	rejections  *tlsconf.RejectionLog        // of a server
}

func clientCredentials(cfg *tls.Config, onHandshake func(peer *x509.Certificate)) credentials.TransportCredentials {
	return tlsCredentials{TransportCredentials: credentials.NewTLS(cfg), cfg: cfg, onHandshake: onHandshake}
}

func serverCredentials(cfg *tls.Config, log hclog.Logger) credentials.TransportCredentials {
	return tlsCredentials{
		TransportCredentials: credentials.NewTLS(cfg),
		cfg:                  cfg,
		rejections:           tlsconf.NewRejectionLog(log),
	}
}

func (c tlsCredentials) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, tlsconf.Explain(c.cfg, err)
	}
	if agreed, ok := info.(credentials.TLSInfo); ok && c.onHandshake != nil && len(agreed.State.PeerCertificates) > 0 {
		c.onHandshake(agreed.State.PeerCertificates[0])
	}
	return follow(tlsconf.ExplainConn(conn, c.cfg), c.cfg, info), info, nil
}

func (c tlsCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(tlsconf.AlertPlaintext(raw))
	if err != nil {
		c.rejections.Add(raw.RemoteAddr(), err)
		return nil, nil, err
	}
	limited := limit.ConnOf(raw.LocalAddr())
	agreed, _ := info.(credentials.TLSInfo)
	if id, err := tlsconf.RoleOf(agreed.State); err == nil && isDaemon(id.Role) {
		_ = admitConn(limited, id.Role, limit.Operator) // the first call reports a refusal
	}
	limited.Charge(anonymousConnCost)
	return follow(conn, c.cfg, info), info, nil
}

func follow(conn net.Conn, cfg *tls.Config, info credentials.AuthInfo) net.Conn {
	agreed, ok := info.(credentials.TLSInfo)
	if !ok {
		return conn
	}
	return tlsconf.MonitorPeer(conn, cfg, func() tls.ConnectionState { return agreed.State })
}

func (c tlsCredentials) Clone() credentials.TransportCredentials {
	c.TransportCredentials = c.TransportCredentials.Clone()
	return c
}

// plaintext wraps gRPC's insecure credentials to explain the failure if the server uses TLS.
type plaintext struct {
	credentials.TransportCredentials
}

func plaintextCredentials() credentials.TransportCredentials {
	return plaintext{insecure.NewCredentials()}
}

func (c plaintext) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return c.TransportCredentials.ClientHandshake(ctx, authority, tlsconf.ExplainConn(raw, nil))
}

func (c plaintext) Clone() credentials.TransportCredentials { return c }
