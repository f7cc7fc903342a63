package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// workerLookupTimeout bounds PossibleWorkers. It is short, because the caller can ask all workers instead.
const workerLookupTimeout = 2 * time.Second

// listing is the union of what the replicas have in one shard.
type listing struct {
	objects []object
	stores  []rpc.ObjectStore // those that responded, the fastest first
	// incompleteErr is set if so few responded that objects may lack an acknowledged write.
	incompleteErr error
}

// listReplicas lists the shard of a process on all replicas, and merges the results.
//
// A write is on a majority, so any half of the replicas includes one that has it, unless that master is new
// and still empty. The slower half therefore gets stragglerWait more to respond. That suits a read, which can
// be repeated. A repair must hear from every master, and does not use this function.
func (s *Service) listReplicas(ctx context.Context, ref model.ExecutorRef) listing {
	ids, err := s.replicas()
	if err != nil {
		return listing{incompleteErr: err}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type response struct {
		store rpc.ObjectStore
		names []string
		err   error
	}
	responses := make(chan response, len(ids))
	for _, id := range ids {
		go func() {
			replica, err := s.storeOf(id)
			if err != nil {
				responses <- response{err: err}
				return
			}
			names, err := replica.ListObjects(ctx, shardOf(ref.Job, ref.Executor))
			responses <- response{store: replica, names: names, err: err}
		}()
	}

	var merged listing
	var names []string
	half := (len(ids) + 1) / 2
	for range ids {
		r := <-responses
		if r.err != nil {
			merged.incompleteErr = r.err
			continue
		}
		names = append(names, r.names...)
		merged.stores = append(merged.stores, r.store)
		if len(merged.stores) == half {
			cutOffStragglers := time.AfterFunc(stragglerWait, cancel)
			defer cutOffStragglers.Stop()
		}
	}
	if len(merged.stores) >= half {
		merged.incompleteErr = nil // the others may fail
	}
	merged.objects = parseNames(names)
	return merged
}

// fetchObject returns the compressed content of an object in one store, and gives up after storeTimeout.
func fetchObject(ctx context.Context, source rpc.ObjectStore, o object) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return source.GetObject(ctx, o.String())
}

// fetchFromAny returns the compressed content of an object from the first store that can provide it, or the
// error of the last. The listing does not record which stores have the object, and usually all do.
func (l listing) fetchFromAny(ctx context.Context, o object) (data []byte, err error) {
	for _, source := range l.stores {
		data, err = fetchObject(ctx, source, o)
		if err == nil {
			break
		}
	}
	return data, err
}

// content returns the decompressed content of an object. A chunk must be as long as the range in its name,
// because the caller computes offsets from that.
func (l listing) content(ctx context.Context, o object) ([]byte, error) {
	compressed, err := l.fetchFromAny(ctx, o)
	if err != nil {
		return nil, err
	}
	data, err := decompress(compressed)
	wrongLength := !o.isPack() && int64(len(data)) != o.to-o.from
	if err != nil || wrongLength {
		return nil, unavailable(errors.Join(fmt.Errorf("%s is corrupt", o), err))
	}
	return data, nil
}

// streamsInPack fetches a pack, and returns the output that it has of one process, by stream.
func (l listing) streamsInPack(ctx context.Context, pack object, id model.ExecutorID) (map[string][]byte, error) {
	tarball, err := l.content(ctx, pack)
	if err != nil {
		return nil, err
	}
	streams, err := unpack(tarball, id)
	return streams, unavailable(err)
}

// Read sends what the archive has of one stream, or returns model.ErrNotFound. It ignores req.Follow and
// does not authorize.
//
// worker is where the process ran, and only the objects from that worker are read. If the caller no longer
// knows it, worker is empty, and Read uses the first worker that archived output of the process.
func (s *Service) Read(
	ctx context.Context, req api.LogRequest, worker model.WorkerID, send func(api.LogChunk) error,
) error {
	if req.Ref.Job == "" {
		return invalidName("")
	}
	listCtx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	listed := s.listReplicas(listCtx, req.Ref)
	found, err := listed.findStream(ctx, req, worker)
	if err != nil {
		return err
	}

	if len(found.chunks) > 0 {
		content := func(chunk object) ([]byte, error) {
			if data, ok := found.unpacked[chunk]; ok {
				return data, nil
			}
			return listed.content(ctx, chunk)
		}
		return sendChunks(req, dropCovered(found.chunks), content, send)
	}
	// Every process has a stdout and a stderr, but not an event log. If only another of its streams is in the
	// archive, this one is empty so far.
	if found.processHasChunks && req.Stream != api.LogEvents {
		return send(api.LogChunk{Offset: max(0, req.Offset), Unfinished: true})
	}
	if listed.incompleteErr != nil {
		return listed.incompleteErr // a master that has not responded may have the stream
	}
	return model.ErrNotFound
}

// foundStream is what a listing has of one stream.
type foundStream struct {
	chunks           []object
	unpacked         map[object][]byte // the content of those chunks that were taken out of a pack
	processHasChunks bool              // in this stream or another
}

// findStream picks the objects that have the requested stream. It never mixes the output of two workers: if
// worker is empty, the earliest object with output of the process decides the worker.
func (l listing) findStream(ctx context.Context, req api.LogRequest, worker model.WorkerID) (foundStream, error) {
	workerHash := ""
	if worker != "" {
		workerHash = nameHash(string(worker))
	}
	found := foundStream{unpacked: map[object][]byte{}}
	slices.SortStableFunc(l.objects, func(a, b object) int { return cmp.Compare(a.writtenMs, b.writtenMs) })
	for _, o := range l.objects {
		fromOtherWorker := workerHash != "" && o.workerHash != workerHash
		if fromOtherWorker || !o.mayContain(req.Ref.Executor) {
			continue
		}
		if !o.isPack() {
			workerHash = o.workerHash
			found.processHasChunks = true
			if o.stream == string(req.Stream) {
				found.chunks = append(found.chunks, o)
			}
			continue
		}

		streams, err := l.streamsInPack(ctx, o, req.Ref.Executor)
		if err != nil {
			return foundStream{}, err
		}
		if len(streams) > 0 {
			workerHash = o.workerHash
		}
		// A packed stream claims to be complete, but counts only as one more chunk. A power cut can shorten a
		// worker's file, so the chunks that the worker sent before may reach further.
		if data, ok := streams[string(req.Stream)]; ok {
			chunk := o
			chunk.to = int64(len(data)) // replaces the pack's checksum; from is 0
			found.chunks = append(found.chunks, chunk)
			found.unpacked[chunk] = data
		}
	}
	return found, nil
}

// PossibleWorkers returns a function that reports whether a worker may have run a process. Once the
// record of a process is evicted, the caller uses it to choose the workers to ask for the log.
//
// The name of each object has a hash of the worker that sent it, so any object with output of the process
// identifies the worker. If the archive has none, or does not respond in time, every worker is possible.
func (s *Service) PossibleWorkers(ctx context.Context, ref model.ExecutorRef) func(model.WorkerID) bool {
	ctx, cancel := context.WithTimeout(ctx, workerLookupTimeout)
	defer cancel()
	listed := s.listReplicas(ctx, ref)
	for _, o := range listed.objects {
		if listed.hasOutputOf(ctx, o, ref.Executor) {
			return func(id model.WorkerID) bool { return nameHash(string(id)) == o.workerHash }
		}
	}
	return func(model.WorkerID) bool { return true }
}

// hasOutputOf reports whether an object has output of a process. The name of a chunk tells, but a pack must
// be fetched. One that is unreadable counts as having none.
func (l listing) hasOutputOf(ctx context.Context, o object, id model.ExecutorID) bool {
	if !o.mayContain(id) {
		return false
	}
	if !o.isPack() {
		return true
	}
	streams, err := l.streamsInPack(ctx, o, id)
	return err == nil && len(streams) > 0
}

// sendChunks sends a stream from req.Offset on; a negative offset counts from the end. The chunks must be
// sorted. They may overlap, and each byte is still sent once. Where output is missing between them, the next
// message is marked Truncated. If the end of the stream is missing, a last message is marked Unfinished.
func sendChunks(
	req api.LogRequest, chunks []object, content func(object) ([]byte, error), send func(api.LogChunk) error,
) error {
	last := chunks[len(chunks)-1]
	next := req.Offset // the offset of the first byte that is still to be sent
	if next < 0 {
		next = max(0, last.to+req.Offset)
	}
	for _, chunk := range chunks {
		if chunk.to <= next {
			continue
		}
		data, err := content(chunk)
		if err != nil {
			return err
		}
		unsent := data[max(0, next-chunk.from):]
		for part := range slices.Chunk(unsent, api.MaxLogChunk) {
			offset := max(next, chunk.from)
			afterGap := offset > next
			if err := send(api.LogChunk{Offset: offset, Data: part, Truncated: afterGap}); err != nil {
				return err
			}
			next = offset + int64(len(part))
		}
	}
	if !last.final || next < last.to {
		return send(api.LogChunk{Offset: next, Unfinished: true})
	}
	return nil
}
