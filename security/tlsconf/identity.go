package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Role is the kind of process a certificate was issued to. Authorization uses the role; the name is
// only for display and auditing.
type Role string

// Roles that the CA can issue.
const (
	RoleMaster Role = "master"
	RoleWorker Role = "worker"
	RoleClient Role = "client"
)

// Roles returns the issuable roles, most privileged first.
func Roles() []Role { return []Role{RoleMaster, RoleWorker, RoleClient} }

const identityScheme = "hearth"

// MaxIdentityPart is the maximum length of Identity.Cluster and Identity.Name, in bytes.
const MaxIdentityPart = 63

// ErrNoIdentity means that a certificate is missing or has no valid identity URI.
var ErrNoIdentity = errors.New("no hearth identity")

// identityPart matches names that need no escaping in a URI, a file name or a shell.
var identityPart = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)

// Identity names the holder of a certificate. It is encoded as the URI SAN
// hearth://CLUSTER/ROLE/NAME. Cluster is the name given to the CA, not the cluster ID, because
// certificates are issued before bootstrap.
type Identity struct {
	Cluster string
	Role    Role
	Name    string
}

// String returns the identity URI.
func (i Identity) String() string {
	return identityScheme + "://" + i.Cluster + "/" + string(i.Role) + "/" + i.Name
}

// URI returns the URI SAN for a valid identity.
func (i Identity) URI() *url.URL {
	return &url.URL{Scheme: identityScheme, Host: i.Cluster, Path: "/" + string(i.Role) + "/" + i.Name}
}

// Validate checks that the CA may issue this identity. It reports all errors.
func (i Identity) Validate() error { return i.validate(Roles()) }

// ValidatePeer is like Validate but also allows RoleDriver.
func (i Identity) ValidatePeer() error { return i.validate(append(Roles(), RoleDriver)) }

func (i Identity) validate(roles []Role) error {
	var errs []error
	for _, part := range []struct{ what, text string }{{"cluster", i.Cluster}, {"name", i.Name}} {
		if len(part.text) > MaxIdentityPart || !identityPart.MatchString(part.text) {
			errs = append(errs,
				fmt.Errorf("%s %q: must be 1 to %d letters, digits, '-', '.' and '_', "+
					"and begin and end with a letter or digit", part.what, clip(part.text), MaxIdentityPart))
		}
	}
	if !slices.Contains(roles, i.Role) {
		errs = append(errs, fmt.Errorf("role %q: must be one of master, worker, client", clip(string(i.Role))))
	}
	return errors.Join(errs...)
}

// clip truncates untrusted text for use in a message.
func clip(s string) string {
	if len(s) > MaxIdentityPart {
		return s[:MaxIdentityPart] + "…"
	}
	return s
}

// RoleOf returns the peer's identity. It does not verify the certificate, so trust the result only
// on connections that use a config from this package. Errors wrap ErrNoIdentity.
func RoleOf(state tls.ConnectionState) (Identity, error) {
	if len(state.PeerCertificates) == 0 {
		return Identity{}, fmt.Errorf("%w: peer presented no certificate", ErrNoIdentity)
	}
	return IdentityOf(state.PeerCertificates[0])
}

// IdentityOf parses the identity of cert, which must have exactly one hearth:// URI. Errors wrap
// ErrNoIdentity.
func IdentityOf(cert *x509.Certificate) (Identity, error) {
	var found []*url.URL
	for _, u := range cert.URIs {
		if u.Scheme == identityScheme {
			found = append(found, u)
		}
	}
	if len(found) != 1 {
		return Identity{}, fmt.Errorf("%w: certificate %q has %d hearth://CLUSTER/ROLE/NAME URIs, want 1; "+
			"create it with hearth operator ca issue",
			ErrNoIdentity, clip(cert.Subject.CommonName), len(found))
	}
	u := found[0]
	role, name, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	id := Identity{Cluster: u.Host, Role: Role(role), Name: name}
	if err := id.ValidatePeer(); err != nil {
		return Identity{}, fmt.Errorf("%w: certificate %q has %q: %w",
			ErrNoIdentity, clip(cert.Subject.CommonName), clip(u.String()), err)
	}
	if u.String() != id.String() { // rejects ports, queries and escapes
		return Identity{}, fmt.Errorf("%w: certificate %q has %q: want hearth://CLUSTER/ROLE/NAME and nothing else",
			ErrNoIdentity, clip(cert.Subject.CommonName), clip(u.String()))
	}
	return id, nil
}
