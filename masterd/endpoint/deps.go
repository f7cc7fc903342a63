package endpoint

import (
	"context"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/raftnode/failover"
)

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	AppliedIndex() uint64
	CatchingUp() bool
	ClusterTick() int64
	Health() []raftnode.ServerHealth
	LastContact() time.Time
	LastIndex() uint64
	Leader() (id model.MasterID, addr string)
	LeaderGone(ctx context.Context, q failover.Request) failover.Response
	Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error)
	Queued() (commands, bytes int)
	ReceivedIndex() uint64
	RemoveServer(ctx context.Context, id model.MasterID) error
	Servers() ([]raftnode.Server, uint64, error)
	Stats() raftnode.Stats
	Term() uint64
	VerifyLeader(ctx context.Context) error
}

// Leader reports and transfers leadership. *leader.Runner implements it.
type Leader interface {
	Leading() bool
	Elected() bool
	NotLeader() error
	Transfer(ctx context.Context, to model.MasterID) error
	SinceLeaderSeen() time.Duration
	Sessions() (workers, drivers int)
	BlockedWorkers() func(model.WorkerID) bool
	DeathOf(ctx context.Context, w *model.Worker, reason string) (*replogv1.Command, error)
}

// Gossip lists gossip members and manages their encryption keys.
type Gossip interface {
	Members() []gossip.Member
	Keys() (gossip.KeyReport, error)
	InstallKey(key []byte) (gossip.KeyReport, error)
	UseKey(id string, force bool) (gossip.KeyReport, error)
	RemoveKey(id string, force bool) (gossip.KeyReport, error)
}

// Uploads verifies that the masters store the uploaded artifacts of a submission.
// *uploads.Service implements it.
type Uploads interface {
	Check(ctx context.Context, owner string, artifacts []model.Artifact) error
	Evacuate(ctx context.Context, leaving model.MasterID) error
}

// Archive is the log archive. *archive.Service implements it.
type Archive interface {
	PossibleWorkers(ctx context.Context, ref model.ExecutorRef) func(model.WorkerID) bool
	Read(ctx context.Context, req api.LogRequest, worker model.WorkerID, send func(api.LogChunk) error) error
	Evacuate(ctx context.Context, leaving model.MasterID) error
}
