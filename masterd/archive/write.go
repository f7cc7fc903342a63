package archive

import (
	"context"
	"crypto/hmac"
	"fmt"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/wire"
)

// maxBatchesInFlight bounds the batches that a master handles concurrently, and so their memory.
const maxBatchesInFlight = 32

var errOverloaded = fmt.Errorf("%w: output arrives faster than the store takes it", model.ErrUnavailable)

// ArchiveLogs implements rpc.ArchiveService. It turns a worker's batch of output into objects, and blocks
// until a majority of the replicas has them. The result tells the worker how much of each stream to send.
func (s *Service) ArchiveLogs(ctx context.Context, batch wire.LogBatch) (wire.ArchiveLimits, error) {
	inFlight := s.batchesInFlight.Add(1)
	defer s.batchesInFlight.Add(-1)
	if inFlight > maxBatchesInFlight {
		s.lastRefusalMs.Store(time.Now().UnixMilli())
		return wire.ArchiveLimits{}, errOverloaded
	}
	if !wellFormed(batch) {
		err := fmt.Errorf("%w: a batch of logs has an unknown stream or exceeds a limit", model.ErrInvalid)
		return wire.ArchiveLimits{}, err
	}
	view, err := s.viewToAuthorize(ctx, batch)
	if err != nil {
		return wire.ArchiveLimits{}, err
	}
	if err := authenticateWorker(ctx, view, batch.Worker); err != nil {
		return wire.ArchiveLimits{}, err
	}
	objects := s.encodeBatch(view, batch)
	return tailBytesToKeep(), s.replicate(ctx, objects)
}

// wellFormed reports whether a batch names only known streams, and is within the limits of the protocol.
func wellFormed(batch wire.LogBatch) bool {
	if len(batch.Pieces) > wire.MaxLogPieces {
		return false
	}
	for _, piece := range batch.Pieces {
		validOffset := piece.Offset >= 0 && piece.Offset <= maxOffset
		if !api.LogStream(piece.Stream).Stored() || !validOffset || len(piece.Data) > wire.MaxLogPieceBytes {
			return false
		}
	}
	return true
}

// viewToAuthorize returns a view of the cluster that is recent enough to authorize a batch. A standby may not
// have applied a placement that the worker already runs, so it catches up with the leader before it rejects a
// piece.
func (s *Service) viewToAuthorize(ctx context.Context, batch wire.LogBatch) (*fsm.View, error) {
	view := s.View()
	for _, piece := range batch.Pieces {
		if _, ok := authorizePiece(view, batch.Worker, piece); ok {
			continue
		}
		if err := s.CatchUp(ctx); err != nil {
			return nil, err
		}
		return s.View(), nil
	}
	return view, nil
}

// authenticateWorker checks that the caller is the worker that it claims to be. Without TLS the caller has no
// certificate, and may use the ID of any registered worker.
func authenticateWorker(ctx context.Context, view *fsm.View, id model.WorkerID) error {
	certificate := auth.CertificateOf(ctx)
	if worker, registered := view.Worker(id); registered {
		if certificate == "" || certificate == worker.Certificate {
			return nil
		}
	}
	return fmt.Errorf("%w: worker %.64q is not registered with the caller's certificate", model.ErrRejected, id)
}

// authorizePiece reports whether a worker may archive a piece of output, which it may only for a process that
// was placed on it. It also returns the object.ownerHash for that output.
func authorizePiece(view *fsm.View, worker model.WorkerID, piece wire.LogPiece) (ownerHash string, ok bool) {
	job, known := view.JobOrEvicted(piece.Ref.Job)
	if !known {
		return "", false
	}
	ownerHash = nameHash(job.JobKey().QualifiedOwner())
	if process, recorded := view.Executor(piece.Ref); recorded {
		return ownerHash, process.Worker == worker
	}
	// The record of the process is evicted. The ticket from its launch request still shows where it was placed.
	ticket := wire.LogTicket(view.TicketKey(), worker, piece.Ref)
	return ownerHash, hmac.Equal([]byte(piece.Ticket), []byte(ticket))
}

// encodeBatch turns a batch into objects, shard by shard, because a pack must not span two shards. It
// discards the pieces that the worker may not archive. An error would make the worker send them forever.
func (s *Service) encodeBatch(view *fsm.View, batch wire.LogBatch) (objects []wire.ArchiveObject) {
	workerHash := nameHash(string(batch.Worker))
	nowMs := time.Now().UnixMilli()
	byShard := map[object][]wire.LogPiece{} // the key has the fields that the shard's new objects share
	discarded := 0
	for _, piece := range batch.Pieces {
		ownerHash, ok := authorizePiece(view, batch.Worker, piece)
		if !ok {
			discarded++
			continue
		}
		template := object{
			app:        piece.Ref.Job,
			firstID:    piece.Ref.Executor - piece.Ref.Executor%processesPerShard, // the first in the shard
			ownerHash:  ownerHash,
			workerHash: workerHash,
			writtenMs:  nowMs,
		}
		byShard[template] = append(byShard[template], piece)
	}
	if discarded > 0 {
		s.Log.Warn("discarding output of processes that are unknown or ran on another worker",
			"worker", batch.Worker, "streams", discarded)
	}

	s.encoderMu.Lock()
	defer s.encoderMu.Unlock()
	for template, pieces := range byShard {
		objects = append(objects, s.encoder.encode(template, pieces)...)
	}
	return objects
}

// replicate sends objects to all replicas, and returns once a majority has stored them.
func (s *Service) replicate(ctx context.Context, objects []wire.ArchiveObject) error {
	ids, err := s.replicas()
	if err != nil || len(objects) == 0 {
		return err
	}
	// The writes to the slower masters continue for stragglerWait after this call has returned, so they do not
	// end with the caller's context. A repair copies what those masters still miss.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout+stragglerWait)
	defer func() { time.AfterFunc(stragglerWait, cancel) }()

	results := make(chan error, len(ids))
	for _, id := range ids {
		go func() {
			replica, err := s.storeOf(id)
			if err == nil {
				err = replica.PutObjects(ctx, objects)
			}
			results <- err
		}()
	}
	stored := 0
	var lastErr error
	for range ids {
		if err := <-results; err != nil {
			lastErr = err
			continue
		}
		stored++
		if stored > len(ids)/2 {
			return nil
		}
	}
	return fmt.Errorf("stored %d of %d copies: %w", stored, len(ids), lastErr)
}
