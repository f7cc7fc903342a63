package tlsconf

import (
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"time"
)

// RoleDriver identifies an attempt of a cluster-mode driver. The CA never issues this role. The
// certificate is self-signed with a key derived from the attempt's secret, which the worker and the
// masters share. Only a config wrapped by Drivers accepts it.
const RoleDriver Role = "driver"

// ErrUnknownDriver means that a driver certificate does not match a known attempt.
var ErrUnknownDriver = errors.New("unknown driver certificate")

// driverKeyInfo is the HKDF info string, for domain separation.
const driverKeyInfo = "hearth driver certificate, P-256, v1"

// driverKey derives a driver's key from its secret. It uses the first 32-byte block of HKDF-SHA256
// output (RFC 5869) that is a valid P-256 scalar.
func driverKey(secret string) (*ecdsa.PrivateKey, error) {
	const scalar, tries = 32, 4 // about one block in 2^32 is invalid
	if secret == "" {
		return nil, errors.New("secret is empty")
	}
	stream, err := hkdf.Key(sha256.New, []byte(secret), nil, driverKeyInfo, scalar*tries)
	if err != nil {
		return nil, err
	}
	for ; len(stream) >= scalar; stream = stream[scalar:] {
		if _, err := ecdh.P256().NewPrivateKey(stream[:scalar]); err == nil {
			return ecdsa.ParseRawPrivateKey(elliptic.P256(), stream[:scalar])
		}
	}
	return nil, errors.New("cannot derive a key from the secret")
}

// DriverPair returns the certificate and key that authenticate a driver attempt to the masters.
// name comes from model.DriverRefName.
func DriverPair(cluster, name, secret string) (certPEM, keyPEM []byte, err error) {
	id := Identity{Cluster: cluster, Role: RoleDriver, Name: name}
	fail := func(err error) ([]byte, []byte, error) {
		return nil, nil, fmt.Errorf("create certificate for %s: %w", id, err)
	}
	if err := id.ValidatePeer(); err != nil {
		return fail(err)
	}
	key, err := driverKey(secret)
	if err != nil {
		return fail(err)
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{id.URI()},
		// The dates are never checked: the certificate is valid as long as the attempt is.
		NotBefore: now.Add(-ephemeralLifetime), NotAfter: now.Add(ephemeralLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return fail(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fail(err)
	}
	certText := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	keyText := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	return certText, keyText, nil
}

// Drivers returns a copy of a server config that also accepts driver certificates, or nil if cfg is
// nil. secretOf looks up an attempt's secret and is called concurrently during handshakes. The
// caller must still check on each RPC that the attempt is current and authorized.
func Drivers(cfg *tls.Config, secretOf func(name string) (secret string, ok bool)) *tls.Config {
	if cfg == nil {
		return nil
	}
	c := cfg.Clone()
	inner := c.VerifyConnection
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if id, err := RoleOf(cs); err == nil && id.Role == RoleDriver {
			return verifyDriver(cs.PeerCertificates[0], id, LocalCert(cfg), secretOf)
		}
		if inner == nil {
			return ErrNoCertificate
		}
		return inner(cs)
	}
	return c
}

// ToDriver returns a client config that accepts only the server whose DriverPair has the given secret. It
// presents no certificate.
func ToDriver(secret string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection checks the key instead of a chain
		VerifyConnection: func(cs tls.ConnectionState) error {
			key, err := driverKey(secret)
			if err != nil || len(cs.PeerCertificates) == 0 || !key.PublicKey.Equal(cs.PeerCertificates[0].PublicKey) {
				return fmt.Errorf("verify driver: %w: another process has its port", ErrUnknownDriver)
			}
			return nil
		},
	}
}

// verifyDriver checks that leaf's key is the one derived from the attempt's secret. The TLS
// handshake checks that the peer holds the private key.
func verifyDriver(
	leaf *x509.Certificate, id Identity, local *x509.Certificate, secretOf func(string) (string, bool),
) error {
	if local == nil {
		return fmt.Errorf("verify driver: %w: %s", ErrUnknownDriver, id)
	}
	here, err := IdentityOf(local)
	if err != nil {
		return fmt.Errorf("verify driver: %w", err)
	}
	if id.Cluster != here.Cluster {
		return fmt.Errorf("verify driver: %w: peer is %s, local identity is %s", ErrWrongCluster, id, here)
	}
	secret, ok := secretOf(id.Name)
	if !ok {
		return fmt.Errorf("verify driver: %w: %s is not a known attempt", ErrUnknownDriver, id)
	}
	key, err := driverKey(secret)
	if err != nil {
		return fmt.Errorf("verify driver: %w: %s: %w", ErrUnknownDriver, id, err)
	}
	if !key.PublicKey.Equal(leaf.PublicKey) {
		return fmt.Errorf("verify driver: %w: %s presented the wrong key", ErrUnknownDriver, id)
	}
	return nil
}
