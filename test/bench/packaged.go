package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/cmd/localcluster"
)

// issueCertificates creates a directory NAME-tls for each daemon and for the user. $0 is hearth.
const issueCertificates = `"$0" operator ca init ca
for name in master-1 master-2 master-3 worker-1 client-1; do
	"$0" operator ca issue "${name%-*}"/$name --san 127.0.0.1 --out $name-tls
done`

// createToken gives the user a token. The name has no Unix account, which is the slower case: each
// process then needs a mount namespace.
const createToken = `"$0" operator token create --role submitter --user bench-user --out client-1-tls/token`

// packagedKeys sets what has no flag. Masters ignore it.
const packagedKeys = "HEARTH_CONFIG_WORKER_SANDBOX=true"

// prepareSecurity creates the certificates of a packaged cluster.
func (c *cluster) prepareSecurity(ctx context.Context) error {
	if err := os.Chmod(c.dir, 0o711); err != nil { //nolint:gosec // work runs here as another user
		return fmt.Errorf("open the data directory to other users: %w", err)
	}
	return c.script(ctx, issueCertificates)
}

// packagedArgs returns the flags that, with packagedKeys, set a daemon up as the files in deploy do.
func (c *cluster) packagedArgs(name, role string) []string {
	args := []string{"--tls-dir", filepath.Join(c.dir, name+"-tls")}
	if role == "master" {
		return append(args, "--tokens", "required")
	}
	return append(args, "--run-as", "nobody", "--work-dir", filepath.Join(c.dir, name+"-work"))
}

// clientEnv returns the environment of hearth commands. On a packaged cluster they use the named
// certificate.
func (c *cluster) clientEnv(name string) []string {
	env := append(localcluster.CleanEnv(c.env), "HEARTH_MASTERS="+strings.Join(c.grpc, ","))
	if c.packaged {
		env = append(env, "HEARTH_TLS_DIR="+filepath.Join(c.dir, name+"-tls"))
	}
	return env
}

// script runs a shell script as an operator, in the cluster's directory.
func (c *cluster) script(ctx context.Context, text string, args ...string) error {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", text, c.exe}, args...)...)
	cmd.Dir, cmd.Env = c.dir, c.clientEnv("master-1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w: %s", text, err, out)
	}
	return nil
}
