package health

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

// checkpointDelay is the time from a command to its checkpoint, and so the least time between two checkpoints.
const checkpointDelay = time.Second

// CheckpointNode is the subset of *raftnode.Node that Checkpointer uses.
type CheckpointNode interface {
	AppliedIndex() uint64
	HashAt(index uint64) (hash [16]byte, ok bool)
	NeedsCheckpoint() bool
	Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error)
	Servers() ([]raftnode.Server, uint64, error)
}

// Checkpointer writes checkpoints to the log on the leader, and signs them on every master. Package raftnode
// compares them with the local state. It is safe for concurrent use.
type Checkpointer struct {
	ID       model.MasterID
	Node     CheckpointNode
	View     func() *fsm.View
	Applied  *watch.Signal // fired after each entry
	Sign     func(statement []byte) []byte
	GRPCAddr func(model.MasterID) string
	Conn     func(addr string) (*rpc.Conn, error) // returns a pooled connection
	Alarms   *Alarms
	Log      hclog.Logger
}

// Run is a leader loop. It writes nothing while no other command is applied.
func (c *Checkpointer) Run(ctx context.Context) error {
	for c.await(ctx, c.Node.NeedsCheckpoint) == nil && watch.Sleep(ctx, checkpointDelay) == nil {
		if err := c.checkpoint(ctx); err != nil {
			c.Log.Debug("failed to write a checkpoint; will retry", "err", err)
		}
	}
	return nil
}

// await blocks until done returns true after an applied entry.
func (c *Checkpointer) await(ctx context.Context, done func() bool) error {
	for {
		applied := c.Applied.Next()
		if done() {
			return nil
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkpoint logs the majority's hash even if the leader has another, and the leader then stops like any master.
func (c *Checkpointer) checkpoint(ctx context.Context) error {
	servers, _, err := c.Node.Servers()
	if err != nil {
		return err
	}
	voters := slices.DeleteFunc(servers, func(s raftnode.Server) bool { return !s.Voter })
	agreed, err := c.collect(ctx, voters, c.Node.AppliedIndex())
	if err != nil {
		return err
	}
	_, err = c.Node.Propose(ctx, &replogv1.Command{Kind: &replogv1.Command_Checkpoint{Checkpoint: agreed}})
	return err
}

// collect asks the voters concurrently, and returns as soon as a majority has signed the same hash.
func (c *Checkpointer) collect(
	ctx context.Context, voters []raftnode.Server, index uint64,
) (*replogv1.Checkpoint, error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	type response struct {
		wire.SignedHash
		err error
	}
	responses := make(chan response, len(voters))
	for _, voter := range voters {
		calls.Go(func() {
			signed, err := c.ask(ctx, voter.ID, index)
			responses <- response{signed, err}
		})
	}
	var failure error
	byHash := make(map[string][]*replogv1.CheckpointSignature)
	for range voters {
		r := <-responses
		if r.err != nil {
			failure = r.err
			continue
		}
		same := append(byHash[string(r.Hash)],
			&replogv1.CheckpointSignature{Master: string(r.Master), Signature: r.Signature})
		if len(same) > len(voters)/2 {
			c.Alarms.set(api.AlarmStatesDiffer, nil)
			return &replogv1.Checkpoint{Index: index, Hash: r.Hash, Signatures: same}, nil
		}
		byHash[string(r.Hash)] = same
	}
	if len(byHash) > 1 {
		c.Alarms.set(api.AlarmStatesDiffer, statesDiffer(c.View(), index))
		return nil, fmt.Errorf("the voters have %d different hashes at index %d", len(byHash), index)
	}
	return nil, fmt.Errorf("too few voters have signed the hash at index %d: %w", index, failure)
}

func (c *Checkpointer) ask(ctx context.Context, voter model.MasterID, index uint64) (wire.SignedHash, error) {
	if voter == c.ID {
		return c.SignHash(ctx, index)
	}
	conn, err := c.Conn(c.GRPCAddr(voter))
	if err != nil {
		return wire.SignedHash{}, err
	}
	signed, err := rpc.PeerClient(conn).SignHash(ctx, index)
	if err == nil && signed.Master != voter {
		err = fmt.Errorf("master %s responded at the address of %s", signed.Master, voter)
	}
	return signed, err
}

// SignHash signs the local state hash at index. It blocks until this master has applied that entry.
func (c *Checkpointer) SignHash(ctx context.Context, index uint64) (wire.SignedHash, error) {
	if err := c.await(ctx, func() bool { return c.Node.AppliedIndex() >= index }); err != nil {
		return wire.SignedHash{}, err
	}
	hash, ok := c.Node.HashAt(index)
	if !ok {
		return wire.SignedHash{}, fmt.Errorf("%w: master %s has no hash at index %d", model.ErrUnavailable, c.ID, index)
	}
	signature := c.Sign(raftnode.CheckpointStatement(index, hash[:]))
	return wire.SignedHash{Master: c.ID, Hash: hash[:], Signature: signature}, nil
}
