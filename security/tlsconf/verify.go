package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Reasons for rejecting a peer certificate. They are wrapped with details and a suggested fix.
var (
	ErrNoCertificate    = errors.New("no certificate")
	ErrUnknownAuthority = errors.New("unknown authority")
	ErrExpired          = errors.New("certificate expired")
	ErrNotYetValid      = errors.New("certificate not valid yet")
	ErrWrongName        = errors.New("wrong host in certificate")
	ErrWrongUsage       = errors.New("wrong key usage in certificate")
	ErrWrongCluster     = errors.New("wrong cluster in certificate")
	ErrWrongRole        = errors.New("wrong role in certificate")
	ErrRevoked          = errors.New("certificate revoked")
)

// Only returns a copy of cfg that accepts only peers with one of the roles, or nil if cfg is nil.
// Anonymous peers admitted by Optional still pass.
func Only(cfg *tls.Config, roles ...Role) *tls.Config {
	return alsoVerify(cfg, func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 {
			return nil
		}
		id, err := RoleOf(cs)
		if err != nil {
			return err
		}
		if !slices.Contains(roles, id.Role) {
			return fmt.Errorf("%w: %s is a %s, want %s", ErrWrongRole, id, id.Role, rolesText(roles))
		}
		return nil
	})
}

func rolesText(roles []Role) string {
	texts := make([]string, len(roles))
	for i, r := range roles {
		texts[i] = string(r)
	}
	return strings.Join(texts, " or ")
}

// alsoVerify returns a copy of cfg with an additional peer check.
func alsoVerify(cfg *tls.Config, more func(tls.ConnectionState) error) *tls.Config {
	if cfg == nil {
		return nil
	}
	c := cfg.Clone()
	inner := c.VerifyConnection
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if inner != nil {
			if err := inner(cs); err != nil {
				return err
			}
		}
		return more(cs)
	}
	return c
}

// Optional returns a copy of a server config that admits clients without a certificate, or nil if
// cfg is nil. A certificate that is presented is still verified. See RequireClientCert.
func Optional(cfg *tls.Config) *tls.Config {
	if cfg == nil {
		return nil
	}
	c := cfg.Clone()
	c.ClientAuth = tls.RequestClientCert
	if inner := c.VerifyConnection; inner != nil {
		c.VerifyConnection = func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return nil
			}
			return inner(cs)
		}
	}
	return c
}

// ForHost returns a copy of a client config that verifies the server as host, unless ServerName is
// already set. It is required for IP addresses, which crypto/tls omits from SNI and so from the
// state passed to VerifyConnection.
func ForHost(cfg *tls.Config, host string) *tls.Config {
	c := cfg.Clone()
	if c.ServerName == "" {
		c.ServerName = host
	}
	if inner, name := c.VerifyConnection, c.ServerName; inner != nil {
		c.VerifyConnection = func(cs tls.ConnectionState) error {
			cs.ServerName = name
			return inner(cs)
		}
	}
	return c
}

// verify checks chain against the current CAs and CRLs, and that the peer belongs to this cluster.
// An empty name skips host verification.
func (s *Source) verify(chain []*x509.Certificate, name string, usage x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return ErrNoCertificate
	}
	m, now, leaf := s.state.Load(), s.now(), chain[0]
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots: m.pool, Intermediates: poolOf(chain[1:]), DNSName: name, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return verifyError(leaf, err, now)
	}
	if m.revoked.has(leaf) {
		return fmt.Errorf("%w: certificate of %s (serial %x) is listed in %s",
			ErrRevoked, holder(leaf), leaf.SerialNumber, RevokedFile)
	}
	id, err := IdentityOf(leaf)
	if err != nil {
		return err
	}
	if id.Role == RoleDriver {
		return fmt.Errorf("%w: %s: a CA must not issue this role", ErrWrongRole, id)
	}
	if m.cert.Leaf != nil && id.Cluster != m.self.Cluster {
		return fmt.Errorf("%w: peer is %s, local identity is %s", ErrWrongCluster, id, m.self)
	}
	return nil
}

// verifyError turns a crypto/x509 error into an actionable one. The text omits the current time, so
// that logs can deduplicate it.
func verifyError(leaf *x509.Certificate, err error, now time.Time) error {
	who := holder(leaf)
	var invalid x509.CertificateInvalidError
	var untrusted x509.UnknownAuthorityError
	var host x509.HostnameError
	switch {
	case errors.As(err, &untrusted):
		return fmt.Errorf("%w: certificate of %s is signed by %q, which is not in ca_file",
			ErrUnknownAuthority, who, clip(leaf.Issuer.CommonName))
	case errors.As(err, &host):
		return fmt.Errorf("%w: certificate of %s is for %s, not for %s: issue it with --san %s",
			ErrWrongName, who, sansText(leaf), clip(host.Host), clip(host.Host))
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		end := invalid.Cert
		if end == nil {
			end = leaf
		}
		whose := "certificate of " + who
		if end.IsCA {
			whose = fmt.Sprintf("CA %q of %s", clip(end.Subject.CommonName), who)
		}
		if now.Before(end.NotBefore) {
			return fmt.Errorf("%w: %s is valid from %s: check for clock skew",
				ErrNotYetValid, whose, formatTime(end.NotBefore))
		}
		return fmt.Errorf("%w: %s expired on %s: renew it with hearth operator ca renew",
			ErrExpired, whose, formatTime(end.NotAfter))
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return fmt.Errorf("%w: certificate of %s lacks the required extended key usage", ErrWrongUsage, who)
	}
	return fmt.Errorf("certificate of %s: %w", who, err)
}

// holder returns a printable name for an untrusted certificate.
func holder(leaf *x509.Certificate) string {
	if id, err := IdentityOf(leaf); err == nil {
		return id.String()
	}
	return fmt.Sprintf("%q", clip(leaf.Subject.CommonName))
}

// maxSANsShown limits the SANs listed in an error.
const maxSANsShown = 8

func sansText(leaf *x509.Certificate) string {
	sans := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		sans = append(sans, ip.String())
	}
	switch {
	case len(sans) == 0:
		return "no host"
	case len(sans) > maxSANsShown:
		sans = append(sans[:maxSANsShown], "…")
	}
	return clip(strings.Join(sans, ", "))
}
