package demo

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	caDir          = "authority"
	secretsKeyFile = "secrets.key"
)

// security holds the credentials of a secure demo. A nil *security means no TLS or tokens.
type security struct {
	dir    string
	client *tls.Config
	// asMaster is set if client is a master's certificate, which needs no token. `hearth dev` revokes the first token.
	asMaster bool
}

// secure loads the cluster's credentials, which it creates unless an earlier run has done so.
func (c Config) secure() (*security, error) {
	if !c.Secure {
		return nil, nil //nolint:nilnil // nil means insecure
	}
	if !exists(c.sparkSecretFile()) {
		if err := c.createCredentials(); err != nil {
			return nil, err
		}
	}
	name := localcluster.ClientName
	if c.dev {
		name = "master-1"
	}
	client, err := localcluster.ClientTLS(c.Dir, name)
	if err != nil {
		return nil, err
	}
	return &security{dir: c.Dir, client: client, asMaster: c.dev}, nil
}

// createCredentials creates a CA, certificates for all nodes and the client, and last the Spark secret. Nothing
// renews the certificates, so they last for years.
func (c Config) createCredentials() error {
	a, err := ca.Init(localcluster.TLSDir(c.Dir, caDir), "demo", 2*ca.DefaultCALifetime)
	if err != nil {
		return err
	}
	issue := func(role tlsconf.Role, name string) error {
		_, err := a.Issue(localcluster.TLSDir(c.Dir, name), ca.Request{
			Role: role, Name: name, SANs: []string{"127.0.0.1", "localhost"}, Lifetime: ca.DefaultCALifetime,
		})
		return err
	}
	for role, count := range map[tlsconf.Role]int{tlsconf.RoleMaster: c.Masters, tlsconf.RoleWorker: c.Workers} {
		for n := range count {
			if err := issue(role, fmt.Sprintf("%s-%d", role, n+1)); err != nil {
				return err
			}
		}
	}
	if err := issue(tlsconf.RoleClient, localcluster.ClientName); err != nil {
		return err
	}
	return os.WriteFile(c.sparkSecretFile(), []byte(rand.Text()), 0o600)
}

func (c Config) sparkSecretFile() string {
	return filepath.Join(localcluster.TLSDir(c.Dir, caDir), "spark.secret")
}

func (s *security) clientTLS() *tls.Config {
	if s == nil {
		return nil
	}
	return s.client
}

// args returns the security flags of the named node.
func (s *security) args(name string) []string {
	if s == nil {
		return nil
	}
	args := []string{"--tls-dir", localcluster.TLSDir(s.dir, name)}
	if strings.HasPrefix(name, "master") {
		args = append(args, "--tokens", "required")
	}
	return args
}

// token returns the initial operator token, or "" if no leader has created it yet.
func (s *security) token() model.Secret {
	if s == nil || s.asMaster {
		return ""
	}
	if err := localcluster.CopyToken(s.dir); err != nil {
		return ""
	}
	text, err := os.ReadFile(localcluster.TokenFile(s.dir))
	if err != nil {
		return ""
	}
	return model.Secret(strings.TrimSpace(string(text)))
}

// env adds the client's credential variables to out.
func (s *security) env(out map[string]string) {
	if s != nil {
		out[config.EnvTLSDir] = localcluster.TLSDir(s.dir, localcluster.ClientName)
		out[config.EnvTokenFile] = localcluster.TokenFile(s.dir)
	}
}
