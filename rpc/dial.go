package rpc

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/tlsconf"
)

// DialFunc connects to host:port. It must resolve the host on every call and honor ctx.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// DialConfig configures a Conn.
type DialConfig struct {
	// TLS is the client configuration. If nil, the connection is plaintext.
	TLS *tls.Config
	// Dial defaults to TCP.
	Dial DialFunc
	// Principal identifies the caller if it has no certificate or token.
	Principal string
	// Token is the access token. It requires TLS, a loopback address or Gateway.
	Token model.Secret
	// OnExpiry, if set, is called concurrently after each unary call while Token expires soon.
	OnExpiry func(left time.Duration)
	// Gateway is for a master's Spark gateway, whose calls are those of Spark's clients. Like a
	// standby that forwards a call, it passes their tokens on even if the cluster has no TLS.
	Gateway bool
	// IdleTimeout, if set, disconnects after this long without a call. The next call reconnects.
	IdleTimeout time.Duration
	// SlowHandshakes lets a handshake continue for HandshakeTimeout, although each call stops waiting for it
	// after DialTimeout. In a burst of clients, starting again would discard the work that both sides have done.
	SlowHandshakes bool
}

// Conn is a connection to one server that reconnects on demand. It is safe for concurrent use.
type Conn struct {
	cc   *grpc.ClientConn
	addr string
}

// Dial returns a Conn for host:port without blocking. Calls fail with model.ErrUnavailable if they
// cannot connect within DialTimeout.
func Dial(addr string, cfg DialConfig) (*Conn, error) {
	if addr == "" {
		return nil, fmt.Errorf("dial: %w: the address is empty", model.ErrInvalid)
	}
	if cfg.Token != "" && cfg.TLS == nil && !cfg.Gateway && !loopback.Addr(addr) {
		return nil, fmt.Errorf("dial %s: %w: refusing to send a token in plaintext to a remote host: use TLS",
			addr, model.ErrRejected)
	}
	creds, renew := plaintextCredentials(), &renewal{addr: addr, cfg: cfg.TLS}
	if cfg.TLS != nil {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, fmt.Errorf("dial %s: %w: %w", addr, model.ErrInvalid, err)
		}
		creds = clientCredentials(tlsconf.ForHost(cfg.TLS, host), renew.onHandshake)
	}
	dial := cfg.Dial
	if dial == nil {
		dial = func(ctx context.Context, addr string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	connectTimeout := DialTimeout
	if cfg.SlowHandshakes {
		connectTimeout = HandshakeTimeout
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(creds),
		grpc.WithContextDialer(dial),
		grpc.WithResolvers(renew),
		grpc.WithNoProxy(),
		grpc.WithIdleTimeout(cfg.IdleTimeout),
		grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: BackoffFirst, Multiplier: 1.6, Jitter: 0.2, MaxDelay: BackoffMax,
			},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: KeepaliveInterval, Timeout: KeepaliveTimeout, PermitWithoutStream: true,
		}),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithPerRPCCredentials(auth.Credentials{Token: cfg.Token, Gateway: cfg.Gateway, Principal: cfg.Principal}),
		grpc.WithStatsHandler(sentTracker{}),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(newCodec()),
			grpc.MaxCallRecvMsgSize(MaxResponseBytes),
			grpc.MaxCallSendMsgSize(MaxResponseBytes),
		),
	}
	if cfg.SlowHandshakes {
		options = append(options, slowHandshakeOptions(addr, dial)...)
	}
	if cfg.Token != "" && cfg.OnExpiry != nil {
		options = append(options, grpc.WithUnaryInterceptor(watchExpiry(cfg.OnExpiry)))
	}
	cc, err := grpc.NewClient(targetScheme+":///"+addr, options...)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w: %w", addr, model.ErrInvalid, err)
	}
	return &Conn{cc: cc, addr: addr}, nil
}

// Addr returns the address given to Dial.
func (c *Conn) Addr() string { return c.addr }

// Failed reports whether the last connection attempt failed. gRPC then fails calls for up to
// BackoffMax even if the server has recovered, so callers with their own backoff should redial.
func (c *Conn) Failed() bool { return c.cc.GetState() == connectivity.TransientFailure }

func (c *Conn) isClosed() bool { return c.cc.GetState() == connectivity.Shutdown }

// Connected reports whether the connection is established.
func (c *Conn) Connected() bool { return c.cc.GetState() == connectivity.Ready }

// Close closes the connection and cancels its calls. It is idempotent.
func (c *Conn) Close() error {
	if err := c.cc.Close(); err != nil && status.Code(err) != codes.Canceled {
		return fmt.Errorf("close connection to %s: %w", c.addr, err)
	}
	return nil
}

// Warm starts connecting immediately, skipping any backoff, and does not block. gRPC leaves a
// broken connection idle until its next use, so call Warm periodically on latency-critical
// connections.
func (c *Conn) Warm() {
	c.cc.ResetConnectBackoff()
	c.cc.Connect()
}

// MasterClient combines the client-facing services of one master.
type MasterClient struct {
	ClusterService
	UserServerService
	AccessService
	ExplainService
	SnapshotService
	UploadService
	ScheduleService
	SubmissionService
	WebhookService
}

// NewMasterClient returns a MasterClient that calls c. See ClusterClient for timeouts and errors.
func NewMasterClient(c *Conn) MasterClient {
	return MasterClient{
		ClusterClient(c), UserServerClient(c), AccessClient(c), ExplainClient(c), SnapshotClient(c), UploadClient(c),
		ScheduleClient(c), SubmissionClient(c), WebhookClient(c),
	}
}
