package login

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
)

// confirmCA asks the user before the stored login with this name gets the CA file of next instead of its own.
//
// Any difference counts. A cluster's name, ID, addresses and CA certificate are public, so an attacker's file that
// has our CA beside his own looks exactly like the first step of a rotation. The files are compared as bytes, because
// Python and Java read them too, and accept PEM blocks that Go skips.
func (f *loginFlags) confirmCA(s cmdutil.Streams, name string, next config.ClientConfig) error {
	if f.forDev || f.confirmed == name {
		return nil
	}
	old, err := config.FindLogins(s.Env).Read(name)
	if err != nil || sameCA(old, next) {
		return nil //nolint:nilerr // there is no login to protect
	}
	ca, err := os.ReadFile(next.TLS.CAFile)
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	_, _ = fmt.Fprintf(s.Err, `hearth: warning: this login has another CA than your stored login %s.
Whoever holds the new CA's key could read all that you send to %[1]s, including secrets.
Continue only if your operator has announced a new CA with this checksum.
  sha256sum of ca.pem: %x
  masters:             %s
`, name, sha256.Sum256(ca), safetext.Line(strings.Join(next.Masters, ",")))
	if err := cmdutil.Confirm(s, f.yes, "login", "Replace the CA of "+name+"?"); err != nil {
		return err
	}
	f.confirmed = name
	return nil
}

// confirmUser asks the user before the stored login with this name becomes that of another user. A colleague could
// otherwise send a file with the cluster's real CA and his own token, and get the next secret that is stored.
func (f *loginFlags) confirmUser(s cmdutil.Streams, name string, l candidate) error {
	if f.forDev || f.madeToken || !l.isFile {
		return nil
	}
	old, next := loginfile.ReadProfile(config.FindLogins(s.Env).Dir(name)).User, l.profile.User
	if old == "" || old == next {
		return nil
	}
	_, _ = fmt.Fprintf(s.Err, `hearth: warning: this login is for %q, but your stored login %s is for %q.
Whoever else can log in as %[1]q could read your secrets and jobs. To keep both logins, add --cluster NAME.
`, next, name, old)
	return cmdutil.Confirm(s, f.yes, "login", "Replace the user of "+name+"?")
}

func sameCA(a, b config.ClientConfig) bool {
	first, errA := os.ReadFile(a.TLS.CAFile)
	second, errB := os.ReadFile(b.TLS.CAFile)
	return errA == nil && errB == nil && bytes.Equal(first, second)
}
