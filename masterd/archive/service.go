package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

const (
	// privateDir is a master's private store, in its data directory.
	privateDir = "archive"
	// storeTimeout is how long a store may take for a batch or a read.
	storeTimeout = 8 * time.Second
	// stragglerWait is how long the slower masters get for a write or a listing, once enough have responded.
	stragglerWait = time.Second
)

// store holds objects. It is a directory (dirStore) or a bucket (s3Store).
type store interface {
	// PutObjects blocks until the objects are durable. If it fails, it may have stored some.
	PutObjects(ctx context.Context, objects []wire.ArchiveObject) error
	// GetObject returns the compressed content of an object.
	GetObject(ctx context.Context, name string) ([]byte, error)
	// ListObjects returns the names in one shard.
	ListObjects(ctx context.Context, shard string) ([]string, error)
	// scan calls visit once for each shard, with its names. visit may remove those objects.
	scan(ctx context.Context, visit func(shard string, names []string)) error
	// remove deletes objects. A missing one is not an error.
	remove(ctx context.Context, names []string) error
	// capacity returns how many bytes the archive may fill in all, given that it fills used bytes now.
	capacity(ctx context.Context, used int64) int64
}

// Deps holds a Service's dependencies.
type Deps struct {
	Config  config.Archive
	DataDir string
	ID      model.MasterID
	// View returns this master's replica of the cluster state, which may lag behind the leader's.
	View func() *fsm.View
	// Servers returns the Raft configuration and its log index.
	Servers func() ([]raftnode.Server, uint64, error)
	// Peer returns another master's store. Its connection must not carry urgent calls.
	Peer func(model.MasterID) (rpc.ObjectStore, error)
	// CatchUp waits until View is as recent as the leader's.
	CatchUp func(context.Context) error
	// Leading reports whether this master is the leader.
	Leading func() bool
	Log     hclog.Logger
}

// Service implements rpc.ArchiveService on a master. It is safe for concurrent use.
type Service struct {
	Deps
	store store
	index *index
	// passLock has capacity 1. A pass takes the state out while it runs, so no other pass can start.
	passLock chan *passState

	ctx         context.Context //nolint:containedctx // an evacuation outlives the call that starts it
	stop        context.CancelFunc
	evacuations sync.Map // model.MasterID to *evacuation

	batchesInFlight atomic.Int32
	bytesSinceSweep atomic.Int64 // received from workers, directly or through another master
	storedBytes     atomic.Int64 // see Bytes
	missingObjects  atomic.Int64 // see Missing
	foundCorrupt    atomic.Bool  // a read has deleted a corrupt object since the last scan

	// Problem reports these.
	lastWriteErr  atomic.Pointer[error] // nil before the first write; points to nil after a success
	lastSweepErr  atomic.Pointer[error] // likewise for sweeps
	lastRefusalMs atomic.Int64          // when a batch last exceeded maxBatchesInFlight, in Unix ms

	encoderMu sync.Mutex // guards encoder, and so limits compression to one core
	encoder   encoder
}

var _ rpc.ArchiveService = (*Service)(nil)

// NewService returns a Service without accessing the store. Call Run to repair and expire logs.
func NewService(deps Deps) (s *Service, err error) {
	s = &Service{Deps: deps, index: newIndex(), passLock: make(chan *passState, 1)}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.passLock <- &passState{
		peers:         map[model.MasterID]*peerProgress{},
		newestDeleted: map[quotaGroup]keptObject{},
	}

	private := !s.sharesStore()
	if private {
		s.missingObjects.Store(missingUnknown) // until the first repair
	}
	if bucket, prefix := s.Config.Bucket(); bucket != "" {
		s.store, err = newS3Store(s.Config.S3Endpoint, bucket, prefix)
		return s, err
	}
	dir := cmp.Or(s.Config.Store, filepath.Join(s.DataDir, privateDir))
	s.store = newDirStore(dir, private)
	return s, nil
}

// sharesStore reports whether all masters use one store. Otherwise each has a private one.
func (s *Service) sharesStore() bool { return s.Config.Store != "" }

// tailBytesToKeep returns how much of the end of each stream the archive keeps.
func tailBytesToKeep() wire.ArchiveLimits {
	return wire.ArchiveLimits{ExecutorTail: 16 << 20, DriverTail: 256 << 20}
}

// replicas returns the masters that a write or a read must go to. With private stores, those are Raft's
// voters. A shared store is reached through this master alone.
func (s *Service) replicas() (ids []model.MasterID, err error) {
	if s.sharesStore() {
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

// storeOf returns the store of any master. This master's own needs no connection.
func (s *Service) storeOf(id model.MasterID) (rpc.ObjectStore, error) {
	if id == s.ID {
		return s, nil
	}
	return s.Peer(id)
}

// unavailable turns any error of a store into model.ErrUnavailable, and leaves nil alone. It keeps only the
// text of err, so that the caller's retry logic does not mistake a store's timeout for its own.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: log archive: %s", model.ErrUnavailable, err.Error())
}

// invalidName returns the error for a name that is neither an object's nor a shard's. Names from other
// masters must be checked, because they become paths.
func invalidName(name string) error {
	return fmt.Errorf("%w: %.200q is not a name in the log archive", model.ErrInvalid, name)
}

// PutObjects implements rpc.ObjectStore. It writes to this master's store only.
func (s *Service) PutObjects(ctx context.Context, objects []wire.ArchiveObject) error {
	for _, o := range objects {
		if !objectName.MatchString(o.Name) {
			return invalidName(o.Name)
		}
		s.bytesSinceSweep.Add(int64(len(o.Data)))
	}
	return unavailable(s.writeToStore(ctx, objects))
}

// writeToStore writes objects to this master's store, and gives up after storeTimeout. All writes pass here,
// so that the next sweep knows which shards have changed, and Problem knows whether the store works.
func (s *Service) writeToStore(ctx context.Context, objects []wire.ArchiveObject) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := s.store.PutObjects(ctx, objects)

	// Record the shards even after an error, because the store may have taken some of the objects.
	for _, o := range objects {
		if shard, ok := shardOfName(o.Name); ok {
			s.index.recordWrite(shard)
		}
	}
	// A timeout is the fault of the store. A caller that cancels says nothing about it.
	callerCanceled := errors.Is(ctx.Err(), context.Canceled)
	if !callerCanceled {
		s.lastWriteErr.Store(&err)
	}
	return err
}

// GetObject implements rpc.ObjectStore. A private store deletes an object that it finds corrupt. The next
// sweep then scans the store, and copies the object from another master.
func (s *Service) GetObject(ctx context.Context, name string) ([]byte, error) {
	if !objectName.MatchString(name) {
		return nil, invalidName(name)
	}
	data, err := s.store.GetObject(ctx, name)
	if errors.Is(err, errCorrupt) {
		s.foundCorrupt.Store(true)
		s.missingObjects.Store(missingUnknown)
	}
	return data, unavailable(err)
}

// ListObjects implements rpc.ObjectStore. It returns the names in one shard of this master's store. If shard
// is empty it returns all names, which an evacuation needs.
func (s *Service) ListObjects(ctx context.Context, shard string) (names []string, err error) {
	switch {
	case shard == "":
		err = s.store.scan(ctx, func(_ string, inShard []string) { names = append(names, inShard...) })
	case shardName.MatchString(shard):
		names, err = s.store.ListObjects(ctx, shard)
	default:
		return nil, invalidName(shard)
	}
	return names, unavailable(err)
}

// ListChanges implements rpc.ObjectStore. With a private store it fails until the first scan, because the
// caller would take an empty response to mean that this master has nothing to copy.
func (s *Service) ListChanges(_ context.Context, since rpc.ArchiveCursor) (rpc.ArchiveChanges, error) {
	changes, scanned := s.index.changesSince(since)
	if !scanned && !s.sharesStore() {
		return rpc.ArchiveChanges{}, unavailable(errors.New("this master has not scanned its copy yet"))
	}
	return changes, nil
}
