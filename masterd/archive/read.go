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

// listing is what the replicas have.
type listing struct {
	objects []object
	stores  []rpc.ObjectStore // those that responded, the fastest first
	// err is set if too few responded to include every acknowledged write.
	err error
}

// list returns the shard of a process. It asks all replicas, because a new master in the first majority
// may still be empty, but gives the slower half only peerTimeout. That is not enough for a repair.
func (s *Service) list(ctx context.Context, ref model.ExecutorRef) (l listing) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		store rpc.ObjectStore
		names []string
		err   error
	}
	var ids []model.MasterID
	ids, l.err = s.replicas()
	responses := make(chan response, len(ids))
	for _, id := range ids {
		go func() {
			var r response
			if r.store, r.err = s.storeOf(id); r.err == nil {
				r.names, r.err = r.store.ListObjects(ctx, shardOf(ref.App, ref.Executor))
			}
			responses <- r
		}()
	}
	var names []string
	enough := (len(ids) + 1) / 2
	for range ids {
		r := <-responses
		if r.err != nil {
			l.err = r.err
			continue
		}
		if names, l.stores = append(names, r.names...), append(l.stores, r.store); len(l.stores) == enough {
			defer time.AfterFunc(peerTimeout, cancel).Stop()
		}
	}
	if len(l.stores) >= max(1, enough) {
		l.err = nil
	}
	l.objects = parseNames(names)
	return l
}

func getObject(ctx context.Context, from rpc.ObjectStore, o object) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return from.GetObject(ctx, o.String())
}

// get returns a compressed object from any store.
func (l listing) get(ctx context.Context, o object) (data []byte, err error) {
	for _, from := range l.stores {
		data, err = getObject(ctx, from, o)
		if err == nil {
			break
		}
	}
	return data, err
}

func (l listing) content(ctx context.Context, o object) ([]byte, error) {
	data, err := l.get(ctx, o)
	if err != nil {
		return nil, err
	}
	if data, err = decompress(data); err != nil || o.stream != packStream && int64(len(data)) != o.to-o.from {
		return nil, unavailable(errors.Join(fmt.Errorf("%s is corrupt", o), err))
	}
	return data, nil
}

// Read sends what the archive has of a log, or returns model.ErrNotFound. It ignores req.Follow and
// does not authorize. It reads what worker has written or, if that is empty, the first writer.
func (s *Service) Read(ctx context.Context, req api.LogRequest, worker model.WorkerID, send func(api.LogChunk) error) error {
	if req.Ref.App == "" {
		return invalidName("")
	}
	limited, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	l, id, writer := s.list(limited, req.Ref), req.Ref.Executor, ""
	if worker != "" {
		writer = nameHash(string(worker))
	}
	slices.SortStableFunc(l.objects, func(a, b object) int { return cmp.Compare(a.wallMs, b.wallMs) })
	var chunks []object
	packed := map[object][]byte{}
	known := false // some stream of the process has a chunk
	for _, o := range l.objects {
		if id < o.first || id > o.last || writer != "" && o.worker != writer {
			continue
		}
		if o.stream != packStream {
			if writer, known = o.worker, true; o.stream == string(req.Stream) {
				chunks = append(chunks, o)
			}
			continue
		}
		pack, err := l.content(ctx, o)
		if err != nil {
			return err
		}
		streams, err := unpack(pack, id)
		if err != nil {
			return unavailable(err)
		}
		if len(streams) > 0 {
			writer = o.worker
		}
		// It is only one more chunk, because a power cut can leave a worker with less than it has sent.
		if data, found := streams[string(req.Stream)]; found {
			o.to = int64(len(data))
			chunks, packed[o] = append(chunks, o), data
		}
	}
	switch {
	case len(chunks) > 0:
		return sendChunks(req, uncovered(chunks), func(o object) ([]byte, error) {
			if data, ok := packed[o]; ok {
				return data, nil
			}
			return l.content(ctx, o)
		}, send)
	case known && req.Stream != api.LogEvents:
		return send(api.LogChunk{Offset: max(0, req.Offset), Unfinished: true})
	}
	return cmp.Or(l.err, model.ErrNotFound)
}

// Writers returns a filter for the workers that may have run a process: the one that has archived its output, or all
// if the archive has none or does not respond in time.
func (s *Service) Writers(ctx context.Context, ref model.ExecutorRef) func(model.WorkerID) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*peerTimeout)
	defer cancel()
	l := s.list(ctx, ref)
	for _, o := range l.objects {
		if ref.Executor < o.first || ref.Executor > o.last {
			continue
		}
		if o.stream == packStream {
			pack, _ := l.content(ctx, o) // an unreadable pack has no streams
			if streams, _ := unpack(pack, ref.Executor); len(streams) == 0 {
				continue
			}
		}
		return func(id model.WorkerID) bool { return nameHash(string(id)) == o.worker }
	}
	return func(model.WorkerID) bool { return true }
}

// sendChunks sends each byte from req.Offset on once, and marks gaps and a missing end.
func sendChunks(req api.LogRequest, chunks []object, content func(object) ([]byte, error), send func(api.LogChunk) error) error {
	at, last := req.Offset, chunks[len(chunks)-1]
	if at < 0 {
		at = max(0, last.to+at)
	}
	for _, c := range chunks {
		if c.to <= at {
			continue
		}
		data, err := content(c)
		if err != nil {
			return err
		}
		for part := range slices.Chunk(data[max(0, at-c.from):], api.MaxLogChunk) {
			if err := send(api.LogChunk{Offset: max(at, c.from), Data: part, Truncated: c.from > at}); err != nil {
				return err
			}
			at = max(at, c.from) + int64(len(part))
		}
	}
	if !last.final || at < last.to {
		return send(api.LogChunk{Offset: at, Unfinished: true})
	}
	return nil
}
