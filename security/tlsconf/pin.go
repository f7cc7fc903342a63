package tlsconf

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"time"
)

// ErrWrongPin means that the server's certificate does not match the pinned digest.
var ErrWrongPin = errors.New("certificate does not match the pin")

// ephemeralLifetime is effectively unlimited. A pinned certificate is trusted by digest, so clock
// skew does not matter.
const ephemeralLifetime = 100 * 365 * 24 * time.Hour

// Ephemeral generates an in-memory key and self-signed certificate. It returns a server config and
// the pin, the certificate's SHA-256 in lower-case hex, which clients must receive over a trusted
// channel. The config requests no client certificate, so clients must authenticate another way.
func Ephemeral(name string) (cfg *tls.Config, pin string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", fmt.Errorf("generate key: %w", err)
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(-ephemeralLifetime), NotAfter: now.Add(ephemeralLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, "", fmt.Errorf("create certificate: %w", err)
	}
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true, // small initial records only help browsers
		SessionTicketsDisabled:      true,
		Certificates:                []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
	}, pinOf(der), nil
}

func pinOf(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

// Pinned returns a client config that accepts only the certificate with the given SHA-256, ignoring
// its names and dates. It presents no certificate. An empty pin returns nil.
func Pinned(pin string) *tls.Config {
	if pin == "" {
		return nil
	}
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		// There is no CA; VerifyConnection compares the digest.
		InsecureSkipVerify: true, //nolint:gosec // verified below
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return ErrNoCertificate
			}
			if got := pinOf(cs.PeerCertificates[0].Raw); subtle.ConstantTimeCompare([]byte(got), []byte(pin)) != 1 {
				return fmt.Errorf("%w: got SHA-256 %s, want %s: another process may be listening on that address",
					ErrWrongPin, got, clip(pin))
			}
			return nil
		},
	}
}
