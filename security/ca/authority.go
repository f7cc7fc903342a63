package ca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// File names in a CA directory.
const (
	BundleFile    = "ca.pem"
	KeyFile       = "ca-key.pem"
	GossipKeyFile = "gossip.key"
	nextKeyFile   = "ca-next-key.pem"
	oldKeyFile    = "ca-old-key.pem"
)

// ErrExists means that an operation would overwrite a file.
var ErrExists = errors.New("already exists; refusing to overwrite")

// Authority is a CA stored in a directory. It is not safe for concurrent use.
type Authority struct {
	dir     string
	cluster string
	bundle  []*x509.Certificate // trusted CA certificates, newest first
	signer  *x509.Certificate
	key     *ecdsa.PrivateKey
	now     func() time.Time
}

// Init creates a CA and a gossip key in dir, creating dir if needed. It returns ErrExists if dir
// already holds a CA.
func Init(dir, cluster string, lifetime time.Duration) (*Authority, error) {
	id := tlsconf.Identity{Cluster: cluster, Role: tlsconf.RoleMaster, Name: "x"}
	if err := errors.Join(id.Validate(), checkLifetime(lifetime)); err != nil {
		return nil, fmt.Errorf("create CA: %w: %w", model.ErrInvalid, err)
	}
	if err := datadir.Prepare(dir); err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	if err := checkAbsent(dir, BundleFile, KeyFile, GossipKeyFile, nextKeyFile, oldKeyFile); err != nil {
		return nil, fmt.Errorf("create CA: %w", err)
	}
	a := &Authority{dir: dir, cluster: cluster, now: time.Now}
	cert, key, err := a.newRoot(lifetime)
	if err != nil {
		return nil, err
	}
	a.bundle, a.signer, a.key = []*x509.Certificate{cert}, cert, key
	gossip, err := NewGossipKey()
	if err != nil {
		return nil, err
	}
	keyText, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	// Write the certificate last, so that Open rejects a partly initialized directory.
	for _, f := range []struct {
		name string
		text []byte
	}{{KeyFile, keyText}, {GossipKeyFile, []byte(gossip + "\n")}, {BundleFile, encodeCerts(a.bundle)}} {
		if err := writeNew(filepath.Join(dir, f.name), f.text); err != nil {
			return nil, fmt.Errorf("create CA: %w", err)
		}
	}
	return a, nil
}

// newRoot creates a self-signed certificate. Its Organization field stores the cluster name.
func (a *Authority) newRoot(lifetime time.Duration) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate CA key: %w", err)
	}
	serial, err := newSerial()
	if err != nil {
		return nil, nil, err
	}
	now := a.now()
	name := fmt.Sprintf("Hearth CA for %s, %s", a.cluster, now.UTC().Format(time.DateOnly))
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{Organization: []string{a.cluster}, CommonName: name},
		NotBefore:    now.Add(-backdate(lifetime)), NotAfter: now.Add(lifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("sign CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, fmt.Errorf("parse CA certificate: %w", err)
	}
	return cert, key, nil
}

// Open loads the CA in dir. It fails if other users can write to dir or read the key.
func Open(dir string) (*Authority, error) {
	if err := datadir.Check(dir); err != nil {
		return nil, fmt.Errorf("open CA: %w", err)
	}
	bundle, err := readCerts(filepath.Join(dir, BundleFile))
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w: create one with hearth operator ca init %s", err, dir)
		}
		return nil, fmt.Errorf("open CA: %w", err)
	}
	key, err := readKey(filepath.Join(dir, KeyFile))
	if err != nil {
		return nil, fmt.Errorf("open CA: %w", err)
	}
	a := &Authority{dir: dir, bundle: bundle, key: key, now: time.Now}
	for _, c := range bundle {
		if key.PublicKey.Equal(c.PublicKey) {
			a.signer = c
		}
	}
	switch {
	case a.signer == nil:
		return nil, fmt.Errorf("open CA: %s: must be the key of a certificate in %s",
			filepath.Join(dir, KeyFile), BundleFile)
	case !a.signer.IsCA || len(a.signer.Subject.Organization) != 1:
		return nil, fmt.Errorf("open CA: %s: not created by hearth operator ca init (no cluster name)",
			filepath.Join(dir, BundleFile))
	}
	a.cluster = a.signer.Subject.Organization[0]
	return a, nil
}

func checkLifetime(d time.Duration) error {
	if d < MinLifetime || d > MaxLifetime {
		return fmt.Errorf("lifetime %s: must be between %s and %s",
			model.FormatDuration(d), model.FormatDuration(MinLifetime), model.FormatDuration(MaxLifetime))
	}
	return nil
}

func backdate(lifetime time.Duration) time.Duration { return min(maxBackdate, lifetime/10) }

func newSerial() (*big.Int, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("generate serial number: %w", err)
	}
	return serial.Add(serial, big.NewInt(1)), nil // must be positive
}

// checkAbsent returns ErrExists if any of the named files exists in dir.
func checkAbsent(dir string, names ...string) error {
	for _, name := range names {
		path := filepath.Join(dir, name)
		switch _, err := os.Lstat(path); {
		case err == nil:
			return fmt.Errorf("%s: %w", path, ErrExists)
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("check %s: %w", path, err)
		}
	}
	return nil
}
