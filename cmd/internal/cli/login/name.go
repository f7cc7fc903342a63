package login

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/usertext"
)

// nameFor returns the name under which to store l: that of --cluster, of the login that l renews, or of its CA. It
// refuses to give an existing name to another cluster, because programs rely on that name.
func (f *loginFlags) nameFor(logins config.Logins, l candidate) (string, error) {
	if f.forDev {
		return config.DevCluster, nil
	}
	name := cmp.Or(f.name, l.renewed(logins), nameInCA(l.conf))
	if name == config.DevCluster {
		return "", errDevName()
	}
	old, err := logins.Read(name)
	if err == nil && !l.sameCluster(old) {
		return "", cmdutil.Usagef("login: your login %s is to another cluster, at %s: give this one a name with "+
			"--cluster NAME, or first run `hearth logout --cluster %[1]s`", name, strings.Join(old.Masters, ","))
	}
	return name, config.CheckClusterName(name)
}

func errDevName() error {
	return cmdutil.Usagef("login: the login dev belongs to `hearth dev`: name another with --cluster NAME")
}

// renewed returns the name of a stored login to l's cluster, or "". It prefers one of l's user, then the current one.
func (l candidate) renewed(logins config.Logins) string {
	var ofUser, current, other string
	for _, old := range logins.All() {
		if old.Cluster == config.DevCluster || !l.sameCluster(old) {
			continue
		}
		switch {
		case l.profile.User != "" && l.profile.User == loginfile.ReadProfile(old.LoginDir()).User:
			ofUser = old.Cluster
		case old.Cluster == logins.Current():
			current = old.Cluster
		default:
			other = old.Cluster
		}
	}
	return cmp.Or(ofUser, current, other)
}

// sameCluster reports whether old is a login to l's cluster. Besides its name, a cluster keeps its ID when its masters
// or its CA are replaced, and its addresses when it is rebuilt after a loss of data.
func (l candidate) sameCluster(old config.ClientConfig) bool {
	if nameInCA(l.conf) != nameInCA(old) {
		return false
	}
	if id := l.profile.ClusterID; id != "" && id == loginfile.ReadProfile(old.LoginDir()).ClusterID {
		return true
	}
	isOld := func(addr string) bool { return slices.Contains(old.Masters, addr) }
	return slices.ContainsFunc(l.conf.Masters, isOld)
}

// nameInCA returns the name that `hearth cluster init` has given the cluster, or "default" for another kind of CA.
func nameInCA(conf config.ClientConfig) string {
	const fallback = "default"
	data, _ := os.ReadFile(conf.TLS.CAFile) // a client reports the error
	block, _ := pem.Decode([]byte(usertext.Lenient(data)))
	if block == nil {
		return fallback
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return fallback
	}
	if name := cmp.Or(cert.Subject.Organization...); config.CheckClusterName(name) == nil {
		return name
	}
	return fallback
}
