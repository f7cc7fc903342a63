//go:build linux

package workerd

import (
	"context"
	"fmt"
	"sync"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/leftfiles"
	"github.com/hearthd/hearth/workerd/proclog"
)

// service implements the worker's gRPC API.
type service struct {
	agent *agent
	logs  *proclog.Reader
	files *leftfiles.Reader
	// checking is held during a CheckDirectory, so that a hung mount blocks only one thread.
	checking sync.Mutex
}

var _ rpc.WorkerService = (*service)(nil)

// Identify returns the worker's ID and current incarnation.
func (s *service) Identify(ctx context.Context) (wire.WorkerIdentity, error) {
	var id wire.WorkerIdentity
	err := s.agent.do(ctx, func() {
		id = wire.WorkerIdentity{Worker: s.agent.id.ID, Incarnation: s.agent.id.Incarnation}
	})
	return id, err
}

// ReadLog streams an executor's output, including that of executors from earlier incarnations.
func (s *service) ReadLog(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	if req.Stream.IsFiles() {
		return s.files.Read(ctx, req, send)
	}
	return s.logs.Read(ctx, req, send)
}

// CheckDirectory looks at a directory with the permissions that the owner's processes would have.
func (s *service) CheckDirectory(ctx context.Context, req wire.DirectoryRequest) (bool, error) {
	user, err := s.agent.launcher.OwnerAccount(ctx, req.Owner, req.OwnerUnlinked)
	if err != nil {
		return false, err
	}
	if !s.checking.TryLock() {
		return false, fmt.Errorf("%w: the check of another directory is in flight", model.ErrUnavailable)
	}
	result := make(chan bool, 1)
	go func() {
		usable := user.CanEnter(req.Path)
		s.checking.Unlock()
		result <- usable
	}()
	select {
	case usable := <-result:
		return usable, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}
