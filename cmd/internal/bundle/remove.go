package bundle

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// CheckRemove returns the error with which Remove would refuse a host. A host that was removed before
// passes, so that an interrupted removal can be repeated.
func (c *Cluster) CheckRemove(host string) error {
	if slices.Equal(c.Masters, []string{host}) {
		return fmt.Errorf("%w: cannot remove %s: it is the last master; "+
			"first add another with hearth cluster add --as-master", model.ErrRejected, host)
	}
	_, identities, err := c.identitiesOf(host)
	if err == nil && len(identities) == 0 && !slices.Contains(c.Hosts(), host) {
		return fmt.Errorf("%w: host %s is not in %s: name one of %s",
			model.ErrInvalid, host, c.path(clusterFile), strings.Join(c.Hosts(), ", "))
	}
	return err
}

// Remove revokes the certificates of a host, deletes it and its bundle from the directory, and renews the
// other bundles. host is in canonical form.
func (c *Cluster) Remove(host string) error {
	if err := c.CheckRemove(host); err != nil {
		return err
	}
	authority, identities, err := c.identitiesOf(host)
	if err != nil {
		return err
	}
	if _, err := authority.Revoke(identities...); err != nil {
		return err
	}
	if err := os.Remove(c.BundlePath(host)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	isHost := func(h string) bool { return h == host }
	c.Masters, c.Workers = slices.DeleteFunc(c.Masters, isHost), slices.DeleteFunc(c.Workers, isHost)
	return c.Renew()
}

// identitiesOf opens the CA, and returns each ROLE/NAME of a host that has unexpired certificates.
func (c *Cluster) identitiesOf(host string) (*ca.Authority, []string, error) {
	authority, err := ca.Open(c.path(CADir))
	if err != nil {
		return nil, nil, err
	}
	var identities []string
	for _, role := range []tlsconf.Role{tlsconf.RoleMaster, tlsconf.RoleWorker} {
		identity := string(role) + "/" + FileName(host)
		if _, err := authority.Find(identity); err == nil {
			identities = append(identities, identity)
		} else if !errors.Is(err, ca.ErrUnknownCertificate) {
			return nil, nil, err
		}
	}
	return authority, identities, nil
}
