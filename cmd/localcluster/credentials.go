package localcluster

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// CredentialsDir is the subdirectory of a cluster directory that holds certificates.
	CredentialsDir = "tls"
	// ClientName is the name of the client certificate.
	ClientName = "client"
	// firstTokenName is the initial operator token in a master's data directory.
	firstTokenName = "operator.token"
)

// TokenFile returns the path of the client's token in the cluster directory dir.
func TokenFile(dir string) string { return filepath.Join(TLSDir(dir, ClientName), "token") }

// TLSDir returns the certificate directory of a node, such as "master-1", in the cluster directory
// dir.
func TLSDir(dir, name string) string { return filepath.Join(dir, CredentialsDir, name) }

// ClientTLS loads a client's TLS configuration with the certificate of name, such as ClientName, of the cluster in dir.
func ClientTLS(dir, name string) (*tls.Config, error) {
	var files tlsconf.Files
	files.CAFile, files.CertFile, files.KeyFile = config.TLS{Dir: TLSDir(dir, name)}.Paths()
	source, err := tlsconf.Load(files)
	if err != nil {
		return nil, fmt.Errorf("load client certificate: %w", err)
	}
	return source.Client(), nil
}

// CopyToken copies the initial operator token of the cluster in dir to TokenFile(dir), unless that
// file exists. It returns fs.ErrNotExist if no master has created the token yet.
func CopyToken(dir string) error {
	path := TokenFile(dir)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	found, err := filepath.Glob(filepath.Join(dir, "master-*", firstTokenName))
	if err != nil || len(found) == 0 {
		return fmt.Errorf("copy operator token: %w", cmp.Or(err, fs.ErrNotExist))
	}
	text, err := os.ReadFile(found[0])
	if err != nil {
		return fmt.Errorf("copy operator token: %w", err)
	}
	return atomicfile.Write(path, text, 0o600)
}
