//go:build linux

package workerd

import (
	"context"

	"github.com/hearthd/hearth/api"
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
