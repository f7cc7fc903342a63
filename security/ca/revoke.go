package ca

import (
	"bufio"
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// issuedFile records one line per signed certificate, so that a certificate can be revoked
	// without a copy of it.
	issuedFile = "issued.jsonl"
	crlBlock   = "X509 CRL"
	// maxIssuedLine bounds a line of issuedFile.
	maxIssuedLine = 4096
)

// ErrUnknownCertificate means that the certificate to revoke was not issued by this CA.
var ErrUnknownCertificate = errors.New("no such certificate was issued")

// Issued describes a certificate signed by this CA.
type Issued struct {
	Identity string    `json:"identity"` // hearth://CLUSTER/ROLE/NAME
	Serial   string    `json:"serial"`   // hexadecimal
	Issuer   string    `json:"issuer"`   // key ID of the signing CA, hexadecimal
	Until    time.Time `json:"valid_until"`
}

func issuedOf(c *x509.Certificate) Issued {
	i := Issued{Serial: c.SerialNumber.Text(16), Issuer: hex.EncodeToString(c.AuthorityKeyId), Until: c.NotAfter}
	if len(c.URIs) == 1 {
		i.Identity = c.URIs[0].String()
	}
	return i
}

// recordIssued durably appends c to issuedFile. Call it before handing c out.
func (a *Authority) recordIssued(c *x509.Certificate) error {
	line, err := json.Marshal(issuedOf(c))
	if err != nil {
		return fmt.Errorf("record certificate: %w", err)
	}
	f, err := os.OpenFile(a.path(issuedFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, datadir.FileMode)
	if err != nil {
		return fmt.Errorf("record certificate: %w", err)
	}
	_, err = f.Write(append(line, '\n'))
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("record certificate in %s: %w", a.path(issuedFile), err)
	}
	return nil
}

func (a *Authority) issued() ([]Issued, error) {
	f, err := os.Open(a.path(issuedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read issued certificates: %w", err)
	}
	defer func() { _ = f.Close() }()
	var out []Issued
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxIssuedLine)
	for lines.Scan() {
		var i Issued
		if err := json.Unmarshal(lines.Bytes(), &i); err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", a.path(issuedFile), len(out)+1, err)
		}
		out = append(out, i)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("%s: %w", a.path(issuedFile), err)
	}
	return out, nil
}

// Revoke revokes certificates and returns them. Each argument is a certificate file, a node
// directory, a hexadecimal serial number, or ROLE/NAME for all valid certificates of that identity.
// Revoking twice is not an error.
//
// A node rejects the certificates once tlsconf.RevokedFile has been copied next to its ca.pem.
// Issue and Renew copy it too.
func (a *Authority) Revoke(what ...string) ([]Issued, error) {
	var all []Issued
	for _, w := range what {
		found, err := a.Find(w)
		if err != nil {
			return nil, fmt.Errorf("revoke %s: %w", w, err)
		}
		all = append(all, found...)
	}
	byIssuer := make(map[string][]*big.Int)
	for _, i := range all {
		serial, ok := new(big.Int).SetString(i.Serial, 16)
		if !ok {
			return nil, fmt.Errorf("revoke %s: serial number %q: must be hexadecimal", i.Identity, i.Serial)
		}
		byIssuer[i.Issuer] = append(byIssuer[i.Issuer], serial)
	}
	if err := a.revoke(byIssuer); err != nil {
		return nil, fmt.Errorf("revoke certificates: %w", err)
	}
	return all, nil
}

// Find returns the certificates that Revoke would revoke for one argument, or ErrUnknownCertificate.
func (a *Authority) Find(what string) ([]Issued, error) {
	path := what
	if info, err := os.Stat(path); err == nil {
		if info.IsDir() {
			path = filepath.Join(path, NodeCertFile)
		}
		certs, err := readCerts(path)
		if err != nil {
			return nil, err
		}
		if certs[0].IsCA {
			return nil, fmt.Errorf("%s: a CA cannot be revoked; use hearth operator ca rotate", path)
		}
		return []Issued{issuedOf(certs[0])}, nil
	}
	list, err := a.issued()
	if err != nil {
		return nil, err
	}
	role, name, named := strings.Cut(what, "/")
	identity := tlsconf.Identity{Cluster: a.cluster, Role: tlsconf.Role(role), Name: name}.String()
	var out []Issued
	untrusted := 0 // signed by a CA that is no longer trusted
	for _, i := range list {
		switch {
		case !named && i.Serial == strings.ToLower(what):
			out = append(out, i)
		case !named || i.Identity != identity || !a.now().Before(i.Until):
		case a.trusts(i.Issuer):
			out = append(out, i)
		default:
			untrusted++
		}
	}
	if len(out) == 0 && untrusted > 0 {
		return nil, fmt.Errorf("%w by a CA that is still trusted; older certificates are already rejected",
			ErrUnknownCertificate)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%w: want a certificate file or directory, ROLE/NAME, or a serial number from %s",
			ErrUnknownCertificate, a.path(issuedFile))
	}
	return out, nil
}

// trusts reports whether the bundle has a CA with the given key ID.
func (a *Authority) trusts(issuer string) bool {
	isIssuer := func(c *x509.Certificate) bool { return hex.EncodeToString(c.SubjectKeyId) == issuer }
	return slices.ContainsFunc(a.bundle, isIssuer)
}

// revoke adds serial numbers, grouped by issuer key ID, to the CRLs.
func (a *Authority) revoke(byIssuer map[string][]*big.Int) error {
	lists, err := a.readCRLs()
	if err != nil {
		return err
	}
	var text bytes.Buffer
	for _, authority := range a.bundle {
		id := hex.EncodeToString(authority.SubjectKeyId)
		old, add := lists[id], byIssuer[id]
		delete(byIssuer, id)
		if len(add) == 0 {
			if old != nil {
				text.Write(pem.EncodeToMemory(&pem.Block{Type: crlBlock, Bytes: old.Raw}))
			}
			continue
		}
		der, err := a.signCRL(authority, old, add)
		if err != nil {
			return err
		}
		text.Write(pem.EncodeToMemory(&pem.Block{Type: crlBlock, Bytes: der}))
	}
	for issuer := range byIssuer {
		return fmt.Errorf("%w: its CA (key ID %s) is not in %s", ErrUnknownCertificate, issuer, a.path(BundleFile))
	}
	if err := atomicfile.Write(a.path(tlsconf.RevokedFile), text.Bytes(), datadir.FileMode); err != nil {
		return fmt.Errorf("write CRL: %w", err)
	}
	return nil
}

// signCRL signs a CRL with the entries of old plus add.
func (a *Authority) signCRL(authority *x509.Certificate, old *x509.RevocationList, add []*big.Int) ([]byte, error) {
	key, err := a.keyOf(authority)
	if err != nil {
		return nil, err
	}
	now := a.now()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: authority.NotAfter}
	if old != nil {
		list.Number = new(big.Int).Add(old.Number, big.NewInt(1))
		list.RevokedCertificateEntries = old.RevokedCertificateEntries
	}
	for _, serial := range add {
		sameSerial := func(e x509.RevocationListEntry) bool { return e.SerialNumber.Cmp(serial) == 0 }
		if !slices.ContainsFunc(list.RevokedCertificateEntries, sameSerial) {
			entry := x509.RevocationListEntry{SerialNumber: serial, RevocationTime: now}
			list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
		}
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, authority, key)
	if err != nil {
		return nil, fmt.Errorf("sign CRL: %w", err)
	}
	return der, nil
}

// keyOf returns the private key of a CA in the bundle, which has two during a rotation.
func (a *Authority) keyOf(authority *x509.Certificate) (*ecdsa.PrivateKey, error) {
	if a.key.PublicKey.Equal(authority.PublicKey) {
		return a.key, nil
	}
	for _, name := range []string{oldKeyFile, nextKeyFile} {
		key, err := readKey(a.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if key.PublicKey.Equal(authority.PublicKey) {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s: its key must be in %s", authority.Subject.CommonName, a.dir)
}

// readCRLs returns the current CRLs by issuer key ID.
func (a *Authority) readCRLs() (map[string]*x509.RevocationList, error) {
	out := make(map[string]*x509.RevocationList)
	path := a.path(tlsconf.RevokedFile)
	text, _, err := read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			return out, nil
		}
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		out[hex.EncodeToString(list.AuthorityKeyId)] = list
	}
}

// pruneCRLs drops the CRLs of CAs that are no longer trusted.
func (a *Authority) pruneCRLs() error {
	lists, err := a.readCRLs()
	if err != nil {
		return err
	}
	for _, authority := range a.bundle {
		if lists[hex.EncodeToString(authority.SubjectKeyId)] != nil {
			return a.revoke(nil)
		}
	}
	return removeIfExists(a.path(tlsconf.RevokedFile))
}

// copyCRLs copies the CRLs to a node directory.
func (a *Authority) copyCRLs(out string) error {
	text, _, err := read(a.path(tlsconf.RevokedFile))
	to := filepath.Join(out, tlsconf.RevokedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return removeIfExists(to)
	}
	if err != nil {
		return fmt.Errorf("copy CRL: %w", err)
	}
	return atomicfile.Write(to, text, datadir.FileMode)
}

func removeIfExists(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove: %w", err)
	}
	return nil
}
