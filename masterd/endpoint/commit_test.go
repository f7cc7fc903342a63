package endpoint

import (
	"context"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/security/limit"
)

// laggingNode gives dry runs the result stale until it is current, and accepts all commands from then on.
type laggingNode struct {
	stale    fsm.Result
	proposed bool
}

func (n *laggingNode) DryRun(*replogv1.Command) fsm.Result { return n.stale }

func (n *laggingNode) ConfirmCurrent(context.Context) error {
	n.stale = fsm.Result{}
	return nil
}

func (n *laggingNode) Barrier(ctx context.Context) error { return n.ConfirmCurrent(ctx) }

func (n *laggingNode) Propose(context.Context, *replogv1.Command) (fsm.Result, error) {
	n.proposed = true
	return fsm.Result{}, nil
}

type electedLeader struct {
	Leader
	caughtUp bool
}

func (l electedLeader) Leading() bool  { return l.caughtUp }
func (electedLeader) NotLeader() error { return model.ErrNotLeader }

func TestCommit_StaleStateRefusesNothing(t *testing.T) {
	unknown := fsm.Result{Rejection: model.RejectUnknownJob}
	for name, tc := range map[string]struct {
		caughtUp bool
		stale    fsm.Result
	}{
		"a new leader proposes without waiting":  {false, fsm.Result{}},
		"an earlier term overturns a refusal":    {false, unknown},
		"an entry in flight overturns a refusal": {true, unknown},
	} {
		node := &laggingNode{stale: tc.stale}
		c := &Committer{Node: node, Leader: electedLeader{caughtUp: tc.caughtUp}, Pending: NewPendingPool(nil)}
		_, err := c.commitStamped(t.Context(), &replogv1.Command{})
		if err != nil || !node.proposed {
			t.Errorf("%s: got %v and proposed %t, want a proposal", name, err, node.proposed)
		}
	}
}

func TestCommit_RetryOfACommittedWriteNeedsNoRoom(t *testing.T) {
	node := &laggingNode{stale: fsm.Result{Remembered: true}}
	c := &Committer{Node: node, Leader: electedLeader{caughtUp: true}, Pending: limit.NewPool("bytes", 1, nil)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a wait for room fails immediately
	if res, err := c.commitStamped(ctx, &replogv1.Command{}); err != nil || !res.Remembered || node.proposed {
		t.Errorf("got %+v, error %v and proposed %t, want the remembered result", res, err, node.proposed)
	}
}
