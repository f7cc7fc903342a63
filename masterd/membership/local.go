package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/wire"
)

// peerCallTimeout bounds an RPC to another master.
const peerCallTimeout = 5 * time.Second

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	AddNonvoter(ctx context.Context, id model.MasterID, addr string) error
	AddVoter(ctx context.Context, id model.MasterID, addr string) error
	Bootstrap(servers []raftnode.Server) error
	CommitIndex() uint64
	DiskFull() error
	HasState() (bool, error)
	Health() []raftnode.ServerHealth
	Leader() (id model.MasterID, addr string)
	Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error)
	RemoveServer(ctx context.Context, id model.MasterID) error
	Servers() ([]raftnode.Server, uint64, error)
	StartAutopilot(ctx context.Context, deps raftnode.AutopilotDeps) (stop func())
}

// Local describes this master to its peers. Its fields must not change once the master runs.
type Local struct {
	Identity        *Identity
	Record          model.Master // the entry this master should have in the replicated state
	BootstrapExpect int
	MaxFeatureLevel uint32 // the highest level that this master supports
	SecretsKeyFile  string // may be empty
	Node            Node
	Log             hclog.Logger
}

// Tags returns this master's gossip tags.
func (l *Local) Tags() gossip.Tags {
	joined := l.Identity.Joined()
	return gossip.Tags{
		Role:            gossip.RoleMaster,
		ID:              string(l.Record.ID),
		Cluster:         joined,
		GRPCAddr:        l.Record.GRPCAddr,
		RaftAddr:        l.Record.RaftAddr,
		HTTPAddr:        l.Record.HTTPAddr,
		SparkAddr:       l.Record.SparkAddr,
		BootstrapExpect: l.BootstrapExpect,
		Bootstrapped:    !joined.IsZero() || l.HasState(),
		Version:         l.Record.Version,
		Name:            l.Record.Name,
		DiskFull:        l.Node.DiskFull() != nil,
		SecretsKeyID:    l.secretsKeyID(),
	}
}

// secretsKeyID returns "" for an unusable file, which has its own alarm.
func (l *Local) secretsKeyID() string {
	if keys, err := secretkeys.Load(l.SecretsKeyFile); err == nil {
		return keys.Primary
	}
	return ""
}

// CompareSecretsKeys returns an error if a live master of this cluster encrypts secrets with another key. Tags are
// not authenticated, so it is only for an alarm.
func (l *Local) CompareSecretsKeys(masters []gossip.Member) error {
	own := l.Tags()
	var others []string
	for _, m := range masters {
		livePeer := m.ID != own.ID && m.Status == gossip.StatusAlive && m.Tags.Cluster == own.Cluster
		if livePeer && m.Tags.SecretsKeyID != own.SecretsKeyID {
			others = append(others, cmp.Or(m.Tags.Name, m.ID)+" has "+cmp.Or(m.Tags.SecretsKeyID, "none"))
		}
	}
	if len(others) == 0 {
		return nil
	}
	slices.Sort(others)
	return fmt.Errorf("the masters' keys for secrets differ: this one has %s, %s; "+
		"merge the lines of their secrets.key_file and install it on all",
		cmp.Or(own.SecretsKeyID, "none"), strings.Join(others, ", "))
}

// HasState reports whether this master has ever belonged to a cluster. An unreadable store counts
// as having state, so that it never causes a second bootstrap.
func (l *Local) HasState() bool {
	has, err := l.Node.HasState()
	if err != nil {
		l.Log.Error("failed to read Raft stores", "err", err)
		return true
	}
	return has
}

// Authenticate responds to a challenge with this master's signed ID and addresses.
func (l *Local) Authenticate(req wire.AuthenticateRequest) (wire.AuthenticateResponse, error) {
	if len(req.Nonce) != nonceSize {
		return wire.AuthenticateResponse{}, fmt.Errorf("authenticate master: %w: nonce has %d bytes, want %d",
			model.ErrInvalid, len(req.Nonce), nonceSize)
	}
	local := l.Record
	local.SerfAddr = "" // not signed; peers take it from gossip
	r := wire.AuthenticateResponse{Master: local, Cluster: l.Identity.Joined()}
	r.Signature = l.Identity.Sign(Statement(req.Nonce, r))
	return r, nil
}
