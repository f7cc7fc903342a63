//go:build linux

package workerd

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/workdir"
)

// accounts resolves the Unix accounts under which work runs, and checks that none can read the worker's key files.
// It returns nil if all work runs as the worker's own user.
func (c Config) accounts(ctx context.Context, binary string) (*account.Accounts, error) {
	private := c.PrivateFiles
	if c.OwnerAccounts && c.Spark.SecretFile != "" {
		private = append(slices.Clip(private), c.Spark.SecretFile)
	}
	return account.Config{
		PerOwner: c.OwnerAccounts, RunAs: c.RunAs, MinUID: c.MinUID, DataDir: c.DataDir, WorkDir: c.WorkDir,
		Binary: binary, Scripts: slices.Sorted(maps.Values(c.Discovery)), PrivateFiles: private, PassEnv: c.PassEnv,
	}.Resolve(ctx)
}

// openAccounts is the startup step that decides under which Unix accounts work runs, and warns of what this host
// cannot provide for them. It must run before anything is written to paths that a job might control.
func (w *Worker) openAccounts(ctx context.Context, p *parts) (err error) {
	p.accounts, err = w.cfg.accounts(ctx, w.deps.ExecutorExe[0])
	if err != nil {
		return err
	}
	if w.cfg.Sandbox {
		if err := p.accounts.EnableSandbox(); err != nil {
			w.log.Warn("cannot fully apply worker.sandbox", "missing_capability", model.CapabilitySandbox, "err", err)
		}
	}
	if p.accounts == nil { // all work runs as the worker's user
		return nil
	}
	if w.cfg.OwnerAccounts {
		w.log.Info("executors and drivers run as their owners", "min_uid", w.cfg.MinUID)
	} else {
		w.log.Info("executors and drivers run as another user", "user", w.cfg.RunAs)
	}
	if names := p.accounts.Withheld(w.deps.Environ); len(names) > 0 {
		w.log.Info("withholding variables or their credentials from jobs; worker.pass_env passes them",
			"names", strings.Join(names, ","))
	}
	if err := p.accounts.CheckPasswd(); err != nil {
		w.log.Warn("Spark will fail for users without a Unix account; "+
			"give the worker CAP_SYS_ADMIN or create the accounts", "err", err)
	}
	return w.prepareForAccounts(p)
}

// jobEnviron returns what processes inherit from the worker's environment.
func (w *Worker) jobEnviron(p *parts) []string {
	return launcher.WithDefaultLocale(p.accounts.Environ(w.deps.Environ), w.cfg.PassEnv)
}

// prepareForAccounts creates the directories so that jobs of other accounts cannot control them.
func (w *Worker) prepareForAccounts(p *parts) error {
	if p.accounts == nil {
		return nil
	}
	if err := workdir.CheckNotSquashed(w.cfg.WorkDir); err != nil {
		return err
	}
	if err := errors.Join(p.accounts.MkdirTrusted(w.cfg.WorkDir), datadir.Prepare(w.cfg.DataDir)); err != nil {
		return err
	}
	// Check again: in a world-writable parent, a user could have created a directory first.
	return p.accounts.CheckPaths()
}

// admitAccounts lets other accounts traverse the work directory, or tells it that there are none.
func admitAccounts(p *parts) error {
	if p.accounts == nil {
		p.dir.RunAsWorker()
		return nil
	}
	return os.Chmod(p.dir.Path(), account.TraverseMode)
}
