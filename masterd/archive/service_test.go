package archive

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/teststate"
	"github.com/hearthd/hearth/wire"
)

// masters describes a Raft configuration. The first voter is the master under test, and is always reachable.
type masters struct {
	voters, reachableVoters int
	nonvoters               int // all reachable
}

// newService returns the service of the first master, and a process that runs on teststate.Worker.
func newService(t *testing.T, m masters) (*Service, model.ExecutorRef) {
	t.Helper()
	var servers []raftnode.Server
	reachable := map[model.MasterID]rpc.ObjectStore{}
	for i := range m.voters + m.nonvoters {
		server := raftnode.Server{ID: model.MasterID(fmt.Sprint("m", i)), Voter: i < m.voters}
		servers = append(servers, server)
		if i < m.reachableVoters || !server.Voter {
			reachable[server.ID] = &Service{store: emptyStore{}, index: newIndex()}
		}
	}
	state := teststate.New(t)
	s := &Service{store: emptyStore{}, index: newIndex(), Deps: Deps{
		ID: servers[0].ID, View: state.View, Log: hclog.NewNullLogger(),
		Servers: func() ([]raftnode.Server, uint64, error) { return servers, 0, nil },
		Peer: func(id model.MasterID) (rpc.ObjectStore, error) {
			if peer, ok := reachable[id]; ok {
				return peer, nil
			}
			return nil, model.ErrUnavailable
		},
	}}
	return s, state.Place(state.Submit(teststate.DriverSpec()))
}

// emptyStore accepts every write and lists nothing.
type emptyStore struct{ store }

func (emptyStore) PutObjects(context.Context, []wire.ArchiveObject) error { return nil }

func (emptyStore) ListObjects(context.Context, string) ([]string, error) { return nil, nil }

// archiveAs sends a batch that names teststate.Worker, with the certificate of caller.
func archiveAs(t *testing.T, s *Service, caller model.WorkerID, ref model.ExecutorRef) error {
	t.Helper()
	piece := wire.LogPiece{Ref: ref, Stream: string(api.LogStdout), Data: []byte("output")}
	batch := wire.LogBatch{Worker: teststate.Worker, Pieces: []wire.LogPiece{piece}}
	_, err := s.ArchiveLogs(teststate.AsWorker(t, caller), batch)
	time.Sleep(stragglerWait) // for the stragglers
	return err
}

func TestArchiveLogs_NeedsMajorityOfVoters(t *testing.T) {
	for m, want := range map[masters]error{
		{voters: 1, reachableVoters: 1}:               nil,
		{voters: 2, reachableVoters: 1}:               model.ErrUnavailable,
		{voters: 3, reachableVoters: 1}:               model.ErrUnavailable,
		{voters: 3, reachableVoters: 2}:               nil,
		{voters: 4, reachableVoters: 2}:               model.ErrUnavailable,
		{voters: 5, reachableVoters: 2}:               model.ErrUnavailable,
		{voters: 5, reachableVoters: 3}:               nil,
		{voters: 3, reachableVoters: 1, nonvoters: 2}: model.ErrUnavailable,
	} {
		leaktest.Bubble(t, func(t *testing.T) {
			s, ref := newService(t, m)
			if err := archiveAs(t, s, teststate.Worker, ref); !errors.Is(err, want) {
				t.Errorf("%+v: got %v, want %v", m, err, want)
			}
		})
	}
}

func TestArchiveLogs_NeedsCertificateOfNamedWorker(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s, ref := newService(t, masters{voters: 1, reachableVoters: 1})
		for caller, want := range map[model.WorkerID]error{
			teststate.Worker:      nil,
			teststate.OtherWorker: model.ErrRejected,
		} {
			if err := archiveAs(t, s, caller, ref); !errors.Is(err, want) {
				t.Errorf("certificate of %s: got %v, want %v", caller, err, want)
			}
		}
	})
}

// A log is missing only if the masters that lack it overlap with every majority that could have stored it.
func TestRead_NotFoundNeedsEnoughMasters(t *testing.T) {
	for m, want := range map[masters]error{
		{voters: 2, reachableVoters: 1}: model.ErrNotFound,
		{voters: 3, reachableVoters: 1}: model.ErrUnavailable,
		{voters: 3, reachableVoters: 2}: model.ErrNotFound,
		{voters: 5, reachableVoters: 2}: model.ErrUnavailable,
		{voters: 5, reachableVoters: 3}: model.ErrNotFound,
	} {
		leaktest.Bubble(t, func(t *testing.T) {
			s, ref := newService(t, m)
			err := s.Read(t.Context(), api.LogRequest{Ref: ref, Stream: api.LogStdout}, "", nil)
			if !errors.Is(err, want) {
				t.Errorf("%+v: got %v, want %v", m, err, want)
			}
		})
	}
}
