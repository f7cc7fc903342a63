package endpoint

import (
	"context"
	"errors"
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// laggingNode gives dry runs the result stale until ConfirmCurrent, and accepts all commands from then on.
type laggingNode struct {
	stale    fsm.Result
	proposed bool
}

func (n *laggingNode) DryRun(*replogv1.Command) fsm.Result { return n.stale }

func (n *laggingNode) ConfirmCurrent(context.Context) error {
	n.stale = fsm.Result{}
	return nil
}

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
	unknown := fsm.Result{Rejection: model.RejectUnknownApp}
	for name, tc := range map[string]struct {
		caughtUp bool
		stale    fsm.Result
		want     error
	}{
		"a new leader proposes without waiting":  {false, fsm.Result{}, nil},
		"a new leader has a refusal retried":     {false, unknown, model.ErrNotLeader},
		"an entry in flight overturns a refusal": {true, unknown, nil},
	} {
		node := &laggingNode{stale: tc.stale}
		c := &Committer{Node: node, Leader: electedLeader{caughtUp: tc.caughtUp}, Pending: NewPendingPool(nil)}
		_, err := c.commitStamped(t.Context(), &replogv1.Command{})
		if !errors.Is(err, tc.want) || node.proposed != (tc.want == nil) {
			t.Errorf("%s: got %v and proposed %t, want %v", name, err, node.proposed, tc.want)
		}
	}
}
