package uploads

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/teststate"
)

func TestDownload_NeedsCertificateOfTheProcessWorker(t *testing.T) {
	state := teststate.New(t)
	s := NewService(Deps{Store: testStore(t, 0, 1<<30), View: state.View})
	want(t, "upload", put(s.Store, teststate.Owner, "data"), nil)
	digest := keyOf(teststate.Owner, "data").SHA256
	spec := teststate.DriverSpec()
	spec.Artifacts = []model.Artifact{{Name: "data", SHA256: digest}}
	ref := state.Place(state.Submit(spec))
	for caller, wantErr := range map[model.WorkerID]error{
		teststate.Worker:      nil,
		teststate.OtherWorker: model.ErrRejected,
	} {
		f, err := s.Download(teststate.AsWorker(t, caller), ref, teststate.ProcessSecret, digest)
		if err == nil {
			f.Close()
		}
		want(t, "certificate of "+string(caller), err, wantErr)
	}
}

// The user's next request starts a server with the saved properties, which may be weeks later.
func TestReferenced_IncludesTheWheelOfAStoppedConnectServer(t *testing.T) {
	state, key := teststate.New(t), keyOf(teststate.Owner, "data")
	wheel := model.Wheel{File: "a-1-py3-none-any.whl", SHA256: key.SHA256}
	saved := &model.UserServer{Properties: map[string]string{model.SparkRequirementsProperty: wheel.String()}}
	started := state.Commit(&replogv1.Command{Kind: &replogv1.Command_StartUserServer{StartUserServer: &replogv1.StartUserServer{
		Spec: codec.SpecToProto(teststate.DriverSpec()), Properties: codec.UserServerToProto(saved).GetProperties(), Restart: true,
	}}})
	state.Fail(state.Place(started.Job))
	if got := NewService(Deps{View: state.View}).referenced(); len(got) != 1 || got[0] != key {
		t.Errorf("got %v, want %v", got, key)
	}
}

// storingPeer is a master that has every file.
type storingPeer struct{ rpc.UploadService }

func (storingPeer) ReplicateUpload(context.Context, model.Upload) error { return nil }

func TestCommitUpload_CountsOnlyVoters(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		servers := []raftnode.Server{
			{ID: "m1", Voter: true}, {ID: "m2", Voter: true}, {ID: "m3", Voter: true}, {ID: "m4"}, {ID: "m5"},
		}
		reachable := map[model.MasterID]bool{"m4": true, "m5": true}
		s := NewService(Deps{
			ID: "m1", Store: testStore(t, 0, 1<<30),
			Servers: func() ([]raftnode.Server, uint64, error) { return servers, 0, nil },
			Peer: func(id model.MasterID) (rpc.UploadService, error) {
				if !reachable[id] {
					return nil, model.ErrUnavailable
				}
				return storingPeer{}, nil
			},
		})
		key := keyOf("ann", "data")
		want(t, "upload", put(s.Store, "ann", "data"), nil)
		want(t, "one voter and two nonvoters", s.CommitUpload(t.Context(), key), model.ErrUnavailable)
		time.Sleep(stragglerWait)
		reachable["m2"] = true
		want(t, "two voters", s.CommitUpload(t.Context(), key), nil)
		time.Sleep(stragglerWait)
	})
}

// A replica that lags may not know the work that references a file.
func TestService_StaleReplicaExpiresNothing(t *testing.T) {
	for unready, wantKept := range map[string]bool{"catching up": true, "": false} {
		leaktest.Bubble(t, func(t *testing.T) {
			s := NewService(Deps{
				Store: testStore(t, 0, 1<<30), Retention: time.Minute, View: fsm.New().View,
				Unready: func() string { return unready }, Log: hclog.NewNullLogger(),
			})
			want(t, "upload", put(s.Store, "ann", "data"), nil)
			ctx, cancel := context.WithTimeout(t.Context(), 2*s.Retention)
			defer cancel()
			want(t, "run", s.Run(ctx), nil)
			if kept := s.Store.Touch(keyOf("ann", "data")); kept != wantKept {
				t.Errorf("unready %q: file kept: got %t, want %t", unready, kept, wantKept)
			}
		})
	}
}

func TestMissing_UnknownWhileReplicaIsStale(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		staleFrom := time.Now().Add(time.Minute)
		s := NewService(Deps{Store: testStore(t, 0, 1<<30), View: fsm.New().View, Unready: func() string {
			if time.Now().After(staleFrom) {
				return "no leader"
			}
			return ""
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		want(t, "run", s.Run(ctx), nil)
		if got := s.Missing(); got != -1 {
			t.Errorf("got %d missing files, want -1", got)
		}
	})
}

// slowPeer is a master that has every file, but takes too long to open one.
type slowPeer struct{ rpc.UploadService }

func (slowPeer) ReadUpload(ctx context.Context, _ model.Upload) (rpc.UploadedFile, error) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Minute):
	}
	return rpc.UploadedFile{}, context.DeadlineExceeded
}

func TestEvacuate_SlowMasterKeepsItsPlace(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		state := teststate.New(t)
		spec := teststate.DriverSpec()
		spec.Artifacts = []model.Artifact{{Name: "data", SHA256: keyOf(teststate.Owner, "data").SHA256}}
		state.Submit(spec)
		servers := []raftnode.Server{{ID: "new", Voter: true}, {ID: "old", Voter: true}}
		s := NewService(Deps{
			ID: "new", Store: testStore(t, 0, 1<<30), View: state.View, Log: hclog.NewNullLogger(),
			Servers: func() ([]raftnode.Server, uint64, error) { return servers, 0, nil },
			Peer:    func(model.MasterID) (rpc.UploadService, error) { return slowPeer{}, nil },
		})
		want(t, "evacuate", s.Evacuate(t.Context(), "old"), model.ErrUnavailable)
	})
}
