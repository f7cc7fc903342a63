package bundle

import (
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// The masters' keys, in a cluster's directory, in bundles and on hosts.
const (
	SparkSecretFile = "spark-secret"
	SecretsKeyFile  = "secrets.key"
)

// ConnectPort is the masters' port for Spark Connect.
const ConnectPort = 15002

// Shared is what all hosts of a cluster know about it.
type Shared struct {
	// ID is random. Unlike the name, it is unique, and unlike the CA, it never changes.
	ID      string   `json:"id"`
	Name    string   `json:"name"`
	DNSName string   `json:"dns_name,omitempty"` // resolves to all masters
	Masters []string `json:"masters"`
	// Dedicated means that the masters' hosts run no worker.
	Dedicated bool `json:"dedicated,omitempty"`
	// PythonIndex is the workers' worker.python_index.
	PythonIndex string `json:"python_index,omitempty"`
	// TimeZone is the masters' cluster.time_zone.
	TimeZone string `json:"time_zone,omitempty"`
}

// Roles returns the daemons of a host.
func (s Shared) Roles(host string) []tlsconf.Role {
	switch {
	case !slices.Contains(s.Masters, host):
		return []tlsconf.Role{tlsconf.RoleWorker}
	case s.Dedicated:
		return []tlsconf.Role{tlsconf.RoleMaster}
	}
	return []tlsconf.Role{tlsconf.RoleMaster, tlsconf.RoleWorker}
}

func (s Shared) grpcAddrs() (addrs []string) {
	for _, host := range s.Masters {
		addrs = append(addrs, HostPort(host, config.DefaultMasterGRPCPort))
	}
	return addrs
}

// HostPort is net.JoinHostPort for a numeric port.
func HostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Bundle is all that one host needs. It has private keys, but neither the CA's key nor a token.
type Bundle struct {
	Shared
	Host   string    `json:"host"`
	Issued time.Time `json:"issued"`
	// Files holds the text of the CredentialFiles.
	Files map[string]string `json:"files,omitempty"`
}

// TLSDir returns the directory of a daemon's certificates, relative to the configuration directory.
func TLSDir(role tlsconf.Role) string { return string(role) + "-tls" }

// CredentialFiles lists what a bundle may have for a daemon, relative to the configuration directory.
func CredentialFiles(role tlsconf.Role) (names []string) {
	files := []string{ca.BundleFile, tlsconf.RevokedFile, ca.NodeKeyFile, ca.NodeCertFile, ca.GossipKeyFile}
	for _, name := range files {
		names = append(names, TLSDir(role)+"/"+name)
	}
	if role == tlsconf.RoleMaster {
		names = append(names, SparkSecretFile, SecretsKeyFile)
	}
	return names
}
