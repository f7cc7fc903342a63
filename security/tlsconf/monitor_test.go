package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"
)

func TestMonitor_ClientWithoutCertificateSeesRevocation(t *testing.T) {
	t.Parallel()
	now, result := time.Now(), error(nil)
	state := tls.ConnectionState{HandshakeComplete: true, PeerCertificates: []*x509.Certificate{{NotAfter: now.Add(time.Hour)}}}
	conn := monitoredConn{
		cfg:   &tls.Config{VerifyConnection: func(tls.ConnectionState) error { return result }},
		state: func() tls.ConnectionState { return state },
	}
	for _, result = range []error{nil, ErrRevoked} {
		if got := conn.verify(now); !errors.Is(got, result) {
			t.Errorf("got %v, want %v", got, result)
		}
	}
}
