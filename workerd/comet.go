//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/workerd/reconcile"
)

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
	if comet.ModeOf(l.request.Spec.SparkProperties) != comet.Optional {
		return fmt.Errorf("cannot fetch Comet (set HTTPS_PROXY or spark.maven_repository on the workers): %w", err)
	}
	l.log.Warn("failed to fetch Comet; set HTTPS_PROXY or spark.maven_repository", "err", err)
	l.request = new(*l.request)
	l.request.Spec.SparkProperties = maps.Clone(l.request.Spec.SparkProperties)
	l.request.Spec.SparkProperties[comet.ReasonProperty] = "the driver's worker could not fetch Comet (see its log)"
	return nil
}
