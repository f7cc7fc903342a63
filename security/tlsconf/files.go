package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/usertext"
)

// stamp holds the modification time and size of each TLS file, to detect changes.
type stamp [4]struct {
	modified time.Time
	size     int64
}

// stampOf leaves the entry of an inaccessible file zero. Reading the file reports the error.
func stampOf(files Files) stamp {
	var s stamp
	for i, path := range []string{files.CAFile, files.CertFile, files.KeyFile, revokedPath(files.CAFile)} {
		if info, err := os.Stat(path); err == nil {
			s[i].modified, s[i].size = info.ModTime(), info.Size()
		}
	}
	return s
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// read loads and validates all files.
func read(files Files, now time.Time) (*material, error) {
	// Stat before reading, so that a concurrent change triggers another reload.
	mark := stampOf(files)
	authorities, caErr := readAuthorities(files.CAFile)
	cert, certErr := &tls.Certificate{}, error(nil)
	if files.CertFile != "" || files.KeyFile != "" {
		cert, certErr = readPair(files.CertFile, files.KeyFile, now)
	}
	if err := errors.Join(caErr, certErr); err != nil {
		return nil, err
	}
	pool := poolOf(authorities)
	m := &material{pool: pool, authorities: authorities, cert: cert, stamp: mark}
	var err error
	m.revoked, err = readRevoked(files.CAFile, authorities)
	if err != nil {
		return nil, err
	}
	if cert.Leaf == nil {
		return m, nil
	}
	m.self, err = IdentityOf(cert.Leaf)
	if err != nil {
		return nil, fmt.Errorf("cert_file %s: %w", files.CertFile, err)
	}
	if m.self.Role == RoleDriver {
		return m, nil // self-signed
	}
	chain, err := x509.ParseCertificates(slices.Concat(cert.Certificate...))
	if err != nil {
		return nil, fmt.Errorf("cert_file %s: %w", files.CertFile, err)
	}
	if _, err := cert.Leaf.Verify(x509.VerifyOptions{
		Roots: pool, Intermediates: poolOf(chain[1:]), CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}); err != nil {
		return nil, fmt.Errorf("cert_file %s: must be signed by a CA in ca_file %s: %w",
			files.CertFile, files.CAFile, err)
	}
	return m, nil
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}

// readAuthorities parses a CA bundle, which must not be empty.
func readAuthorities(path string) ([]*x509.Certificate, error) {
	text, err := readFile("ca_file", path)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("ca_file %s: certificate %d: %w", path, len(out)+1, err)
		}
		out = append(out, cert)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("ca_file %s: must hold at least one certificate in PEM form", path)
	}
	return out, nil
}

// checkPrivate rejects a key file that other users can access.
func checkPrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("key_file: must be a readable file: %w", err)
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return fmt.Errorf("key_file %s: must be readable only by its owner (mode %04o): "+
			"chmod 600 %s, and reissue it if it may have been exposed", path, mode, path)
	}
	return nil
}

func readPair(certPath, keyPath string, now time.Time) (*tls.Certificate, error) {
	certText, certErr := readFile("cert_file", certPath)
	keyText, keyErr := readFile("key_file", keyPath)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	if err := checkPrivate(keyPath); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certText, keyText)
	if err != nil {
		return nil, fmt.Errorf("cert_file %s and key_file %s: "+
			"must be a certificate and its private key in PEM form: %w", certPath, keyPath, err)
	}
	// X509KeyPair has parsed the leaf.
	switch leaf := pair.Leaf; {
	case now.After(leaf.NotAfter):
		return nil, fmt.Errorf("cert_file %s: expired on %s: renew it with hearth operator ca renew",
			certPath, formatTime(leaf.NotAfter))
	case now.Before(leaf.NotBefore):
		return nil, fmt.Errorf("cert_file %s: not valid until %s (now %s): check the system clock",
			certPath, formatTime(leaf.NotBefore), formatTime(now))
	}
	return &pair, nil
}

// readFile reads a size-limited PEM file. field is the configuration key to name in errors.
func readFile(field, path string) ([]byte, error) {
	if path == "" {
		return nil, fmt.Errorf("%s: must be set: ca_file, cert_file and key_file are required together", field)
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%s: must be a readable file: %w", field, err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s %s: must be a regular file of at most %d bytes", field, path, maxFileBytes)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: must be a readable file: %w", field, err)
	}
	return []byte(usertext.Lenient(text)), nil // a file may have anything between its PEM blocks
}
