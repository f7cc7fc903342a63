package endpoint

import (
	"context"
	"errors"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

// deposedNode has lost its quorum, which only VerifyLeader reveals.
type deposedNode struct{ Node }

func (deposedNode) VerifyLeader(context.Context) error              { return model.ErrNotLeader }
func (deposedNode) EncodeState() ([]byte, error)                    { return []byte("stale"), nil }
func (deposedNode) SaveSnapshot(context.Context) ([]byte, error)    { return []byte("stale"), nil }
func (deposedNode) Restore(context.Context, raftnode.Rewrite) error { return model.ErrNotLeader }

// unawareLeader has not noticed that it was deposed.
type unawareLeader struct{ Leader }

func (unawareLeader) Leading() bool { return true }

func TestStrongRead_DeposedLeaderRefuses(t *testing.T) {
	view := fsm.New().View
	cluster := &ClusterService{Node: deposedNode{}, Leader: unawareLeader{}, View: view}
	for _, id := range []string{"app-20261130061500-0001", "driver-20261130061500-0001"} {
		if _, err := cluster.Job(t.Context(), api.JobRequest{ID: id, Strong: true, RecordOnly: true}); !errors.Is(err, model.ErrNotLeader) {
			t.Errorf("%s: got %v, want ErrNotLeader", id, err)
		}
	}
}

func TestSaveSnapshot_DeposedLeaderServesOnlyStaleRequests(t *testing.T) {
	s := &SnapshotService{Node: deposedNode{}}
	for stale, want := range map[bool]error{false: model.ErrNotLeader, true: nil} {
		if _, err := s.SaveSnapshot(t.Context(), stale); !errors.Is(err, want) {
			t.Errorf("stale %t: got %v, want %v", stale, err, want)
		}
	}
}
