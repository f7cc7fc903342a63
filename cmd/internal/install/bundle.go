package install

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

// The masters' keys, in a cluster's directory, in bundles and on hosts.
const (
	sparkSecretFile = "spark-secret"
	secretsKeyFile  = "secrets.key"
)

const (
	connectPort    = 15002
	maxBundleBytes = 1 << 20
)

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
		addrs = append(addrs, hostPort(host, config.DefaultMasterGRPCPort))
	}
	return addrs
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Bundle is all that one host needs. It has private keys, but neither the CA's key nor a token.
type Bundle struct {
	Shared
	Host   string    `json:"host"`
	Issued time.Time `json:"issued"`
	// Files holds the text of the credentialFiles.
	Files map[string]string `json:"files,omitempty"`
}

func tlsDir(role tlsconf.Role) string { return string(role) + "-tls" }

// credentialFiles lists what a bundle may have for a daemon, relative to the configuration directory.
func credentialFiles(role tlsconf.Role) (names []string) {
	files := []string{ca.BundleFile, tlsconf.RevokedFile, ca.NodeKeyFile, ca.NodeCertFile, ca.GossipKeyFile}
	for _, name := range files {
		names = append(names, tlsDir(role)+"/"+name)
	}
	if role == tlsconf.RoleMaster {
		names = append(names, sparkSecretFile, secretsKeyFile)
	}
	return names
}

// ReadBundle reads the bundle at path, or from stdin if path is "-". It refuses a file that others can read,
// or that a stranger may have planted.
func ReadBundle(path string, stdin io.Reader) (*Bundle, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		if err := checkBundleFile(f); err != nil {
			return nil, err
		}
		stdin = f
	}
	var b Bundle
	data, err := io.ReadAll(io.LimitReader(stdin, maxBundleBytes))
	if err = errors.Join(err, statefile.Unmarshal(data, &b)); err != nil {
		return nil, fmt.Errorf("%w: %s is not a bundle of this version (%w): "+
			"copy HOST.bundle from the directory of hearth cluster init",
			model.ErrInvalid, path, err)
	}
	return &b, nil
}

func checkBundleFile(f *os.File) error {
	path := f.Name()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%w: a bundle has private keys, but %s has mode %04o: run chmod 600 %[2]s",
			model.ErrInvalid, path, info.Mode().Perm())
	}
	path, err := filepath.Abs(path)
	for ; err == nil && path != "/"; path = filepath.Dir(path) {
		err = checkNotPlanted(path)
	}
	return err
}

// checkNotPlanted refuses a stranger's entry in a directory such as /tmp. Elsewhere another owner is normal,
// because the account that copies a bundle is seldom root.
func checkNotPlanted(path string) error {
	var entry, dir unix.Stat_t
	if err := errors.Join(unix.Lstat(path, &entry), unix.Stat(filepath.Dir(path), &dir)); err != nil {
		return fmt.Errorf("check the owner of %s: %w", path, err)
	}
	uid := int(entry.Uid)
	isOperator := uid == 0 || uid == os.Geteuid() || strconv.Itoa(uid) == os.Getenv("SUDO_UID")
	if dir.Mode&unix.S_IWOTH != 0 && !isOperator && entry.Uid != dir.Uid {
		return fmt.Errorf("%w: %s belongs to UID %d, and any account could have put it there: "+
			"copy the bundle to your home directory instead",
			model.ErrInvalid, path, uid)
	}
	return nil
}
