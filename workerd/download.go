//go:build linux

package workerd

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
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

// startArtifacts downloads a process's artifacts and then starts it. It holds no start slot while
// downloading, so other launches proceed.
func (a *agent) startArtifacts(e preparedStart) {
	late := context.WithoutCancel(a.backgroundCtx)
	ctx, cancel := context.WithTimeoutCause(a.backgroundCtx, fetch.ArtifactTimeout, fetch.ErrArtifactTimeout)
	defer cancel()
	ctx, kill := context.WithCancelCause(ctx)
	defer kill(nil)
	artifacts := e.Launch.Spec.Artifacts
	var current atomic.Pointer[model.Artifact] // nil while the files are copied
	preparing, prepared := context.WithCancel(ctx)
	defer prepared()
	a.background.Go(func() { a.reportProgress(preparing, e.Launch, &current) })
	paths := make([]string, 0, len(artifacts))
	watched := false
	for _, x := range artifacts {
		current.Store(&x)
		path, release, err := a.fetchArtifact(ctx, e, x, func() {
			a.reportFetching(ctx, e.Ref, !watched, kill)
			watched = true
		})
		if err != nil {
			a.startFailed(late, e.Ref, err)
			return
		}
		defer release()
		paths = append(paths, path)
	}
	current.Store(nil)
	if !a.proceed(late, e.Ref) {
		return
	}
	req, err := a.launcher.Prepare(e.Launch, e.user, a.masters.List())
	if err == nil {
		a.placed.Store(e.Ref, artifacts)
		err = workdir.PlaceArtifacts(req.Stdout, artifacts, paths)
	}
	prepared()
	if err != nil {
		a.startFailed(late, e.Ref, err)
		return
	}
	e.prepared = &req
	a.start(a.backgroundCtx, e)
}

func (a *agent) fetchArtifact(ctx context.Context, e preparedStart, x model.Artifact, fetching func()) (string, func(), error) {
	o := e.Launch
	owner := fetch.Owner{Name: o.Owner, Open: e.user.Open, Dial: a.dialAs(e.user), Env: launch.ParseEnv(a.launcher.Environ)}
	if !x.Uploaded() {
		return a.artifacts.Artifact(ctx, x, owner, fetching)
	}
	return a.artifacts.Upload(ctx, x, owner, fetch.Masters{Addrs: a.masters.List, Dial: a.masterDial, Ref: o.Ref, Secret: o.Secret}, fetching)
}

// removeArtifacts removes a finished process's copies, which would let a job array fill the disk. The
// copies of a process that was adopted after a restart stay until its directory is pruned.
func (a *agent) removeArtifacts(ref model.ExecutorRef) {
	placed, _ := a.placed.LoadAndDelete(ref)
	if list, ok := placed.([]model.Artifact); ok {
		a.background.Go(func() {
			if err := a.dir.RemoveArtifacts(ref, list); err != nil {
				a.log.Debug("failed to remove artifacts", "executor", ref.String(), "err", err)
			}
		})
	}
}

// reportProgress reports progress every progressInterval, which extends the leader's launch deadline.
// Verifying and copying large files count as progress, but a stalled download does not.
func (a *agent) reportProgress(ctx context.Context, o *wire.LaunchRequest, current *atomic.Pointer[model.Artifact]) {
	for reported := ""; retry.Sleep(ctx, progressInterval) == nil; {
		text := "copying artifacts"
		if x := current.Load(); x != nil {
			got, size, inFlight := a.artifacts.Progress(*x, o.Owner)
			text = fetchingText(x.Name, got, size)
			if !inFlight {
				text = "verifying artifact " + x.Name
			} else if got == 0 || text == reported {
				continue
			}
		}
		reported = text
		if a.do(ctx, func() { a.table.FetchProgress(o.Ref, text) }) != nil {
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
