package endpoint

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/web"
)

// sendFunc delivers one chunk of a log to its reader. An error ends the read.
type sendFunc = func(api.LogChunk) error

// ReadLog streams an executor's output; see fetchLog. With Follow, it waits for the executor to
// launch. The caller needs read access, which is checked again before each chunk.
func (s *ClusterService) ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	if req.Stream.IsFiles() {
		return s.readFiles(ctx, readerOf(ctx), req, send)
	}
	return s.readLogAs(ctx, readerOf(ctx), req, send)
}

func (s *ClusterService) readLogAs(ctx context.Context, who api.Reader, req api.LogRequest, send sendFunc) error {
	if req.Stream.IsFiles() { // they have a stricter rule
		return fmt.Errorf("%w: stream %q is not a log", model.ErrInvalid, req.Stream)
	}
	if req.Stream != api.LogStdout && req.Stream != api.LogStderr && !req.Stream.IsLine() {
		who.Groups = nil // Spark's event log contains the environment
	}
	wake, unwatch := s.Hub.WatchJob(req.Ref.Job)
	defer unwatch()
	for {
		v := s.View()
		err := s.readLog(ctx, v, who, req, func(c api.LogChunk) error {
			if err := s.Views.authorizeRead(v, who, "logs", req.Ref.Job); err != nil {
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
	if !ok {
		return false
	}
	return e.State == model.ExecutorPlaced || e.State == model.ExecutorLaunching
}

func (s *ClusterService) readLog(
	ctx context.Context, v *fsm.View, who api.Reader, req api.LogRequest, send sendFunc,
) error {
	if err := s.Views.CheckCutOff(who); err != nil { // first, because "not found" would be a guess too
		return err
	}
	// Once work has left the history, its owner is unknown, and only operators may read the archive.
	if !wasPlaced(v, req.Ref) && who.Role != model.RoleOperator {
		return fmt.Errorf("%w: executor %s", model.ErrNotFound, req.Ref)
	}
	if err := s.Views.authorizeRead(v, who, "logs", req.Ref.Job); err != nil {
		return err
	}
	if req.Stream.IsLine() {
		s.fetchLine(ctx, v, req, send)
		return nil
	}
	return s.fetchLog(ctx, req, send)
}

// fetchLine sends a stream of one line, if the worker responds promptly. It reports no error, because callers can do
// without the line, and a client would retry an error on every other master.
func (s *ClusterService) fetchLine(ctx context.Context, v *fsm.View, req api.LogRequest, send sendFunc) {
	e, ok := v.Executor(req.Ref)
	isRunning := ok && !e.State.Terminal()
	if req.Stream == api.LogProgress && !isRunning {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, doubtfulSourceTimeout)
	defer cancel()
	_ = s.readFromWorkers(ctx, v, req, send)
}

// wasPlaced reports whether the state shows that a process exists or has existed.
func wasPlaced(v *fsm.View, ref model.ExecutorRef) bool {
	if _, recorded := executorOrLast(v, ref); recorded {
		return true
	}
	j, ok := v.JobOrEvicted(ref.Job)
	if !ok {
		return false
	}
	// The record of the process is gone, but IDs are assigned in order.
	next := j.NextExecutor
	if j.IsDriver() { // the history keeps only the number of its latest attempt
		next = j.Ref().Executor
	}
	return ref.Executor >= 0 && ref.Executor < next
}

// How long a read waits for the first response from one source of a log, before it does without that source.
const (
	logSourceTimeout = 4 * time.Second
	// doubtfulSourceTimeout applies if the worker is unknown or not up.
	doubtfulSourceTimeout = time.Second
)

// fetchLog streams a log from its worker or, failing that, from the log archive. It does not authorize.
//
// Once a source has sent a chunk, its result is final: the next source would send that chunk again. After an
// error the client resumes from the offset that it has reached.
func (s *ClusterService) fetchLog(ctx context.Context, req api.LogRequest, send sendFunc) error {
	v := s.View()
	fromWorker := func(ctx context.Context, send sendFunc) error { return s.readFromWorkers(ctx, v, req, send) }

	var worker model.WorkerID // empty if the executor's record is gone
	if e, recorded := executorOrLast(v, req.Ref); recorded {
		followsLiveProcess := req.Follow && !e.State.Terminal()
		if followsLiveProcess || unlaunched(v, req.Ref) {
			return fromWorker(ctx, send) // the archive cannot help
		}
		worker = e.Worker
	}
	sent := false
	sendAndNote := func(c api.LogChunk) error {
		sent = true
		return send(c)
	}

	// 1. Ask the worker, but give up if it does not respond in time.
	timedOut, workerErr := readWithFirstChunkTimeout(ctx, workerLogTimeout(v, worker), sendAndNote, fromWorker)
	complete := workerErr == nil && !timedOut
	if complete || sent || ctx.Err() != nil {
		return workerErr
	}

	// 2. Ask the archive.
	archiveErr := s.Archive.Read(ctx, req, worker, sendAndNote)
	if archiveErr == nil || sent {
		return archiveErr
	}

	// 3. A worker that timed out may only be slow. It is the last hope, so wait for it.
	if timedOut {
		return fromWorker(ctx, send)
	}
	return noLogError(v, req.Ref, workerErr, archiveErr)
}

// workerLogTimeout returns how long a worker may take to respond before a read turns to the archive.
func workerLogTimeout(v *fsm.View, id model.WorkerID) time.Duration {
	if w, ok := v.Worker(id); ok && w.State.Up() {
		return logSourceTimeout
	}
	return doubtfulSourceTimeout
}

// noLogError chooses the error for a log that neither the worker nor the archive could send.
func noLogError(v *fsm.View, ref model.ExecutorRef, workerErr, archiveErr error) error {
	switch {
	case !wasPlaced(v, ref):
		return workerErr // no such process is known
	case errors.Is(archiveErr, model.ErrNotFound):
		return fmt.Errorf("%w; the archive has none either: %w", workerErr, web.ErrNotArchived)
	default:
		return archiveErr // the archive failed, and may have the log
	}
}

// readWithFirstChunkTimeout calls read, and cancels it unless it sends a chunk or returns within timeout. A
// read that has timed out has sent nothing.
func readWithFirstChunkTimeout(
	ctx context.Context, timeout time.Duration, send sendFunc, read func(context.Context, sendFunc) error,
) (timedOut bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(timeout, cancel)
	inTime := sync.OnceValue(timer.Stop) // the first call stops the timer, and all report whether it was in time
	err = read(ctx, func(c api.LogChunk) error {
		if !inTime() {
			return context.Canceled
		}
		return send(c)
	})
	return !inTime(), err
}

// readFromWorkers streams a log from the worker that ran the process, which it searches for if necessary.
func (s *ClusterService) readFromWorkers(ctx context.Context, v *fsm.View, req api.LogRequest, send sendFunc) error {
	e, recorded := executorOrLast(v, req.Ref)
	if !recorded {
		if wasPlaced(v, req.Ref) {
			return s.searchLog(ctx, v, req, send)
		}
		return fmt.Errorf("%w: executor %s", model.ErrNotFound, req.Ref)
	}
	w, ok := v.Worker(e.Worker)
	if !ok || w.State.Gone() {
		return fmt.Errorf("%w: the output of executor %s is on worker %s, which is gone",
			model.ErrNotFound, req.Ref, explain.WorkerName(v, e.Worker))
	}
	return s.readWorkerLog(ctx, w, req, send)
}

// maxLogSearch is the number of workers that searchLog asks.
const maxLogSearch = 256

// searchLog reads the log of an executor or attempt whose record was evicted. Unless the archive knows its worker,
// it asks the workers of the other executors or attempts, and then the rest.
func (s *ClusterService) searchLog(ctx context.Context, v *fsm.View, req api.LogRequest, send sendFunc) error {
	var workers []*model.Worker
	seen := make(map[model.WorkerID]bool)
	mayHaveRun := s.Archive.PossibleWorkers(ctx, req.Ref)
	add := func(w *model.Worker) bool {
		if !seen[w.ID] && w.State.Up() && len(workers) < maxLogSearch && mayHaveRun(w.ID) {
			seen[w.ID] = true
			workers = append(workers, w)
		}
		return len(workers) < maxLogSearch
	}
	j, _ := v.JobOrEvicted(req.Ref.Job) // wasPlaced has found it
	for _, e := range j.Finished {
		if w, ok := v.Worker(e.Worker); ok {
			add(w)
		}
	}
	v.Workers(add)
	result := fmt.Errorf("%w: the output of executor %s is on none of the %d workers asked",
		model.ErrNotFound, req.Ref, len(workers))
	for _, w := range workers {
		found := false
		err := s.readWorkerLog(ctx, w, req, func(c api.LogChunk) error {
			found = true
			return send(c)
		})
		if err == nil || found || ctx.Err() != nil {
			return err
		}
		if !errors.Is(err, model.ErrNotFound) {
			result = err
		}
	}
	return result
}

// readWorkerLog streams one worker's copy of a log, and then any part that the worker has lost.
func (s *ClusterService) readWorkerLog(ctx context.Context, w *model.Worker, req api.LogRequest, send sendFunc) error {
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
		return fmt.Errorf("from worker %s: %w", explain.WorkerName(s.View(), w.ID), err)
	}
	if !req.Stream.Stored() || !mayHaveLostOutput(s.View(), w, req.Ref) {
		return nil
	}
	return s.readLostEnd(ctx, w.ID, rest, send)
}

// mayHaveLostOutput reports whether a power cut may have shortened a worker's copy of a log. That needs a
// restart of the worker since the placement, which the process has not survived.
func mayHaveLostOutput(v *fsm.View, w *model.Worker, ref model.ExecutorRef) bool {
	if w.Incarnation == 1 {
		return false // it has never restarted
	}
	e, recorded := executorOrLast(v, ref)
	if !recorded {
		return true
	}
	placedBeforeRestart := e.PlacedWall <= w.RegisteredWall
	return placedBeforeRestart && e.State.Terminal()
}

// readLostEnd sends what the archive has beyond a worker's copy. An archive that fails before it has shown
// more output does not fail the read.
func (s *ClusterService) readLostEnd(
	ctx context.Context, worker model.WorkerID, rest api.LogRequest, send sendFunc,
) error {
	archiveHasMore := false
	sendIfMore := func(c api.LogChunk) error {
		if len(c.Data) > 0 {
			archiveHasMore = true
		}
		if !archiveHasMore {
			return nil
		}
		return send(c)
	}
	fromArchive := func(ctx context.Context, send sendFunc) error { return s.Archive.Read(ctx, rest, worker, send) }
	_, err := readWithFirstChunkTimeout(ctx, logSourceTimeout/2, sendIfMore, fromArchive)
	if archiveHasMore {
		return err
	}
	return nil
}
