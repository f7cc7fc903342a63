//go:build linux

package python

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/reconcile"
)

// maxNamedPackages leaves room for the fix in the text of SupplementFailure.
const maxNamedPackages = 3

func failurePath(dataDir, release string) string {
	return filepath.Join(dataDir, "missing-packages-"+release+".json")
}

// SaveFailure records in a worker's data directory which packages could not be installed for a release of Spark.
// Without names, it removes that record. The worker reports the record, also if "hearth cluster install" has written
// it. Calls for one release must not be concurrent.
func SaveFailure(dataDir, release string, names []string) error {
	if len(names) > 0 {
		return statefile.Write(failurePath(dataDir, release), names)
	}
	err := os.Remove(failurePath(dataDir, release))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *Builder) saveFailure(release string, names []string) {
	b.saving.Lock()
	defer b.saving.Unlock()
	if err := SaveFailure(b.DataDir, release, names); err != nil {
		b.Log.Warn("failed to record which of PySpark's packages are missing", "err", err)
	}
}

// failedPackages returns the names from SaveFailure. It ignores a corrupt record, which the next build replaces.
func (b *Builder) failedPackages(release string) (names []string) {
	_ = statefile.Read(failurePath(b.DataDir, release), &names)
	return names
}

// recordSupplement stores the result of a build for SupplementFailure. It ignores a failure that the job has caused.
func (b *Builder) recordSupplement(release string, names []string, err error) {
	switch {
	case err == nil:
		b.saveFailure(release, nil)
	case interrupted(err), errors.Is(err, reconcile.RequirementsError{Err: errJobTooSmall}):
	default:
		// uv's message stays out of the record, whose text every viewer can read.
		b.Log.Warn("cannot install the packages that PySpark needs", "spark", release, "err", err)
		b.saveFailure(release, names)
	}
}

// AddsPackages reports whether the worker tries to add the packages that PySpark needs.
func (b *Builder) AddsPackages() bool {
	return b.HasUV() && !b.Tool.OmitSparkPackages && len(b.Sparks) > 0
}

// SupplementFailure names the packages that could not be added for PySpark, and the fix. It returns "" once a later
// build for that release of Spark has succeeded, or the host has the packages. It reads the data directory.
func (b *Builder) SupplementFailure() string {
	for _, in := range b.Sparks {
		if names := b.failedPackages(in.Version); len(names) > 0 {
			return fmt.Sprintf("%s for Spark %s: the worker could not install them "+
				"(see its log), so jobs still run there, but Python UDFs may fail; run `hearth cluster install` with "+
				"https_proxy set, pass --python-index to `hearth cluster renew`, or install them on the host",
				model.JoinFirst(names, maxNamedPackages), in.Version)
		}
	}
	return ""
}

// RetrySupplements repeats the build for each release of Spark that has a recorded failure, so that the report ends
// without a job. It blocks for up to supplementTimeout per release, and starts no process if nothing has failed.
// It uses only the RunBuild method of agent.
func (b *Builder) RetrySupplements(ctx context.Context, agent Agent) {
	for _, in := range b.Sparks {
		if len(b.failedPackages(in.Version)) == 0 {
			continue
		}
		if err := b.retrySupplement(ctx, agent, in); err != nil && !interrupted(err) {
			b.Log.Warn("cannot list the packages of the host's Python", "spark", in.Version, "err", err)
		}
	}
}

// retrySupplement builds under the account of unverified work. It discards the environment, because owners share none.
func (b *Builder) retrySupplement(ctx context.Context, agent Agent, in *launch.Installation) error {
	ctx, cancel := context.WithTimeoutCause(ctx, supplementTimeout, errSupplementTimeout)
	defer cancel()
	user, err := b.Accounts.For(ctx, "")
	if err != nil {
		return err
	}
	host := pythonOf(in, user)
	if host.Path == "" {
		return errors.New("found no interpreter")
	}
	request := &wire.LaunchRequest{Cores: 1}
	request.Spec.Command.Env = host.Env
	p := &preparation{builder: b, Launch: Launch{Request: request, User: user, Agent: agent}}
	missing, err := p.findMissing(ctx, host)
	if err != nil {
		return err
	}
	names := uv.MissingNames(missing)
	if len(names) > 0 {
		defer b.Cache.signalGrowth()
		err = p.runUV(ctx, b.Tool.Supplement(host.Path, missing), func(*build) error { return nil })
	}
	b.recordSupplement(host.Release, names, err)
	return nil
}
