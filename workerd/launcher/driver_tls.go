//go:build linux

package launcher

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// driverTLSDir is the subdirectory of a driver's directory that holds its TLS files.
const driverTLSDir = ".hearth-tls"

const caFile = "ca.pem"

// DriverTLS issues TLS files to cluster-mode drivers: the trusted CAs and a certificate
// authenticated by the driver's secret. Drivers never see the worker's key.
type DriverTLS struct {
	cluster  string        // cluster name in certificates
	caBundle func() []byte // current CA bundle in PEM form
}

// NewDriverTLS returns a DriverTLS for the cluster named in client's certificate, or nil if TLS is
// disabled.
func NewDriverTLS(client *tls.Config, caBundle func() []byte) (*DriverTLS, error) {
	own := tlsconf.LocalCert(client)
	if own == nil || caBundle == nil {
		return nil, nil //nolint:nilnil // documented
	}
	id, err := tlsconf.IdentityOf(own)
	if err != nil {
		return nil, fmt.Errorf("read cluster name from worker certificate: %w", err)
	}
	return &DriverTLS{cluster: id.Cluster, caBundle: caBundle}, nil
}

// wanted reports whether lr launches a driver that does not configure TLS itself.
func (d *DriverTLS) wanted(lr *wire.LaunchRequest) bool {
	if d == nil || lr.Spec.Kind != model.KindDriver || lr.Secret == "" {
		return false
	}
	return !slices.ContainsFunc(lr.Spec.Command.Env, func(kv string) bool {
		return strings.HasPrefix(kv, config.EnvTLSDir+"=") || strings.HasPrefix(kv, config.EnvPrefix+"TLS_")
	})
}

// write creates the TLS directory below dir and returns its path.
func (d *DriverTLS) write(dir string, lr *wire.LaunchRequest) (string, error) {
	cert, key, err := tlsconf.DriverPair(d.cluster, model.DriverRefName(lr.Ref), lr.Secret.Reveal())
	if err != nil {
		return "", err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()
	if err := root.Mkdir(driverTLSDir, 0o700); err != nil {
		return "", err
	}
	for _, f := range []struct {
		name string
		data []byte
	}{{caFile, d.caBundle()}, {"cert.pem", cert}, {"key.pem", key}} {
		if err := jobfile.WriteNew(root, filepath.Join(driverTLSDir, f.name), f.data, 0o600); err != nil {
			return "", err
		}
	}
	return filepath.Join(dir, driverTLSDir), nil
}

// Refresh replaces a driver's CA bundle if it is out of date.
func (d *DriverTLS) Refresh(dir jobfile.Tree, ref model.ExecutorRef) error {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return err
	}
	rel = filepath.Join(rel, driverTLSDir, caFile)
	f, _, err := jobfile.OpenRegular(dir.Root(), rel)
	if err != nil {
		return err
	}
	want := d.caBundle()
	has, err := io.ReadAll(io.LimitReader(f, int64(len(want))+1))
	if err := errors.Join(err, f.Close()); err != nil || bytes.Equal(has, want) {
		return err
	}
	return jobfile.Replace(dir.Root(), rel, want)
}
