package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/model"
)

// Files of a stored login, besides the CA and the token.
const (
	loginMastersName = "masters" // one address per line
	tlsRevokedName   = "revoked.pem"
)

// LoginDir returns the directory of the stored login, below XDG_CONFIG_HOME or HOME. It returns "" if
// env has neither.
func LoginDir(env []string) string {
	switch vars := variables(env); {
	case filepath.IsAbs(vars["XDG_CONFIG_HOME"]):
		return filepath.Join(vars["XDG_CONFIG_HOME"], "hearth", "login")
	case filepath.IsAbs(vars["HOME"]):
		return filepath.Join(vars["HOME"], ".config", "hearth", "login")
	}
	return ""
}

// ReadLogin returns the login in dir, or the zero value if there is none that this user may read. The
// error is an *Error.
func ReadLogin(dir string) (ClientConfig, error) {
	if dir == "" {
		return ClientConfig{}, nil
	}
	path := filepath.Join(dir, loginMastersName)
	text, err := readRegular(path, MaxFileBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR):
		return ClientConfig{}, nil
	case err != nil:
		return ClientConfig{}, &Error{Problems: []Problem{{Source: path, Rule: err.Error() + "; run hearth logout"}}}
	}
	return ClientConfig{
		Masters: strings.Fields(string(text)), TLS: TLS{CAFile: filepath.Join(dir, tlsCAName)},
		TokenFile: filepath.Join(dir, tokenName), Login: true,
	}, nil
}

// SaveLogin replaces the login in dir. It copies caFile and the revocation list next to it, if any.
// Only the user can read the files.
func SaveLogin(dir string, masters []string, caFile string, token model.Secret) error {
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	revoked, err := os.ReadFile(filepath.Join(filepath.Dir(caFile), tlsRevokedName))
	if old, _ := os.ReadFile(filepath.Join(dir, tlsCAName)); errors.Is(err, fs.ErrNotExist) && slices.Equal(old, ca) {
		revoked, err = os.ReadFile(filepath.Join(dir, tlsRevokedName)) // still applies
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The masters are written last, so that a failure cannot pair a token with another cluster.
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	for _, f := range []struct{ name, text string }{
		{tlsCAName, string(ca)},
		{tlsRevokedName, string(revoked)},
		{tokenName, token.Reveal() + "\n"},
		{loginMastersName, strings.Join(masters, "\n") + "\n"},
	} {
		if f.text == "" {
			continue
		}
		if err := atomicfile.Write(filepath.Join(dir, f.name), []byte(f.text), 0o600); err != nil {
			return fmt.Errorf("write %s: %w", f.name, err)
		}
	}
	return nil
}

// useLogin completes c from the login of a running `hearth dev`, or else from the stored one. A token goes only to
// its masters, verified by its CA. A cluster-mode driver can have its owner's home directory, but keeps its own
// credential.
func (c *ClientConfig) useLogin(env []string, dev DevLogin, mastersNamed bool) (warnings []string, err error) {
	if c.TLS.Enabled() || variables(env)["HEARTH_DRIVER_ID"] != "" {
		return nil, nil
	}
	stored, storedErr := ReadLogin(LoginDir(env))
	if dev.Running() {
		login, _ := ReadLogin(dev.Dir) // `hearth dev` is about to replace a login that cannot be read
		if !login.Login && !mastersNamed {
			return nil, errors.New("hearth dev is still starting: wait until it says that the cluster is ready")
		}
		if stored.Login && !mastersNamed {
			warnings = []string{"using hearth dev; for your other cluster, add --masters " +
				strings.Join(stored.Masters, ",")}
		}
		if c.adopt(login, mastersNamed) {
			return warnings, nil
		}
	}
	c.adopt(stored, mastersNamed)
	return nil, storedErr
}

// adopt completes c from a login, unless there is none or c names other masters. It reports whether it has done so.
func (c *ClientConfig) adopt(login ClientConfig, mastersNamed bool) bool {
	if !login.Login {
		return false
	}
	if mastersNamed {
		if slices.ContainsFunc(c.Masters, func(addr string) bool { return !slices.Contains(login.Masters, addr) }) {
			return false
		}
		login.Masters = c.Masters
	}
	login.TokenFile = cmp.Or(c.TokenFile, login.TokenFile)
	*c = login
	return true
}

// LoginDir returns the directory of the login that c comes from. It requires c.Login.
func (c *ClientConfig) LoginDir() string { return filepath.Dir(c.TLS.CAFile) }
