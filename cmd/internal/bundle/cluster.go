package bundle

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/security/tlsconf"
)

const clusterFile = "cluster.json"

// CADir is the subdirectory of a Cluster that has the CA.
const CADir = "ca"

// Cluster is a cluster's directory on the operator's machine.
type Cluster struct {
	Shared
	Workers  []string `json:"workers"`  // hosts without a master
	Operator string   `json:"operator"` // the user of "hearth cluster login"

	dir string
}

// Spec describes a new cluster.
type Spec struct {
	Hosts []string
	// MasterCount says how many of the first hosts are masters. Zero means three, or one if there are fewer hosts.
	MasterCount int
	Dedicated   bool
	DNSName     string
	PythonIndex string
	TimeZone    string
	Operator    string // as in Cluster
}

// Init creates dir, whose name becomes the cluster's, with a CA, the masters' keys and all bundles. If it
// fails, it removes dir again.
func Init(dir string, spec Spec) (*Cluster, error) {
	count := cmp.Or(spec.MasterCount, 3)
	if spec.MasterCount == 0 && len(spec.Hosts) < count {
		count = 1
	}
	if count%2 != 1 || count > len(spec.Hosts) {
		return nil, fmt.Errorf("%w: --master-count %d: must be odd, and at most the number of hosts",
			model.ErrInvalid, count)
	}
	c := &Cluster{
		Shared: Shared{
			ID: rand.Text(), Name: filepath.Base(dir),
			DNSName: spec.DNSName, Dedicated: spec.Dedicated, PythonIndex: spec.PythonIndex, TimeZone: spec.TimeZone,
		},
		Operator: spec.Operator, dir: dir,
	}
	_, errMasters := c.include(spec.Hosts[:count], true)
	_, errWorkers := c.include(spec.Hosts[count:], false)
	if err := errors.Join(errMasters, errWorkers, model.ValidTokenName(spec.Operator)); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, datadir.Mode); errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%w: %s already exists: "+
			"name a new directory, or use hearth cluster add or renew", model.ErrInvalid, dir)
	} else if err != nil {
		return nil, err
	}
	if err := c.create(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return c, nil
}

func (c *Cluster) create() error {
	if _, err := ca.Init(c.path(CADir), c.Name, ca.DefaultCALifetime); err != nil {
		return err
	}
	if _, err := secretkeys.AddKey(c.path(SecretsKeyFile)); err != nil {
		return err
	}
	for name, text := range map[string]string{SparkSecretFile: rand.Text() + rand.Text(), ".gitignore": "*"} {
		if err := atomicfile.Write(c.path(name), []byte(text+"\n"), datadir.FileMode); err != nil {
			return err
		}
	}
	return c.Renew()
}

// Open reads a directory that Init has created.
func Open(dir string) (*Cluster, error) {
	c := &Cluster{dir: dir}
	data, err := os.ReadFile(c.path(clusterFile))
	if err == nil {
		err = json.Unmarshal([]byte(usertext.Lenient(data)), c)
	}
	if err == nil && len(c.Masters) == 0 {
		err = errors.New(clusterFile + " lists no masters")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s must be the directory of hearth cluster init: %w", model.ErrInvalid, dir, err)
	}
	return c, nil
}

// Hosts returns all hosts, masters first.
func (c *Cluster) Hosts() []string { return slices.Concat(c.Masters, c.Workers) }

// BundlePath returns the path of a host's bundle.
func (c *Cluster) BundlePath(host string) string { return c.path(FileName(host) + ".bundle") }

// Dir returns the path of the directory.
func (c *Cluster) Dir() string { return c.dir }

func (c *Cluster) path(names ...string) string { return filepath.Join(c.dir, filepath.Join(names...)) }

// FileName returns a host's name in files and certificates. It avoids the colons of an IPv6 address,
// which neither scp nor a certificate's name allows.
func FileName(host string) string { return strings.Trim(strings.ReplaceAll(host, ":", "-"), "-") }

// Add adds hosts, and returns those that have a new bundle. Every bundle lists the masters, so a new
// master renews them all. A worker's host can become a master's.
func (c *Cluster) Add(hosts []string, master bool) ([]string, error) {
	added, err := c.include(hosts, master)
	if err != nil {
		return nil, err
	}
	if master {
		return c.Hosts(), c.Renew()
	}
	return added, c.issue(added)
}

// CanonicalHost returns an IP address or a name as a Cluster spells it.
func CanonicalHost(host string) string {
	if addr, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return addr.Unmap().String()
	}
	return strings.ToLower(host)
}

// include adds hosts in memory, and returns them in canonical form. The CA checks their syntax.
func (c *Cluster) include(hosts []string, master bool) (added []string, err error) {
	for _, host := range hosts {
		host = CanonicalHost(host)
		if master && !c.Dedicated {
			c.Workers = slices.DeleteFunc(c.Workers, func(w string) bool { return w == host })
		}
		switch {
		case slices.Contains(c.Hosts(), host):
			return nil, fmt.Errorf("%w: host %s is already in the cluster", model.ErrInvalid, host)
		case len(c.Masters) > 0 && loopback.Host(host) != loopback.Host(c.Masters[0]):
			return nil, fmt.Errorf("%w: hosts %s and %s cannot reach each other: use no loopback address",
				model.ErrInvalid, c.Masters[0], host)
		case master:
			c.Masters = append(c.Masters, host)
		default:
			c.Workers = append(c.Workers, host)
		}
		added = append(added, host)
	}
	return added, nil
}

// Renew replaces all bundles.
func (c *Cluster) Renew() error { return c.issue(c.Hosts()) }

// issue writes the hosts' bundles and the cluster's description. If a host is invalid, it writes neither.
func (c *Cluster) issue(hosts []string) error {
	environ := []string{config.EnvPrefix + "WORKER_PYTHON_INDEX=" + c.PythonIndex}
	if _, _, err := config.LoadWorker("", environ, nil); err != nil {
		return fmt.Errorf("%w: --python-index must be an absolute path, or an HTTP(S) URL without credentials",
			model.ErrInvalid)
	}
	authority, err := ca.Open(c.path(CADir))
	if err != nil {
		return err
	}
	bundles := make([]Bundle, len(hosts))
	for i, host := range hosts {
		bundles[i], err = c.bundle(authority, host)
		if err != nil {
			return err
		}
	}
	for _, b := range bundles {
		if err := statefile.Write(c.BundlePath(b.Host), b); err != nil {
			return err
		}
	}
	data, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(c.path(clusterFile), append(data, '\n'), datadir.FileMode)
}

func (c *Cluster) bundle(authority *ca.Authority, host string) (Bundle, error) {
	b := Bundle{Shared: c.Shared, Host: host, Issued: time.Now().UTC(), Files: map[string]string{}}
	temp, err := os.MkdirTemp(c.dir, ".issue-")
	if err != nil {
		return b, err
	}
	defer func() { _ = os.RemoveAll(temp) }()
	for _, role := range c.Roles(host) {
		req := ca.Request{Role: role, Name: FileName(host), SANs: []string{host}, Lifetime: ca.DefaultLifetime}
		if role == tlsconf.RoleMaster && c.DNSName != "" {
			req.SANs = append(req.SANs, c.DNSName)
		}
		if _, err := authority.Issue(filepath.Join(temp, TLSDir(role)), req); err != nil {
			return b, err
		}
		for _, name := range CredentialFiles(role) {
			path := c.path(name)
			if filepath.Dir(name) == TLSDir(role) {
				path = filepath.Join(temp, name)
			}
			b.Files[name], err = readCredential(path)
			if err != nil {
				return b, err
			}
		}
	}
	return b, nil
}

// readCredential returns "" for a missing revocation list.
func readCredential(path string) (string, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && filepath.Base(path) == tlsconf.RevokedFile {
		return "", nil
	}
	return usertext.Lenient(data), err
}

// Login returns the operator's login, without a token. Neither the directory nor a bundle has one, because masters
// that have lost their data could not tell whether it was revoked.
func (c *Cluster) Login() (f loginfile.File, err error) {
	name := cmp.Or(c.DNSName, c.Masters[0])
	f.Login = api.Login{
		User: c.Operator, Role: model.RoleOperator, Masters: c.grpcAddrs(),
		Connect: HostPort(name, ConnectPort), Web: "https://" + HostPort(name, config.DefaultMasterHTTPPort),
	}
	f.CA, err = readCredential(c.path(CADir, ca.BundleFile))
	if err != nil {
		return f, err
	}
	f.Revoked, err = readCredential(c.path(CADir, tlsconf.RevokedFile))
	return f, err
}

// WithAdminCertificate calls use with a temporary directory whose certificate may create tokens.
func (c *Cluster) WithAdminCertificate(use func(tlsDir string) error) error {
	authority, err := ca.Open(c.path(CADir))
	if err != nil {
		return err
	}
	temp, err := os.MkdirTemp(c.dir, ".issue-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(temp) }()
	// Only a master's certificate is an operator without a token. The name .invalid never resolves.
	req := ca.Request{
		Role: tlsconf.RoleMaster, Name: "cluster-login", SANs: []string{"login.invalid"}, Lifetime: time.Hour,
	}
	dir := filepath.Join(temp, TLSDir(req.Role))
	if _, err := authority.Issue(dir, req); err != nil {
		return err
	}
	return use(dir)
}
