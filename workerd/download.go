//go:build linux

package workerd

import (
	"context"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/fetch"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// reportFetching reports to the leader that ref is waiting for a download. first is set for the
// launch's first download.
func (a *agent) reportFetching(ctx context.Context, ref model.ExecutorRef, first bool, kill context.CancelCauseFunc) {
	// The leader's deadline is longer for LAUNCHING than for an unreported placement.
	_ = a.do(ctx, func() { a.table.Fetching(ref) })
	if first {
		a.background.Go(func() { a.watchKill(ctx, ref, kill) })
	}
}

// watchKill calls kill when the executor is killed.
func (a *agent) watchKill(ctx context.Context, ref model.ExecutorRef, kill context.CancelCauseFunc) {
	tick := time.NewTicker(fetchKillPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		killed := false
		if a.do(ctx, func() { killed = a.table.Killed(ref) }) != nil {
			return
		}
		if killed {
			kill(reconcile.ErrKilledDuringFetch)
			return
		}
	}
}

// proceed reports whether to start ref now that its downloads are complete.
func (a *agent) proceed(ctx context.Context, ref model.ExecutorRef) bool {
	now := false
	err := a.do(ctx, func() { now = a.table.Proceed(ref) })
	return err == nil && now
}

// startArtifacts downloads a driver's artifacts and then starts it. It holds no start slot while
// downloading, so other launches proceed.
func (a *agent) startArtifacts(e reconcile.Effect) {
	late := context.WithoutCancel(a.backgroundCtx)
	ctx, cancel := context.WithTimeoutCause(a.backgroundCtx, fetch.ArtifactTimeout, fetch.ErrArtifactTimeout)
	defer cancel()
	ctx, kill := context.WithCancelCause(ctx)
	defer kill(nil)
	paths := make([]string, 0, len(e.Launch.Spec.Artifacts))
	watched := false
	for _, x := range e.Launch.Spec.Artifacts {
		fetched, end := context.WithCancel(ctx)
		path, release, err := a.artifacts.Artifact(ctx, x, func() {
			a.reportFetching(ctx, e.Ref, !watched, kill)
			watched = true
			a.background.Go(func() { a.reportProgress(fetched, e.Ref, x) })
		})
		end()
		if err != nil {
			a.startFailed(late, e.Ref, err)
			return
		}
		defer release()
		paths = append(paths, path)
	}
	if !a.proceed(late, e.Ref) {
		return
	}
	req, err := a.launcher.Prepare(e.Launch, a.masters.List())
	if err == nil {
		err = workdir.PlaceArtifacts(req.Stdout, e.Launch.Spec.Artifacts, paths)
	}
	if err != nil {
		a.startFailed(late, e.Ref, err)
		return
	}
	a.start(a.backgroundCtx, preparedStart{Effect: e, prepared: &req})
}

// reportProgress reports download progress every progressInterval, which extends the leader's launch
// deadline. A stalled download is not reported; the cache times it out.
func (a *agent) reportProgress(ctx context.Context, ref model.ExecutorRef, x model.Artifact) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	var reported int64
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		got, size := a.artifacts.Progress(x.SHA256)
		if got == reported {
			continue
		}
		reported = got
		if a.do(ctx, func() { a.table.FetchProgress(ref, fetchingText(x.Name, got, size)) }) != nil {
			return
		}
	}
}

// fetchingText formats download progress for users. size is 0 if unknown.
func fetchingText(name string, got, size int64) string {
	if size > got {
		return fmt.Sprintf("fetching artifact %s: %d of %d bytes received", name, got, size)
	}
	return fmt.Sprintf("fetching artifact %s: %d bytes received", name, got)
}
