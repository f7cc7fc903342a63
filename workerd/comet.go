//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/workerd/reconcile"
)

// cometRetryDelay is how long a worker does not offer Comet after it has failed to fetch it. The leader meanwhile
// places executors elsewhere, and leaves out an operator's default, so that jobs do not wait for a download in vain.
const cometRetryDelay = 5 * time.Minute

// fetchComet installs Comet for the first process that needs it. If that fails, a driver that has Comet only by an
// operator's default runs without it.
func (l *launching) fetchComet(ctx context.Context) error {
	jar, missing := l.launcher.MissingComet(l.request)
	if !missing {
		return nil
	}
	install := func(_ context.Context, _ model.Artifact, cached string) error {
		return l.launcher.InstallComet(cached)
	}
	err := l.fetch(ctx, []model.Artifact{jar}, install)
	if err == nil || ctx.Err() != nil || errors.Is(err, reconcile.ErrKilledDuringFetch) {
		return err
	}
	l.cometRetryAt.Store(new(time.Now().Add(cometRetryDelay)))
	if comet.ModeOf(l.request.Spec.SparkProperties) != comet.Optional {
		return cometFetchError(l.request.Spec.Spark, err)
	}
	l.log.Warn("failed to fetch Comet; set HTTPS_PROXY or spark.maven_repository", "err", err)
	l.request = new(*l.request)
	l.request.Spec.SparkProperties = maps.Clone(l.request.Spec.SparkProperties)
	l.request.Spec.SparkProperties[comet.ReasonProperty] = "the driver's worker could not fetch Comet (see its log)"
	return nil
}

// cometFetchError blames the worker if the process is an executor, whose driver has Comet already.
func cometFetchError(app *model.SparkSpec, cause error) error {
	err := fmt.Errorf("cannot fetch Comet (set HTTPS_PROXY or spark.maven_repository on the workers): %w", cause)
	if comet.OutcomeOf(app).Version == "" {
		return err
	}
	return fmt.Errorf("%w %s: %w", errCapabilityLost, comet.Capability, err)
}

// withdrawComet removes Comet's labels if a fetch has failed recently.
func (a *agent) withdrawComet(labels map[string]string) {
	retryAt := a.cometRetryAt.Load()
	if retryAt != nil && time.Now().Before(*retryAt) {
		delete(labels, comet.Capability)
		delete(labels, comet.CapabilityOf(comet.Version))
	}
}
