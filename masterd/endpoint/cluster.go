package endpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
)

// ClusterService serves application, worker and operator requests.
type ClusterService struct {
	ID        model.MasterID
	Addr      string // advertised gRPC address
	Node      Node
	View      func() *fsm.View
	Views     *Views
	Committer *Committer
	Leader    Leader
	Hub       *watch.Hub
	Gossip    Gossip
	Uploads   Uploads
	Archive   Archive
	Conn      func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Log       hclog.Logger
	// RaiseFeatureLevel returns the new level. Only the leader may call it.
	RaiseFeatureLevel func(context.Context) (uint32, error)
}

var _ rpc.ClusterService = (*ClusterService)(nil)

// RegisterApp commits an application.
func (s *ClusterService) RegisterApp(ctx context.Context, call rpc.CallInfo, spec model.AppSpec) (api.RegisterAppResponse, error) {
	if err := spec.Validate(); err != nil {
		return api.RegisterAppResponse{}, err
	}
	cmd, err := registerCommand(call, spec)
	if err != nil {
		return api.RegisterAppResponse{}, err
	}
	if err := checkUploads(ctx, s.Uploads, spec.Artifacts); err != nil {
		return api.RegisterAppResponse{}, err
	}
	res, err := s.Committer.commit(ctx, call, cmd)
	if err != nil {
		return api.RegisterAppResponse{}, err
	}
	return api.RegisterAppResponse{App: res.App, Token: res.Token, Index: res.Index, LeaderAddr: s.Addr}, nil
}

func registerCommand(call rpc.CallInfo, spec model.AppSpec) (*replogv1.Command, error) {
	if err := model.ValidRequestID(call.RequestID); err != nil {
		return nil, err
	}
	spec.User = userOf(call, spec.User)
	// Masters dial PeerHost, so only a master's Spark gateway may choose it.
	if spec.Spark != nil && call.CertRole != "" && call.CertRole != tlsconf.RoleMaster {
		spec.Spark = spec.Spark.Clone()
		spec.Spark.PeerHost = call.From
	}
	spec.RequireCapabilities()
	if err := spec.Validate(); err != nil {
		return nil, fmt.Errorf("register application %q: %w", spec.Name, err)
	}
	return &replogv1.Command{
		Kind: &replogv1.Command_RegisterApp{RegisterApp: &replogv1.RegisterApp{
			Spec: codec.SpecToProto(spec), Token: command.NewSecret(),
		}},
	}, nil
}

// FinishApp terminates an application at its driver's request.
func (s *ClusterService) FinishApp(ctx context.Context, call rpc.CallInfo, req api.FinishAppRequest) error {
	if !req.State.Terminal() || req.State == model.AppKilled {
		return fmt.Errorf("%w: final state %q must be %s, %s or %s",
			model.ErrInvalid, req.State, model.AppFinished, model.AppFailed, model.AppUnknown)
	}
	if req.Token == "" {
		return fmt.Errorf("%w: finishing application %s needs its session token", model.ErrUnauthenticated, req.App)
	}
	cmd := command.FinishApp(req.App, req.State, model.RedactText(model.TrimText(req.Reason, model.MaxReasonBytes)), req.ExitCode)
	cmd.GetFinishApp().Token = req.Token.Reveal()
	_, err := s.Committer.commit(ctx, call, cmd)
	return err
}

// KillApp terminates an application as KILLED.
func (s *ClusterService) KillApp(ctx context.Context, call rpc.CallInfo, app model.AppID, reason string) error {
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_KillApp{KillApp: &replogv1.KillApp{
		App: string(app), Reason: killReason(call, reason),
	}}})
	return err
}

// KillExecutors kills executors of an application.
func (s *ClusterService) KillExecutors(ctx context.Context, call rpc.CallInfo, req api.KillExecutorsRequest) error {
	_, err := s.Committer.commit(ctx, call, command.KillExecutors(req.App, req.Executors, killReason(call, req.Reason)))
	return err
}

// SetTargets sets the target executor count of the given profiles.
func (s *ClusterService) SetTargets(ctx context.Context, call rpc.CallInfo, req api.SetTargetsRequest) error {
	cmd := &replogv1.SetTargets{App: string(req.App), Token: req.Token.Reveal(), SetExcluded: req.SetExcluded}
	for _, id := range req.Excluded {
		cmd.Excluded = append(cmd.Excluded, string(id))
	}
	for _, id := range slices.Sorted(maps.Keys(req.Totals)) {
		cmd.Totals = append(cmd.Totals, &replogv1.ProfileCount{Id: int32(id), Count: int32(req.Totals[id])})
	}
	for _, id := range slices.Sorted(maps.Keys(req.Profiles)) {
		cmd.Profiles = append(cmd.Profiles, &replogv1.NumberedProfile{Id: int32(id), Profile: codec.ProfileToProto(req.Profiles[id])})
	}
	for _, id := range req.Kill {
		cmd.Kill = append(cmd.Kill, int32(id))
	}
	_, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: cmd}})
	return err
}

// Staleness returns the current leader and the local replica's lag.
func (s *ClusterService) Staleness(context.Context) (api.Staleness, error) {
	return s.Views.staleness(s.View()), nil
}

// Status describes the cluster from the local replica.
func (s *ClusterService) Status(ctx context.Context) (api.ClusterView, error) {
	return s.Views.Cluster(readerOf(ctx))
}

// Apps lists applications from this replica.
func (s *ClusterService) Apps(ctx context.Context, req api.AppsRequest) (api.AppsResponse, error) {
	v, who := s.View(), readerOf(ctx)
	r := api.AppsResponse{Staleness: s.Views.staleness(v)}
	v.ActiveApps(func(a *model.App) bool {
		r.Apps = append(r.Apps, s.Views.appView(v, a, who))
		return true
	})
	if req.Ended {
		v.EndedApps(func(a *model.App) bool {
			r.Apps = append(r.Apps, s.Views.appView(v, a, who))
			return true
		})
	}
	return r, nil
}

// App describes one application. A strong read requires the leader to confirm its quorum first.
func (s *ClusterService) App(ctx context.Context, req api.AppRequest) (api.AppView, error) {
	if req.Strong {
		if !s.Leader.Leading() {
			return api.AppView{}, s.Leader.NotLeader()
		}
		if err := s.Node.VerifyLeader(ctx); err != nil {
			return api.AppView{}, fmt.Errorf("verify leadership: %w", err)
		}
	}
	v := s.View()
	a, err := findApp(v, req.ID)
	if err != nil {
		return api.AppView{}, err
	}
	return s.Views.appDetail(v, a, readerOf(ctx)), nil
}

// findApp resolves a full ID or a unique prefix. Only a full ID matches in the history.
func findApp(v *fsm.View, id string) (*model.App, error) {
	a, err := appOrEvicted(v, model.AppID(id))
	if err == nil || id == "" {
		return a, err
	}
	ids := v.AppByPrefix(id)
	switch {
	case len(ids) == 0:
		return nil, err
	case len(ids) > 1:
		return nil, fmt.Errorf("%w: prefix %q matches %d applications, including %s and %s: use a longer prefix", model.ErrInvalid, id, len(ids), ids[0], ids[1])
	}
	return appOrEvicted(v, ids[0])
}

// Workers lists workers from this replica.
func (s *ClusterService) Workers(context.Context) (api.WorkersResponse, error) {
	v := s.View()
	return api.WorkersResponse{Staleness: s.Views.staleness(v), Workers: s.Views.workerViews(v)}, nil
}

// WaitApp blocks until the application changes or terminates.
func (s *ClusterService) WaitApp(ctx context.Context, req api.WaitAppRequest) (api.AppView, error) {
	return awaitChange(ctx, s.Hub, req.App, func() (api.AppView, bool, error) {
		v := s.View()
		a, err := appOrEvicted(v, req.App)
		if err != nil || !a.State.Terminal() && a.ChangeIndex <= req.After {
			return api.AppView{}, false, err
		}
		return s.Views.appDetail(v, a, readerOf(ctx)), true, nil
	})
}

// awaitChange calls check now and after each change of an application or driver, until it is done or
// fails.
func awaitChange[T any](ctx context.Context, hub *watch.Hub, id model.AppID, check func() (result T, done bool, err error)) (T, error) {
	wake, unwatch := hub.WatchApp(id)
	defer unwatch()
	for {
		result, done, err := check()
		if done || err != nil {
			return result, err
		}
		select {
		case <-ctx.Done():
			return result, ctx.Err()
		case <-wake:
		}
	}
}

// ReadLog streams an executor's output; see fetchLog. With Follow, it waits for the executor to
// launch. The caller needs read access, which is checked again before each chunk.
func (s *ClusterService) ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	return s.readLogAs(ctx, readerOf(ctx), req, send)
}

func (s *ClusterService) readLogAs(ctx context.Context, who api.Reader, req api.LogRequest, send func(api.LogChunk) error) error {
	if req.Stream != api.LogStdout && req.Stream != api.LogStderr {
		who.Groups = nil // Spark's event log contains the environment
	}
	wake, unwatch := s.Hub.WatchApp(req.Ref.App)
	defer unwatch()
	for {
		v := s.View()
		err := s.readLog(ctx, v, who, req, func(c api.LogChunk) error {
			if err := s.Views.authorizeRead(v, who, "logs", req.Ref.App); err != nil {
				return err
			}
			return send(c)
		})
		if !errors.Is(err, model.ErrNotFound) || !unlaunched(v, req.Ref) {
			return err
		}
		if !req.Follow {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-wake:
		}
	}
}

// unlaunched reports whether the worker may not know the executor yet.
func unlaunched(v *fsm.View, ref model.ExecutorRef) bool {
	e, ok := v.Executor(ref)
	return ok && (e.State == model.ExecutorPlaced || e.State == model.ExecutorLaunching)
}

func (s *ClusterService) readLog(ctx context.Context, v *fsm.View, who api.Reader, req api.LogRequest, send func(api.LogChunk) error) error {
	// Once work has left the history, its owner is unknown, and only operators may read the archive.
	if !wasPlaced(v, req.Ref) && who.Role != model.RoleOperator {
		return fmt.Errorf("%w: executor %s", model.ErrNotFound, req.Ref)
	}
	if err := s.Views.authorizeRead(v, who, "logs", req.Ref.App); err != nil {
		return err
	}
	return s.fetchLog(ctx, req, send)
}

// wasPlaced reports whether the state shows that a process exists or has existed.
func wasPlaced(v *fsm.View, ref model.ExecutorRef) bool {
	var next model.ExecutorID
	if a, err := appOrEvicted(v, ref.App); err == nil {
		next = a.NextExecutor
	} else if d, err := driverOrEvicted(v, model.DriverID(ref.App)); err == nil {
		next = d.Ref().Executor
	}
	_, recorded := executorOrLast(v, ref)
	return recorded || ref.Executor >= 0 && ref.Executor < next
}

// How long one source of a log may be silent before a read does without it.
const (
	logSourceTimeout = 4 * time.Second
	// doubtfulSourceTimeout applies if the worker is unknown or not up.
	doubtfulSourceTimeout = time.Second
)

// fetchLog streams a log from its worker or, failing that, from the archive. It does not authorize.
func (s *ClusterService) fetchLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	v, begun, timeout := s.View(), false, doubtfulSourceTimeout
	var worker model.WorkerID
	if e, recorded := executorOrLast(v, req.Ref); recorded {
		if unlaunched(v, req.Ref) || req.Follow && !e.State.Terminal() {
			return s.readFromWorkers(ctx, v, req, send)
		}
		worker = e.Worker
	}
	if w, ok := v.Worker(worker); ok && w.State.Up() {
		timeout = logSourceTimeout
	}
	deliver := func(c api.LogChunk) error {
		begun = true
		return send(c)
	}
	silent, err := readUnlessSilent(ctx, timeout, deliver, func(ctx context.Context, send func(api.LogChunk) error) error {
		return s.readFromWorkers(ctx, v, req, send)
	})
	if err == nil && !silent || begun || ctx.Err() != nil {
		return err // the client resumes
	}
	switch archiveErr := s.Archive.Read(ctx, req, worker, deliver); {
	case begun || archiveErr == nil:
		return archiveErr
	case silent: // the worker may only be slow
		return s.readFromWorkers(ctx, v, req, send)
	case !wasPlaced(v, req.Ref):
		return err
	case errors.Is(archiveErr, model.ErrNotFound):
		return fmt.Errorf("%w; the archive has none either: the process wrote nothing, or its output has expired or was never sent", err)
	default:
		return archiveErr
	}
}

// readUnlessSilent cancels read unless it sends a chunk or returns within timeout.
func readUnlessSilent(
	ctx context.Context, timeout time.Duration, send func(api.LogChunk) error, read func(context.Context, func(api.LogChunk) error) error,
) (silent bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	inTime := sync.OnceValue(time.AfterFunc(timeout, cancel).Stop)
	err = read(ctx, func(c api.LogChunk) error {
		if !inTime() {
			return context.Canceled
		}
		return send(c)
	})
	return !inTime(), err
}

func (s *ClusterService) readFromWorkers(ctx context.Context, v *fsm.View, req api.LogRequest, send func(api.LogChunk) error) error {
	e, recorded := executorOrLast(v, req.Ref)
	if !recorded {
		if a, err := appOrEvicted(v, req.Ref.App); err == nil && wasPlaced(v, req.Ref) {
			return s.searchLog(ctx, v, a, req, send)
		}
		return fmt.Errorf("%w: executor %s", model.ErrNotFound, req.Ref)
	}
	w, ok := v.Worker(e.Worker)
	if !ok || w.State.Gone() {
		return fmt.Errorf("%w: the output of executor %s is on worker %s, which is gone", model.ErrNotFound, req.Ref, e.Worker)
	}
	return s.readWorkerLog(ctx, w, req, send)
}

// maxLogSearch is the number of workers that searchLog asks.
const maxLogSearch = 256

// searchLog reads the log of an executor whose record was evicted. Unless the archive knows its worker, it asks
// the workers of the application's other executors, and then the rest.
func (s *ClusterService) searchLog(ctx context.Context, v *fsm.View, a *model.App, req api.LogRequest, send func(api.LogChunk) error) error {
	var workers []*model.Worker
	seen, mayHaveRun := make(map[model.WorkerID]bool), s.Archive.Writers(ctx, req.Ref)
	add := func(w *model.Worker) bool {
		if !seen[w.ID] && w.State.Up() && len(workers) < maxLogSearch && mayHaveRun(w.ID) {
			seen[w.ID], workers = true, append(workers, w)
		}
		return len(workers) < maxLogSearch
	}
	for _, e := range a.Finished {
		if w, ok := v.Worker(e.Worker); ok {
			add(w)
		}
	}
	v.Workers(add)
	result := fmt.Errorf("%w: the output of executor %s is on none of the %d workers asked", model.ErrNotFound, req.Ref, len(workers))
	for _, w := range workers {
		found := false
		err := s.readWorkerLog(ctx, w, req, func(c api.LogChunk) error {
			found = true
			return send(c)
		})
		if err == nil || found {
			return err
		}
		if !errors.Is(err, model.ErrNotFound) {
			result = err
		}
	}
	return result
}

func (s *ClusterService) readWorkerLog(ctx context.Context, w *model.Worker, req api.LogRequest, send func(api.LogChunk) error) error {
	conn, err := s.Conn(w.Offer.GRPCAddr)
	if err != nil {
		return fmt.Errorf("read log of executor %s: %w", req.Ref, err)
	}
	rest := req
	err = rpc.WorkerClient(conn).ReadLog(ctx, req, func(c api.LogChunk) error {
		rest.Offset = c.Offset + int64(len(c.Data))
		return send(c)
	})
	if err != nil {
		return fmt.Errorf("from worker %s: %w", w.ID, err)
	}
	if e, ok := executorOrLast(s.View(), req.Ref); w.Incarnation == 1 || ok && (!e.State.Terminal() || e.PlacedWall > w.RegisteredWall) {
		return nil // the worker has not restarted since the placement, or the process has survived that
	}
	return s.readLostEnd(ctx, w.ID, rest, send)
}

// readLostEnd sends what the archive has beyond a worker's copy, which a power cut may have shortened.
// An archive that fails before it has shown more output does not fail the read.
func (s *ClusterService) readLostEnd(ctx context.Context, worker model.WorkerID, rest api.LogRequest, send func(api.LogChunk) error) error {
	longer := false
	deliver := func(c api.LogChunk) error {
		if longer = longer || len(c.Data) > 0; !longer {
			return nil
		}
		return send(c)
	}
	_, err := readUnlessSilent(ctx, logSourceTimeout/2, deliver, func(ctx context.Context, send func(api.LogChunk) error) error {
		return s.Archive.Read(ctx, rest, worker, send)
	})
	if longer {
		return err
	}
	return nil
}
