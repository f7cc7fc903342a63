package archive

import (
	"cmp"
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/wire"
)

const (
	// privateDir holds a master's copy, in its data directory.
	privateDir = "archive"
	// storeTimeout is how long a store may take for a batch or a read.
	storeTimeout = 8 * time.Second
	// peerTimeout is how long a listing waits for more masters once it has enough.
	peerTimeout = time.Second
	// maxBatches bounds the memory of the batches in flight.
	maxBatches = 32
)

// store is this master's copy of the archive, or the shared one.
type store interface {
	PutObjects(ctx context.Context, objects []wire.ArchiveObject) error
	GetObject(ctx context.Context, name string) ([]byte, error)
	// ListObjects returns the names in one shard.
	ListObjects(ctx context.Context, shard string) ([]string, error)
	// scan calls visit with the names in each shard. visit may remove those.
	scan(ctx context.Context, visit func(shard string, names []string)) error
	remove(ctx context.Context, names []string) error
	// budget returns the bytes that the archive may fill, of which it has used some.
	budget(ctx context.Context, used int64) int64
}

// Deps holds a Service's dependencies.
type Deps struct {
	Config  config.Archive
	DataDir string
	ID      model.MasterID
	View    func() *fsm.View
	Servers func() ([]raftnode.Server, uint64, error)
	// Peer returns another master's copy. Its connection must not carry urgent calls.
	Peer func(model.MasterID) (rpc.ObjectStore, error)
	// CatchUp waits until View is as recent as the leader's.
	CatchUp func(context.Context) error
	Leading func() bool
	Log     hclog.Logger
}

// Service implements rpc.ArchiveService on a master. It is safe for concurrent use.
type Service struct {
	Deps
	store store
	index *index
	state chan *sweepState // capacity 1; empty while a pass runs

	ctx         context.Context //nolint:containedctx // an evacuation outlives the call that starts it
	stop        context.CancelFunc
	evacuations sync.Map // model.MasterID to *evacuation

	batches atomic.Int32 // in flight
	written atomic.Int64 // bytes since the last sweep
	bytes   atomic.Int64
	missing atomic.Int64
	corrupt atomic.Bool // a read has deleted a corrupt object since the last scan

	writeErr, sweepErr atomic.Pointer[error] // the last results
	refusedAt          atomic.Int64          // when a batch last exceeded maxBatches, in Unix ms

	encoding sync.Mutex // also limits compression to one core
	encoder  encoder
}

var _ rpc.ArchiveService = (*Service)(nil)

var errOverloaded = fmt.Errorf("%w: output arrives faster than the store takes it", model.ErrUnavailable)

// NewService returns a Service without accessing the store. Call Run to repair and expire logs.
func NewService(deps Deps) (s *Service, err error) {
	s = &Service{Deps: deps, index: newIndex(), state: make(chan *sweepState, 1)}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.state <- &sweepState{peers: map[model.MasterID]*peer{}, evicted: map[account]entry{}}
	if bucket, prefix := s.Config.Bucket(); bucket != "" {
		s.store, err = newS3Store(s.Config.S3Endpoint, bucket, prefix)
	} else {
		s.store = newDirStore(cmp.Or(s.Config.Store, filepath.Join(s.DataDir, privateDir)), !s.shared())
	}
	if !s.shared() {
		s.missing.Store(unknown)
	}
	return s, err
}

func (s *Service) shared() bool { return s.Config.Store != "" }

func (s *Service) limits() wire.ArchiveLimits {
	return wire.ArchiveLimits{ExecutorTail: s.Config.ExecutorTailMiB << 20, DriverTail: s.Config.DriverTailMiB << 20}
}

// ArchiveLogs implements rpc.ArchiveService.
func (s *Service) ArchiveLogs(ctx context.Context, batch wire.LogBatch) (wire.ArchiveLimits, error) {
	defer s.batches.Add(-1)
	if s.batches.Add(1) > maxBatches {
		s.refusedAt.Store(time.Now().UnixMilli())
		return wire.ArchiveLimits{}, errOverloaded
	}
	v, err := s.admit(ctx, batch)
	if err != nil {
		return wire.ArchiveLimits{}, err
	}
	return s.limits(), s.replicate(ctx, s.encode(v, batch))
}

// admit validates a batch and its sender. The view has all placements that the sender can know.
func (s *Service) admit(ctx context.Context, batch wire.LogBatch) (*fsm.View, error) {
	if len(batch.Pieces) > wire.MaxLogPieces || slices.ContainsFunc(batch.Pieces, func(p wire.LogPiece) bool {
		return !api.LogStream(p.Stream).Valid() || p.Offset < 0 || p.Offset > maxOffset || len(p.Data) > wire.MaxLogPieceBytes
	}) {
		return nil, fmt.Errorf("%w: a batch of logs has an unknown stream or exceeds a limit", model.ErrInvalid)
	}
	v := s.View()
	if slices.ContainsFunc(batch.Pieces, func(p wire.LogPiece) bool { _, ok := ownerOn(v, batch.Worker, p); return !ok }) {
		if err := s.CatchUp(ctx); err != nil {
			return nil, err
		}
		v = s.View()
	}
	w, ok := v.Worker(batch.Worker)
	if name := auth.CertificateOf(ctx); !ok || name != "" && w.Certificate != name {
		return nil, fmt.Errorf("%w: worker %.64q is not registered with the caller's certificate", model.ErrRejected, batch.Worker)
	}
	return v, nil
}

// ownerOn returns the object.owner of a piece, and whether its process was placed on worker. The ticket decides
// that once the record of the process is evicted.
func ownerOn(v *fsm.View, worker model.WorkerID, p wire.LogPiece) (owner string, ok bool) {
	if a, ok := v.App(p.Ref.App); ok {
		owner = model.QualifiedName(a.Principal, a.Verified)
	} else if d, ok := v.Driver(model.DriverID(p.Ref.App)); ok {
		owner = model.QualifiedName(d.Principal, d.Verified)
	} else if rec, ok := v.HistoryRecord(p.Ref.App); ok {
		owner = model.QualifiedName(rec.Principal, rec.Verified)
	} else {
		return "", false
	}
	if e, recorded := v.Executor(p.Ref); recorded {
		return nameHash(owner), e.Worker == worker
	}
	return nameHash(owner), hmac.Equal([]byte(p.Ticket), []byte(wire.LogTicket(v.TicketKey(), worker, p.Ref)))
}

func (s *Service) encode(v *fsm.View, batch wire.LogBatch) (objects []wire.ArchiveObject) {
	shards, discarded := map[object][]wire.LogPiece{}, 0
	common := object{worker: nameHash(string(batch.Worker)), wallMs: time.Now().UnixMilli()}
	for _, p := range batch.Pieces {
		if owner, ok := ownerOn(v, batch.Worker, p); ok {
			common.app, common.owner = p.Ref.App, owner
			common.first = p.Ref.Executor - p.Ref.Executor%shardProcesses // encode replaces it
			shards[common] = append(shards[common], p)
		} else {
			discarded++
		}
	}
	if discarded > 0 {
		s.Log.Warn("discarding output of processes that are unknown or ran on another worker", "worker", batch.Worker, "streams", discarded)
	}
	s.encoding.Lock()
	defer s.encoding.Unlock()
	for common, pieces := range shards {
		objects = append(objects, s.encoder.encode(common, pieces)...)
	}
	return objects
}

// replicas returns the masters whose stores make up the archive.
func (s *Service) replicas() (ids []model.MasterID, err error) {
	if s.shared() {
		return []model.MasterID{s.ID}, nil
	}
	servers, _, err := s.Servers()
	for _, server := range servers {
		if server.Voter {
			ids = append(ids, server.ID)
		}
	}
	if len(ids) == 0 {
		return nil, unavailable(cmp.Or(err, model.ErrNoLeader))
	}
	return ids, nil
}

func (s *Service) storeOf(id model.MasterID) (rpc.ObjectStore, error) {
	if id == s.ID {
		return s, nil
	}
	return s.Peer(id)
}

// replicate sends objects to all replicas, and returns once a majority has them.
func (s *Service) replicate(ctx context.Context, objects []wire.ArchiveObject) error {
	ids, err := s.replicas()
	if err != nil || len(objects) == 0 {
		return err
	}
	// The stragglers get a moment. A sweep copies what they miss.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout+peerTimeout)
	defer func() { time.AfterFunc(peerTimeout, cancel) }()
	results := make(chan error, len(ids))
	for _, id := range ids {
		go func() {
			to, err := s.storeOf(id)
			if err == nil {
				err = to.PutObjects(ctx, objects)
			}
			results <- err
		}()
	}
	stored := 0
	for range ids {
		if failure := <-results; failure != nil {
			err = failure
		} else if stored++; stored > len(ids)/2 {
			return nil
		}
	}
	return fmt.Errorf("stored %d of %d copies: %w", stored, len(ids), err)
}

// unavailable hides the kind of a store's error, such as a timeout, from the caller's retry logic.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: log archive: %s", model.ErrUnavailable, err.Error())
}

func invalidName(name string) error {
	return fmt.Errorf("%w: %.200q is not a name in the log archive", model.ErrInvalid, name)
}

// PutObjects implements rpc.ObjectStore.
func (s *Service) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	for _, o := range objects {
		if !objectName.MatchString(o.Name) {
			return invalidName(o.Name)
		}
		s.written.Add(int64(len(o.Data)))
	}
	return unavailable(s.put(ctx, objects))
}

// put records its result for the alarm, and the shards for the next sweep.
func (s *Service) put(ctx context.Context, objects []wire.ArchiveObject) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := s.store.PutObjects(ctx, objects)
	for _, o := range objects { // a failed call may have stored some
		if shard, ok := shardOfName(o.Name); ok {
			s.index.recordWrite(shard)
		}
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		s.writeErr.Store(&err)
	}
	return err
}

// GetObject implements rpc.ObjectStore.
func (s *Service) GetObject(ctx context.Context, name string) ([]byte, error) {
	if !objectName.MatchString(name) {
		return nil, invalidName(name)
	}
	data, err := s.store.GetObject(ctx, name)
	if errors.Is(err, errCorrupt) {
		s.corrupt.Store(true)
		s.missing.Store(unknown)
	}
	return data, unavailable(err)
}

// ListObjects implements rpc.ObjectStore.
func (s *Service) ListObjects(ctx context.Context, shard string) (names []string, err error) {
	switch {
	case shard == "":
		err = s.store.scan(ctx, func(_ string, more []string) { names = append(names, more...) })
	case shardName.MatchString(shard):
		names, err = s.store.ListObjects(ctx, shard)
	default:
		return nil, invalidName(shard)
	}
	return names, unavailable(err)
}

// ListChanges implements rpc.ObjectStore.
func (s *Service) ListChanges(_ context.Context, since rpc.ArchiveCursor) (rpc.ArchiveChanges, error) {
	changes, scanned := s.index.changes(since)
	if !scanned && !s.shared() {
		return rpc.ArchiveChanges{}, unavailable(errors.New("this master has not scanned its copy yet"))
	}
	return changes, nil
}
