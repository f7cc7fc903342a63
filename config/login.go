package config

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/model"
)

const (
	loginsName  = "clusters" // has one directory for each login
	currentName = "login"    // a symbolic link to the directory of the current login

	// Files of a login, besides the CA and the token.
	loginMastersName = "masters" // one address per line
	tlsRevokedName   = "revoked.pem"
)

var clusterName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,127}$`)

// CheckClusterName returns an error unless name can be that of a login. Such a name needs no quotes in a shell.
func CheckClusterName(name string) error {
	if !clusterName.MatchString(name) {
		return choiceError("cluster name %q: must have letters, digits, '-', '.' and '_', "+
			"and begin with a letter or digit", clip(name))
	}
	return nil
}

// Logins are a user's stored logins, like the contexts of kubectl and Docker. Each has the name of its cluster, and
// at most one is current. The zero value has no logins, and cannot store any.
type Logins struct{ dir string }

// FindLogins returns the logins below XDG_CONFIG_HOME or HOME, or the zero value if env has neither.
func FindLogins(env []string) Logins {
	switch vars := variables(env); {
	case filepath.IsAbs(vars["XDG_CONFIG_HOME"]):
		return Logins{filepath.Join(vars["XDG_CONFIG_HOME"], "hearth")}
	case filepath.IsAbs(vars["HOME"]):
		return Logins{filepath.Join(vars["HOME"], ".config", "hearth")}
	}
	return Logins{}
}

// path returns "", which names no file, for the zero value.
func (l Logins) path(name string) string {
	if l.dir == "" {
		return ""
	}
	return filepath.Join(l.dir, name)
}

// SQLHistoryFile returns where the prompt of `hearth sql` keeps its statements, or "" for the zero value.
func (l Logins) SQLHistoryFile() string { return l.path("sql_history") }

// Dir returns the directory of a login, which need not exist. name must pass CheckClusterName.
func (l Logins) Dir(name string) string { return l.path(loginPath(name)) }

func loginPath(name string) string {
	if name == DevCluster {
		name += "@" + machineTag() // hosts may share a home directory, but not a loopback address
	}
	return filepath.Join(loginsName, name)
}

// loginName is the inverse of loginPath.
func loginName(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), "@")
	return name
}

// All returns the logins that can be read, sorted by name.
func (l Logins) All() (all []ClientConfig) {
	entries, _ := os.ReadDir(l.path(loginsName)) // it is missing before the first login
	for _, e := range entries {
		login, err := l.Read(loginName(e.Name()))
		if err == nil && filepath.Base(login.LoginDir()) == e.Name() { // not the dev cluster of another host
			all = append(all, login)
		}
	}
	return all
}

// Read returns a login. The error is an *Error.
func (l Logins) Read(name string) (ClientConfig, error) {
	if err := CheckClusterName(name); err != nil {
		return ClientConfig{}, err
	}
	text, err := readText(l.path(filepath.Join(loginPath(name), loginMastersName)), MaxFileBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist) && name == DevCluster:
		return ClientConfig{}, choiceError("this machine has no cluster dev: start it with `hearth dev`, " +
			"or switch with `hearth cluster use NAME`")
	case errors.Is(err, fs.ErrNotExist):
		return ClientConfig{}, choiceError("you have no login to a cluster named %s: "+
			"see `hearth cluster list`, or run `hearth login FILE`", name)
	case err != nil:
		return ClientConfig{}, choiceError("the login in %s: %v; log in again", l.Dir(name), err)
	}
	dir := l.Dir(name)
	return ClientConfig{
		Cluster: name, Masters: strings.Fields(text),
		TLS: TLS{CAFile: filepath.Join(dir, tlsCAName)}, TokenFile: filepath.Join(dir, tokenName),
	}, nil
}

// Current returns the name of the current login, or "" if there is none that this user may read.
func (l Logins) Current() string {
	target, err := os.Readlink(l.path(currentName))
	if err != nil {
		return ""
	}
	return loginName(target)
}

// Use atomically makes a login the current one.
func (l Logins) Use(name string) error {
	if _, err := l.Read(name); err != nil {
		return err
	}
	temp, link := l.path("."+currentName+rand.Text()), l.path(currentName)
	if err := os.Symlink(loginPath(name), temp); err != nil {
		return err
	}
	defer func() { _ = os.Remove(temp) }()
	err := os.Rename(temp, link)
	if errors.Is(err, syscall.EEXIST) {
		return fmt.Errorf("%s must be a symbolic link to the current login: remove that directory", link)
	}
	return err
}

// Save creates or renews a login. It copies caFile, and adds the revocation list next to it, if any. Only the user can
// read the files, and commands that run during a renewal find all of them.
//
// The login becomes current only if no other is, because scripts that are running rely on the current cluster.
func (l Logins) Save(name string, masters []string, caFile string, token model.Secret) error {
	if err := CheckClusterName(name); err != nil {
		return err
	}
	dir := l.Dir(name)
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	revoked, err := os.ReadFile(filepath.Join(filepath.Dir(caFile), tlsRevokedName))
	oldCA, _ := os.ReadFile(filepath.Join(dir, tlsCAName))
	if errors.Is(err, fs.ErrNotExist) && !slices.Equal(oldCA, ca) { // with the same CA, the stored list still applies
		err = os.Remove(filepath.Join(dir, tlsRevokedName))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if slices.Equal(oldCA, ca) { // a certificate stays revoked, even if a login file has an older list
		stored, _ := os.ReadFile(filepath.Join(dir, tlsRevokedName))
		revoked = withLists(stored, revoked)
	}
	// The masters are written last, because a login exists from then on.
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
	if current := l.Current(); current != "" && current != name {
		return nil
	}
	return l.Use(name)
}

// withLists returns the PEM text of the stored revocation lists and of more. A client rejects what any of them lists.
func withLists(stored, more []byte) []byte {
	switch {
	case len(stored) == 0:
		return more
	case bytes.Contains(stored, more):
		return stored
	}
	return slices.Concat(stored, []byte("\n"), more)
}

// Remove deletes a login, even a corrupt one. If it was current, no login is current afterwards.
func (l Logins) Remove(name string) error {
	if err := CheckClusterName(name); err != nil {
		return err
	}
	if l.Current() == name {
		return errors.Join(os.RemoveAll(l.Dir(name)), os.Remove(l.path(currentName)))
	}
	if _, err := os.Stat(l.Dir(name)); err != nil {
		return choiceError("you have no login to a cluster named %s: see `hearth cluster list`", name)
	}
	return os.RemoveAll(l.Dir(name))
}

// LoginDir returns the directory of the login that c comes from. It requires c.Cluster.
func (c *ClientConfig) LoginDir() string { return filepath.Dir(c.TLS.CAFile) }
