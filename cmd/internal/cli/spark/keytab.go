package spark

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// localKeytab is the file of --keytab, which reaches the driver as a secret. The zero value is no file.
type localKeytab struct {
	secret string
	data   []byte
}

// takeKeytab replaces the path of a local keytab in props with the name of the secret that store creates.
func takeKeytab(props map[string]string) (localKeytab, error) {
	const olderName = "spark.yarn.keytab"
	path := strings.TrimSpace(cmp.Or(props[sparkconf.Keytab], props[olderName]))
	secrets, _ := model.ParseSecrets(props[model.SparkSecretsProperty]) // the spec reports the error
	isStored := secrets[sparkconf.Keytab] != ""
	if path != "" && isStored {
		return localKeytab{}, fmt.Errorf("--keytab: the job also has a secret for %s; remove one of them",
			sparkconf.Keytab)
	}
	if path == "" || strings.HasPrefix(path, "local:") {
		return localKeytab{}, nil
	}
	path = strings.TrimPrefix(strings.TrimPrefix(path, "file://"), "file:")
	data, err := usertext.ReadFileBytes(path, model.MaxSecretBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return localKeytab{}, fmt.Errorf("--keytab: %s is not on this machine; name a stored keytab with --secret "+
			"%s=NAME, or one on the workers as local:PATH", path, sparkconf.Keytab)
	case err != nil:
		return localKeytab{}, submit.WrapFlag("--keytab", err)
	case !model.IsKeytab(data):
		return localKeytab{}, fmt.Errorf("--keytab: %s is not a keytab; check it with `klist -k`, and copy it as a "+
			"binary file", path)
	}
	// A name from the content keeps two keytabs apart. Others can see it, so the hash is slower than the one with which
	// Kerberos derives keys from a password.
	const iterations, nameBytes = 100_000, 8
	digest, err := pbkdf2.Key(sha256.New, string(data), []byte(sparkconf.Keytab), iterations, nameBytes)
	if err != nil {
		return localKeytab{}, err
	}
	k := localKeytab{secret: fmt.Sprintf("keytab-%x", digest), data: data}
	delete(props, sparkconf.Keytab)
	delete(props, olderName)
	return k, addSecrets(props, []string{sparkconf.Keytab + "=" + k.secret})
}

// store creates the secret, or sets it to the same value again.
func (k localKeytab) store(ctx context.Context, c *cmdutil.Session) error {
	if k.data == nil {
		return nil
	}
	if !c.Config.TLS.Enabled() {
		return cmdutil.Usagef("--keytab needs a cluster with TLS, because the keytab and the executors' tokens would " +
			"cross the network unencrypted")
	}
	if err := c.SetSecret(ctx, k.secret, model.Secret(k.data)); err != nil {
		return fmt.Errorf("store the keytab as a secret: %w", err)
	}
	return nil
}

// checkPrincipal refuses a job that would fail for lack of a principal, possibly at night.
func checkPrincipal(spec *model.JobSpec) error {
	if spec.RequiredSecrets()[sparkconf.Keytab] != "" && spec.SparkProperties[sparkconf.Principal] == "" {
		return cmdutil.Usagef("a keytab needs --principal, such as etl@EXAMPLE.ORG; `klist -k KEYTAB` lists them")
	}
	return nil
}

// storeConnectKeytab stores the keytab in the properties of a Spark Connect server. The principal may be among the
// user's saved properties, so only the server can tell that it is missing.
func storeConnectKeytab(ctx context.Context, c *cmdutil.Session, props map[string]string) error {
	k, err := takeKeytab(props)
	if err != nil {
		return cmdutil.Usagef("%v", err)
	}
	return k.store(ctx, c)
}
