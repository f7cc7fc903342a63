package auth

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
)

// Config holds a master's credentials. The zero value accepts only plain connections.
type Config struct {
	// Secret is spark.authenticate.secret. If it is set, peers must authenticate.
	Secret string
	// Secrets, if not nil, replaces Secret in Accept. A handshake does not name its user, so Accept
	// tries each one, which takes a few microseconds.
	Secrets iter.Seq[string]
	// Master makes Connect mark its handshakes, and Accept refuse marked ones. Otherwise a process
	// on a dead driver's port could relay one to a master and act as that driver's user. AES-CTR
	// does not prevent that, because a relay can rewrite any frame whose content it knows.
	Master bool
	// TLS, if not nil, makes TLS mandatory. Connect verifies a driver's certificate against RootCAs,
	// or against this configuration's own Certificates if RootCAs is nil. Like Spark, it does not
	// check the host name.
	TLS *tls.Config
}

// Peer describes how a client has authenticated.
type Peer struct {
	Mode   Mode
	Secret model.Secret // empty without authentication
}

// Mode names the authentication and encryption of a connection. Modes are stored in the Raft log.
type Mode string

// Modes. V1 and V2 are values of spark.network.crypto.authEngineVersion.
const (
	None    Mode = ""
	SASL    Mode = "sasl"
	CTRV1   Mode = "aes-ctr-v1"
	CTRV2   Mode = "aes-ctr-v2"
	GCMV1   Mode = "aes-gcm-v1"
	GCMV2   Mode = "aes-gcm-v2"
	TLS     Mode = "tls"
	TLSSASL Mode = "tls+sasl"
)

// Accept sends these errors to the peer, which logs them.
var (
	errNeedTLS = errors.New("this Hearth master requires TLS; set spark.ssl.rpc.enabled=true (Spark 4.0 or newer)")
	errNoTLS   = errors.New("the Spark client uses TLS, but this Hearth master has no spark.tls_cert_file")

	errNeedSecret = errors.New("this Hearth master requires authentication; " +
		"use the file that `hearth spark properties` writes, " +
		"or set spark.authenticate=true and spark.authenticate.secret")
	errNoSecret = errors.New("this Hearth master has no Spark secret; " +
		"unset spark.authenticate, or start the masters with --spark-secret-file")
	errWrongSecret = errors.New("authentication failed: Hearth does not accept this spark.authenticate.secret; " +
		"get yours with `hearth spark properties` " +
		"(it ends with your token, and a shared one works only if tokens are optional)")
	errRelayed = errors.New("authentication failed: the peer has relayed a master's own handshake")

	errSASLEncryption = errors.New("SASL encryption is not supported by Hearth; " +
		"replace spark.authenticate.enableSaslEncryption with spark.network.crypto.enabled")
	errAESInTLS = errors.New("AES encryption cannot be combined with TLS; unset spark.network.crypto.enabled")
)

const (
	// The first byte of a handshake request. An ordinary request starts with 0 or 1.
	tagSASL = 0xea
	tagAES  = 0xfb
	// user is the application ID in every Standalone handshake.
	user = "sparkSaslUser"
	// masterMark is in a master's SASL nonce and AES salt, which the handshake authenticates.
	masterMark = "hearth-master-"

	// maxHandshakeFrame bounds what an unauthenticated peer can make a master buffer.
	maxHandshakeFrame = 16 << 10
	// maxTriedBytes bounds the part of a handshake that is hashed once per secret. Spark sends about 100.
	maxTriedBytes = 256
	tlsRecordType = 0x16
)

// Accept runs the server side of the handshake and returns a connection that carries plain frames.
// One goroutine may read it while another writes.
//
// Accept blocks until the client sends its first frame, so the caller should set a deadline. If the
// client's settings do not match cfg, Accept sends it an RpcFailure that names the fix, waits for
// it to give up, and returns the same error. The caller closes conn after an error.
func Accept(conn net.Conn, cfg Config) (net.Conn, Peer, error) {
	c := newStream(conn, conn, conn)
	first, err := c.r.Peek(1)
	switch {
	case err != nil:
		return nil, Peer{}, err
	case cfg.TLS == nil && first[0] == tlsRecordType:
		return nil, Peer{}, errNoTLS
	case cfg.TLS == nil:
		return authenticate(c, cfg)
	case first[0] != tlsRecordType:
		return nil, Peer{}, c.refuseNext(errNeedTLS)
	}
	server := tls.Server(c, cfg.TLS)
	if err := server.Handshake(); err != nil { //nolint:noctx // the caller's deadline bounds it
		return nil, Peer{}, fmt.Errorf("TLS handshake: %w", err)
	}
	plain, peer, err := authenticate(newStream(server, server, server), cfg)
	switch {
	case err != nil:
		return nil, Peer{}, err
	case peer.Mode == SASL:
		return plain, Peer{TLSSASL, peer.Secret}, nil
	}
	return plain, Peer{Mode: TLS}, nil
}

func authenticate(c *stream, cfg Config) (net.Conn, Peer, error) {
	if cfg.Secrets == nil && cfg.Secret != "" {
		cfg.Secrets = slices.Values([]string{cfg.Secret})
	}
	tag, err := c.peekTag()
	switch {
	case err != nil:
		return nil, Peer{}, err
	case cfg.Secrets == nil && isHandshake(tag):
		return nil, Peer{}, c.refuseNext(errNoSecret)
	case cfg.Secrets == nil:
		return c, Peer{}, nil
	case tag == tagAES && cfg.TLS == nil:
		return acceptAES(c, cfg)
	case tag == tagAES:
		// The client falls back to SASL, and TLS still encrypts the connection.
		req, err := c.request()
		if err != nil {
			return nil, Peer{}, err
		}
		c.sendFailure(req, errAESInTLS)
	case tag != tagSASL:
		return nil, Peer{}, c.refuseNext(errNeedSecret)
	}
	secret, err := acceptSASL(c, cfg)
	if err != nil {
		return nil, Peer{}, err
	}
	return c, Peer{SASL, model.Secret(secret)}, nil
}

// find returns the first secret that matches, or "".
func find(secrets iter.Seq[string], matches func(secret string) bool) string {
	for secret := range secrets {
		if matches(secret) {
			return secret
		}
	}
	return ""
}

// Connect runs the client side of the handshake with a peer for which Accept returned mode. It
// refuses a mode that Accept would not return for cfg. The result, deadlines and closing are as for
// Accept.
func Connect(conn net.Conn, cfg Config, mode Mode) (net.Conn, error) {
	useTLS, useSecret := strings.HasPrefix(string(mode), string(TLS)), mode != None && mode != TLS
	if useTLS != (cfg.TLS != nil) || useSecret != (cfg.Secret != "") {
		return nil, fmt.Errorf("the driver's security mode %q does not match this master; "+
			"give all masters the same access.tokens, spark.secret_file and spark.tls_cert_file", mode)
	}
	if useTLS {
		client := tls.Client(conn, clientTLS(cfg.TLS))
		if err := client.Handshake(); err != nil { //nolint:noctx // the caller's deadline bounds it
			return nil, fmt.Errorf("TLS handshake: %w", err)
		}
		conn = client
	}
	switch mode {
	case None, TLS:
		return conn, nil
	case SASL, TLSSASL:
		c := newStream(conn, conn, conn)
		if err := connectSASL(c, cfg); err != nil {
			return nil, err
		}
		return c, nil
	case CTRV1, CTRV2, GCMV1, GCMV2:
		return connectAES(newStream(conn, conn, conn), cfg, mode)
	}
	return nil, fmt.Errorf("unknown security mode %q; upgrade this master", mode)
}

// A stream is a connection with buffered reads and, after the handshake, possibly a cipher.
type stream struct {
	net.Conn
	r *bufio.Reader
	w io.Writer
}

func newStream(conn net.Conn, r io.Reader, w io.Writer) *stream {
	return &stream{Conn: conn, r: bufio.NewReader(r), w: w}
}

func (c *stream) Read(p []byte) (int, error)  { return c.r.Read(p) }
func (c *stream) Write(p []byte) (int, error) { return c.w.Write(p) }

// peekTag returns the first body byte of the next frame, or 0 unless it is a request with a body.
func (c *stream) peekTag() (byte, error) {
	const typeOffset, bodyOffset = 8, 21
	b, err := c.r.Peek(typeOffset + 1)
	if err != nil || frame.Type(b[typeOffset]) != frame.Request || binary.BigEndian.Uint64(b) <= bodyOffset {
		return 0, err
	}
	b, err = c.r.Peek(bodyOffset + 1)
	if err != nil {
		return 0, err
	}
	return b[bodyOffset], nil
}

func (c *stream) request() (frame.Frame, error) {
	f, err := frame.Read(c, maxHandshakeFrame)
	if err == nil && f.Type != frame.Request {
		err = fmt.Errorf("got frame type %d during authentication, want a request", f.Type)
	}
	return f, err
}

func (c *stream) respond(req frame.Frame, body []byte) error {
	return frame.Write(c, frame.Frame{Type: frame.Response, ID: req.ID, Body: body})
}

// sendFailure ignores a write error, which matters less than reason.
func (c *stream) sendFailure(req frame.Frame, reason error) {
	_ = frame.Write(c, frame.Frame{Type: frame.Failure, ID: req.ID, Body: []byte(reason.Error())})
}

// refuse fails req and returns reason. After a handshake request it waits for the client to close,
// because Spark would report a closed connection instead of the reason. After a failed AES request,
// Spark logs no reason and tries SASL, so refuse fails that request too.
func (c *stream) refuse(req frame.Frame, reason error) error {
	for range 2 {
		c.sendFailure(req, reason)
		if len(req.Body) == 0 || !isHandshake(req.Body[0]) {
			break
		}
		next, err := c.request()
		if err != nil {
			break
		}
		req = next
	}
	return reason
}

func isHandshake(tag byte) bool { return tag == tagSASL || tag == tagAES }

// refuseNext refuses the next request and returns reason.
func (c *stream) refuseNext(reason error) error {
	req, err := c.request()
	if err != nil {
		return reason
	}
	return c.refuse(req, reason)
}

// call sends a handshake request and returns the body of the response.
func (c *stream) call(id int64, body []byte) ([]byte, error) {
	if err := frame.Write(c, frame.Frame{Type: frame.Request, ID: id, Body: body}); err != nil {
		return nil, err
	}
	f, err := frame.Read(c, maxHandshakeFrame)
	switch {
	case err != nil:
		return nil, err
	case f.Type == frame.Failure:
		// A JVM appends its stack trace.
		reason, _, _ := strings.Cut(string(f.Body), "\n")
		return nil, fmt.Errorf("the peer refused authentication: %.300q", reason)
	case f.Type != frame.Response || f.ID != id:
		return nil, fmt.Errorf("got frame type %d with ID %d during authentication, want response %d", f.Type, f.ID, id)
	}
	return f.Body, nil
}

// encode returns a handshake message: the tag, then user and each part with a 4-byte length.
func encode(tag byte, parts ...[]byte) []byte {
	b := []byte{tag}
	for _, part := range append([][]byte{[]byte(user)}, parts...) {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
	}
	return b
}

var errMalformed = errors.New("malformed Spark authentication message")

// decode is the inverse of encode for a message of n parts.
func decode(b []byte, tag byte, n int) ([][]byte, error) {
	if len(b) == 0 || b[0] != tag {
		return nil, errMalformed
	}
	var parts [][]byte
	for b = b[1:]; len(b) >= 4 && len(parts) <= n; {
		size := binary.BigEndian.Uint32(b)
		b = b[4:]
		if uint64(size) > uint64(len(b)) {
			return nil, errMalformed
		}
		parts, b = append(parts, b[:size]), b[size:]
	}
	if len(b) > 0 || len(parts) != n+1 || string(parts[0]) != user {
		return nil, errMalformed
	}
	return parts[1:], nil
}
