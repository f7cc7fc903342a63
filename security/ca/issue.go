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
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// File names in a node directory, in addition to BundleFile and GossipKeyFile.
const (
	NodeCertFile = "cert.pem"
	NodeKeyFile  = "key.pem"
)

const maxSANs = 64

// Certificate lifetimes.
const (
	DefaultCALifetime = 10 * 365 * 24 * time.Hour
	DefaultLifetime   = 365 * 24 * time.Hour
	MinLifetime       = 10 * time.Second
	MaxLifetime       = 50 * 365 * 24 * time.Hour
	// maxBackdate is how far NotBefore is set back to tolerate clock skew. Short-lived certificates
	// are backdated by a tenth of their lifetime.
	maxBackdate = 5 * time.Minute
)

// hostName matches a DNS name. Wildcards are not allowed, because a certificate identifies one
// process.
var hostName = regexp.MustCompile(
	`^([a-zA-Z0-9_]([a-zA-Z0-9_-]{0,61}[a-zA-Z0-9_])?\.)*[a-zA-Z0-9_]([a-zA-Z0-9_-]{0,61}[a-zA-Z0-9_])?$`)

// Request describes a certificate to issue.
type Request struct {
	Role tlsconf.Role
	Name string
	// SANs are the host names and IP addresses that peers dial. Masters and workers need at least
	// one.
	SANs     []string
	Lifetime time.Duration
}

// Issue writes a new key and certificate to the node directory out, along with the CA bundle and,
// except for clients, the gossip key. It creates out if needed and never overwrites files.
func (a *Authority) Issue(out string, req Request) (*x509.Certificate, error) {
	what := fmt.Sprintf("issue certificate for %s %s", req.Role, req.Name)
	hosts, addrs, err := a.check(req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if err := datadir.Prepare(out); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if err := checkAbsent(out, BundleFile, NodeCertFile, NodeKeyFile, GossipKeyFile, tlsconf.RevokedFile); err != nil {
		return nil, fmt.Errorf("%s: %w; use hearth operator ca renew to replace a certificate", what, err)
	}
	cert, key, err := a.sign(req, hosts, addrs)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if req.Role != tlsconf.RoleClient {
		if err := a.copyGossipKey(out); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	if err := a.write(out, cert, key); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return cert, nil
}

// Renew replaces the key, certificate and CA bundle in a node directory, keeping the identity and
// SANs and adding moreSANs. A zero lifetime reuses the previous one. The gossip key is untouched, because
// it is rotated through the running cluster.
func (a *Authority) Renew(dir string, lifetime time.Duration, moreSANs ...string) (*x509.Certificate, error) {
	what := "renew certificate in " + dir
	if err := datadir.Check(dir); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	certs, err := readCerts(filepath.Join(dir, NodeCertFile))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	old := certs[0]
	id, err := tlsconf.IdentityOf(old)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if id.Cluster != a.cluster {
		return nil, fmt.Errorf("%s: certificate belongs to cluster %s, but the CA to %s", what, id.Cluster, a.cluster)
	}
	req := Request{Role: id.Role, Name: id.Name, SANs: slices.Clone(old.DNSNames), Lifetime: lifetime}
	for _, ip := range old.IPAddresses {
		req.SANs = append(req.SANs, ip.String())
	}
	for _, san := range moreSANs {
		if ip := net.ParseIP(san); ip != nil {
			san = ip.String()
		}
		if !slices.ContainsFunc(req.SANs, func(have string) bool { return strings.EqualFold(have, san) }) {
			req.SANs = append(req.SANs, san)
		}
	}
	if req.Lifetime == 0 {
		// Subtract the backdating to recover the requested lifetime.
		req.Lifetime = old.NotAfter.Sub(old.NotBefore)
		req.Lifetime = (req.Lifetime - min(maxBackdate, req.Lifetime/11)).Round(time.Second)
	}
	hosts, addrs, err := a.check(req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	cert, key, err := a.sign(req, hosts, addrs)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if err := a.write(dir, cert, key); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return cert, nil
}

// check validates req and splits its SANs into names and addresses. It reports all errors.
func (a *Authority) check(req Request) (hosts []string, addrs []net.IP, err error) {
	id := tlsconf.Identity{Cluster: a.cluster, Role: req.Role, Name: req.Name}
	errs := []error{id.Validate(), checkLifetime(req.Lifetime)}
	isServer := req.Role == tlsconf.RoleMaster || req.Role == tlsconf.RoleWorker
	if len(req.SANs) == 0 && isServer {
		errs = append(errs, fmt.Errorf("a %s certificate needs at least one host name or IP address (--san)", req.Role))
	}
	if len(req.SANs) > maxSANs {
		errs = append(errs, fmt.Errorf("%d hosts: must be at most %d", len(req.SANs), maxSANs))
	}
	for _, san := range req.SANs {
		switch ip := net.ParseIP(san); {
		case ip != nil && ip.IsUnspecified():
			errs = append(errs, fmt.Errorf("host %q: must be a specific address that peers can dial", san))
		case ip != nil:
			addrs = append(addrs, ip)
		case len(san) <= 253 && hostName.MatchString(san):
			hosts = append(hosts, san)
		default:
			errs = append(errs, fmt.Errorf("host %q: must be a host name or an IP address, without port", san))
		}
	}
	if end := a.now().Add(req.Lifetime); end.After(a.signer.NotAfter) {
		errs = append(errs,
			fmt.Errorf("lifetime %s: must not outlive the CA, which expires on %s: "+
				"use a shorter lifetime or rotate the CA (hearth operator ca rotate start)",
				model.FormatDuration(req.Lifetime), a.signer.NotAfter.UTC().Format(time.RFC3339)))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return hosts, addrs, nil
}

// sign generates a key and a certificate for a validated request.
func (a *Authority) sign(req Request, hosts []string, addrs []net.IP) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate key: %w", err)
	}
	serial, err := newSerial()
	if err != nil {
		return nil, nil, err
	}
	usage := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if req.Role != tlsconf.RoleClient {
		usage = append(usage, x509.ExtKeyUsageServerAuth)
	}
	id := tlsconf.Identity{Cluster: a.cluster, Role: req.Role, Name: req.Name}
	now := a.now()
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject: pkix.Name{
			Organization: []string{a.cluster}, OrganizationalUnit: []string{string(req.Role)}, CommonName: req.Name,
		},
		NotBefore: now.Add(-backdate(req.Lifetime)), NotAfter: now.Add(req.Lifetime),
		DNSNames: hosts, IPAddresses: addrs, URIs: []*url.URL{id.URI()},
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           usage,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.signer, key.Public(), a.key)
	if err != nil {
		return nil, nil, fmt.Errorf("sign: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, fmt.Errorf("parse signed certificate: %w", err)
	}
	if err := a.recordIssued(cert); err != nil {
		return nil, nil, err
	}
	return cert, key, nil
}

// write replaces a node's files one by one. A daemon that reads a mismatched pair in between
// retries; see tlsconf.Source.Watch.
func (a *Authority) write(dir string, cert *x509.Certificate, key *ecdsa.PrivateKey) error {
	keyText, err := encodeKey(key)
	if err != nil {
		return err
	}
	return errors.Join(
		atomicfile.Write(filepath.Join(dir, BundleFile), encodeCerts(a.bundle), datadir.FileMode),
		atomicfile.Write(filepath.Join(dir, NodeKeyFile), keyText, datadir.FileMode),
		atomicfile.Write(filepath.Join(dir, NodeCertFile), encodeCerts([]*x509.Certificate{cert}), datadir.FileMode),
		a.copyCRLs(dir),
	)
}

// copyGossipKey copies the gossip key, if there is one, to a node directory.
func (a *Authority) copyGossipKey(out string) error {
	text, err := os.ReadFile(filepath.Join(a.dir, GossipKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("copy gossip key: %w", err)
	}
	return writeNew(filepath.Join(out, GossipKeyFile), text)
}
