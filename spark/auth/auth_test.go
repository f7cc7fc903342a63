package auth

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

// selfSigned returns a configuration whose certificate names no host.
func selfSigned() *tls.Config {
	public, private, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, public, private))
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
}

type accepted struct {
	Peer
	err error
}

// dialEcho connects to a server that runs Accept and echoes one frame. The function it returns
// closes the connection and waits for the server.
func dialEcho(t *testing.T, cfg Config) (net.Conn, func() accepted) {
	t.Helper()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	client := must(net.Dial("tcp", l.Addr().String()))
	server := must(l.Accept())
	client.SetDeadline(time.Now().Add(time.Minute))
	done := make(chan accepted)
	go func() {
		c, peer, err := Accept(server, cfg)
		if err == nil {
			if f, err := frame.Read(c, 1<<20); err == nil {
				frame.Write(c, f)
			}
		}
		server.Close()
		done <- accepted{peer, err}
	}()
	return client, func() accepted {
		client.Close()
		return <-done
	}
}

// echo sends a request and checks that it comes back. A Failure is returned as an error.
func echo(c net.Conn, size int) error {
	body := bytes.Repeat([]byte{1}, size)
	if err := frame.Write(c, frame.Frame{Type: frame.Request, Body: body}); err != nil {
		return err
	}
	f, err := frame.Read(c, 1<<20)
	if err == nil && !bytes.Equal(f.Body, body) {
		err = errors.New(string(f.Body))
	}
	return err
}

func TestAccept_DetectsMode(t *testing.T) {
	testtier.Real(t)
	secret, cert := Config{Secret: "s"}, selfSigned()
	for mode, cfg := range map[Mode]Config{
		None: {}, SASL: secret, CTRV1: secret, CTRV2: secret, GCMV1: secret, GCMV2: secret,
		TLS: {TLS: cert}, TLSSASL: {Secret: "s", TLS: cert},
	} {
		// The second size fills two GCM segments exactly.
		for _, size := range []int{0, 2*(gcmSegmentSize-gcmTagSize) - 21, 100_000} {
			conn, wait := dialEcho(t, cfg)
			c, err := Connect(conn, cfg, mode)
			if err == nil {
				err = echo(c, size)
			}
			if got := wait(); err != nil || got.err != nil || got.Mode != mode {
				t.Errorf("mode %q, %d bytes: client got %v, server got %+v", mode, size, err, got)
			}
		}
	}
}

func TestAccept_FindsTheClientsSecret(t *testing.T) {
	testtier.Real(t)
	for mode, cert := range map[Mode]*tls.Config{SASL: nil, CTRV1: nil, CTRV2: nil, GCMV1: nil, GCMV2: nil, TLSSASL: selfSigned()} {
		conn, wait := dialEcho(t, Config{Secrets: slices.Values([]string{"ann", "bob", "eve"}), TLS: cert, Master: true})
		c, err := Connect(conn, Config{Secret: "bob", TLS: cert}, mode)
		if err == nil {
			err = echo(c, 1)
		}
		if got := wait(); err != nil || got != (accepted{Peer: Peer{mode, "bob"}}) {
			t.Errorf("mode %q: client got %v, server got %+v for %q; want bob", mode, err, got, got.Secret.Reveal())
		}
	}
}

func TestAccept_TellsClientWhy(t *testing.T) {
	testtier.Real(t)
	secret, wrong, cert := Config{Secret: "s"}, Config{Secret: "x"}, selfSigned()
	for _, tc := range []struct {
		server, client Config
		mode           Mode
		want           error
	}{
		{secret, Config{}, None, errNeedSecret},
		{Config{Secret: "s", TLS: cert}, Config{TLS: cert}, TLS, errNeedSecret},
		{Config{}, secret, SASL, errNoSecret},
		{Config{}, secret, CTRV1, errNoSecret},
		{Config{Secret: "s", Master: true}, Config{Secret: "s", Master: true}, SASL, errRelayed},
		{Config{Secret: "s", Master: true}, Config{Secret: "s", Master: true}, CTRV1, errRelayed},
		{Config{Secrets: slices.Values([]string{})}, secret, CTRV1, errWrongSecret},
		{secret, wrong, SASL, errWrongSecret},
		{secret, wrong, GCMV2, errWrongSecret},
		{Config{TLS: cert}, Config{}, None, errNeedTLS},
		{Config{Secret: "s", TLS: cert}, secret, SASL, errNeedTLS},
	} {
		conn, wait := dialEcho(t, tc.server)
		c, err := Connect(conn, tc.client, tc.mode)
		if err == nil {
			err = echo(c, 1)
		}
		if got := wait(); !errors.Is(got.err, tc.want) || err == nil || !strings.Contains(err.Error(), tc.want.Error()) {
			t.Errorf("mode %q: client got %v, server got %v; want %v", tc.mode, err, got.err, tc.want)
		}
	}
}

func TestAccept_SASLFallback(t *testing.T) {
	testtier.Real(t)
	cert := selfSigned()
	for _, tc := range []struct {
		tls       *tls.Config
		aesSecret string
		want      accepted
	}{
		// Without TLS, the fallback would leave a client that asked for encryption without it.
		{nil, "wrong", accepted{Peer{}, errWrongSecret}},
		{cert, "s", accepted{Peer{TLSSASL, "s"}, nil}},
	} {
		conn, wait := dialEcho(t, Config{Secret: "s", TLS: tc.tls})
		if tc.tls != nil {
			conn = tls.Client(conn, clientTLS(tc.tls))
		}
		c := newStream(conn, conn, conn)
		_, aesErr := connectAES(c, Config{Secret: tc.aesSecret}, CTRV1)
		saslErr := connectSASL(c, Config{Secret: "s"})
		if got := wait(); got != tc.want || aesErr == nil || (saslErr == nil) != (tc.want.err == nil) {
			t.Errorf("client got %v and %v, server got %+v; want %+v", aesErr, saslErr, got, tc.want)
		}
	}
}

// scripted is a peer that sends fixed bytes and ignores what it receives.
type scripted struct {
	net.Conn
	r io.Reader
}

func (s scripted) Read(p []byte) (int, error) { return s.r.Read(p) }
func (scripted) Write(p []byte) (int, error)  { return len(p), nil }

func script(b []byte) net.Conn { return scripted{r: bytes.NewReader(b)} }

func frames(kind frame.Type, bodies ...[]byte) []byte {
	var buf bytes.Buffer
	for i, body := range bodies {
		frame.Write(&buf, frame.Frame{Type: kind, ID: int64(i + 1), Body: body})
	}
	return buf.Bytes()
}

func TestAccept_Rejects(t *testing.T) {
	for _, tc := range []struct {
		name  string
		input []byte
		want  error
	}{
		{"TLS", []byte{tlsRecordType}, errNoTLS},
		{"one-way message", frames(frame.OneWay, encode(tagSASL, nil)), errNeedSecret},
		{"short message", frames(frame.Request, []byte{tagAES, 0, 0, 0, 9}), errMalformed},
		{"SASL encryption", frames(frame.Request, encode(tagSASL, nil), encode(tagSASL, []byte("qop=auth-conf"))), errSASLEncryption},
		{"long salt", frames(frame.Request, encode(tagAES, make([]byte, maxTriedBytes), nil)), errMalformed},
		{"long nonce", frames(frame.Request, encode(tagSASL, nil), encode(tagSASL, []byte("cnonce="+strings.Repeat("n", 300)))), errMalformed},
		{"no digest", frames(frame.Request, encode(tagSASL, nil), encode(tagSASL, nil)), errWrongSecret},
	} {
		if _, _, err := Accept(script(tc.input), Config{Secret: "s"}); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
		}
	}
}

func TestConnect_Rejects(t *testing.T) {
	secret := Config{Secret: "s"}
	for _, tc := range []struct {
		cfg   Config
		mode  Mode
		input []byte
		want  string
	}{
		{secret, None, nil, "does not match"},
		{Config{}, SASL, nil, "does not match"},
		{Config{TLS: &tls.Config{}}, None, nil, "does not match"},
		{secret, "future", nil, "unknown security mode"},
		{secret, SASL, frames(frame.Response, []byte(`nonce="n",qop="auth-conf"`)), "SASL encryption"},
		{secret, SASL, frames(frame.Response, []byte(`nonce="n"`), []byte("rspauth=0")), "does not know"},
		{secret, GCMV2, frames(frame.Response, encode(tagAES, nil, nil)), "authentication failed"},
	} {
		if _, err := Connect(script(tc.input), tc.cfg, tc.mode); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("mode %q: got %v, want %q", tc.mode, err, tc.want)
		}
	}
}

func TestConnect_VerifiesCertificate(t *testing.T) {
	testtier.Real(t)
	driver, master := selfSigned(), selfSigned()
	for _, trust := range []bool{false, true} {
		if trust {
			master.RootCAs = trusted(driver)
		}
		conn, wait := dialEcho(t, Config{TLS: driver})
		_, err := Connect(conn, Config{TLS: master}, TLS)
		if wait(); (err == nil) != trust {
			t.Errorf("driver is trusted: %t; got %v", trust, err)
		}
	}
}

// Each file in testdata records a connection from Spark 4.0.5 up to the response to CheckExistence.
// The first line has the client's bytes. The second has the server's, which Spark accepted.
const recordedServerKey = "0123456789abcdef0123456789abcdef"

// recordedSecret is long enough for a line break in its Base64 encoding.
var recordedSecret = strings.Repeat("0123456789abcdef", 8) + "é"

func recording(mode Mode) (client, server []byte) {
	lines := strings.Fields(string(must(os.ReadFile("testdata/" + string(mode) + ".hex"))))
	return must(hex.DecodeString(lines[0])), must(hex.DecodeString(lines[1]))
}

func replay(b []byte) *stream { return newStream(nil, bytes.NewReader(b), io.Discard) }

func nextBody(t *testing.T, r io.Reader) []byte {
	t.Helper()
	f, err := frame.Read(r, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return f.Body
}

func TestDigests_MatchSpark(t *testing.T) {
	clientBytes, serverBytes := recording(SASL)
	client, server := replay(clientBytes), replay(serverBytes)
	nextBody(t, client)
	nonce := directives(nextBody(t, server))["nonce"]
	token := directives(must(decode(nextBody(t, client), tagSASL, 1))[0])
	want := [2]string{token["response"], directives(nextBody(t, server))["rspauth"]}
	if response, rspauth := digests(recordedSecret, nonce, token["cnonce"]); [2]string{response, rspauth} != want {
		t.Errorf("got %s and %s, want %s", response, rspauth, want)
	}
}

func TestSession_DecryptsSpark(t *testing.T) {
	private := must(ecdh.X25519().NewPrivateKey([]byte(recordedServerKey)))
	for _, mode := range []Mode{CTRV1, CTRV2, GCMV1, GCMV2} {
		clientBytes, serverBytes := recording(mode)
		client, server := replay(clientBytes), replay(serverBytes)
		request, response := nextBody(t, client), nextBody(t, server)
		shared, err := openKey(request, recordedSecret, nil, private)
		if err != nil {
			t.Fatalf("%s: %v", mode, err)
		}
		if _, err := openKey(response, recordedSecret, request, private); err != nil {
			t.Errorf("%s: server key: %v", mode, err)
		}
		s := session{shared: shared, transcript: slices.Concat(request, response)}
		if got, err := s.detect(must(client.r.Peek(9))); got != mode {
			t.Errorf("detected %q, %v; want %q", got, err, mode)
		}
		if got := nextBody(t, s.wrap(client, mode, clientIV, serverIV)); !bytes.Contains(got, []byte("CheckExistence")) {
			t.Errorf("%s: got request %q, want CheckExistence", mode, got)
		}
		if got := nextBody(t, s.wrap(server, mode, serverIV, clientIV)); !bytes.Equal(got, message.Boolean(true)) {
			t.Errorf("%s: got response %q, want true", mode, got)
		}
	}
}

func TestAccept_RejectsReplay(t *testing.T) {
	for _, mode := range []Mode{SASL, CTRV1, CTRV2, GCMV1, GCMV2} {
		client, _ := recording(mode)
		if _, _, err := Accept(script(client), Config{Secret: recordedSecret}); err == nil {
			t.Errorf("%s: accepted a recorded connection", mode)
		}
	}
}

func TestGCM_RejectsEveryChange(t *testing.T) {
	key := make([]byte, keySize)
	var buf bytes.Buffer
	gcmWriter{w: &buf, key: key}.Write([]byte("text"))
	for i := range buf.Len() {
		flipped := bytes.Clone(buf.Bytes())
		flipped[i] ^= 1
		for _, b := range [][]byte{flipped, buf.Bytes()[:max(i, 1)]} {
			if got, err := io.ReadAll(&gcmReader{r: bytes.NewReader(b), key: key}); err == nil || len(got) > 0 {
				t.Errorf("change at byte %d: got %q, %v; want an error", i, got, err)
			}
		}
	}
}

func FuzzAccept(f *testing.F) {
	for _, mode := range []Mode{SASL, CTRV1, GCMV2} {
		client, _ := recording(mode)
		f.Add(client)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		_, _, _ = Accept(script(input), Config{})
		if _, mode, err := Accept(script(input), Config{Secret: recordedSecret}); err == nil {
			t.Errorf("authenticated fixed bytes with mode %q", mode)
		}
	})
}

func FuzzConnect(f *testing.F) {
	f.Add(frames(frame.Response, []byte(`nonce="n",qop="auth"`), []byte("rspauth=0")))
	f.Add(frames(frame.Response, encode(tagAES, make([]byte, 16), make([]byte, 60))))
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, mode := range []Mode{SASL, GCMV2} {
			if _, err := Connect(script(input), Config{Secret: "s"}, mode); err == nil {
				t.Errorf("authenticated fixed bytes with mode %q", mode)
			}
		}
	})
}

func FuzzGCMReader(f *testing.F) {
	key := make([]byte, keySize)
	var buf bytes.Buffer
	gcmWriter{w: &buf, key: key}.Write([]byte("text"))
	f.Add(buf.Bytes())
	f.Fuzz(func(t *testing.T, input []byte) {
		got, _ := io.ReadAll(&gcmReader{r: bytes.NewReader(input), key: key})
		if len(bytes.ReplaceAll(got, []byte("text"), nil)) > 0 {
			t.Errorf("decrypted %q, which was never encrypted", got)
		}
	})
}
