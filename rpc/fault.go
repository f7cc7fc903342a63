package rpc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
)

// faultPollInterval is how often a blocking query checks ServerConfig.Fault.
const faultPollInterval = time.Second

// fault returns the error for a call that this server must not serve. Health checks, reflection
// and calls between masters are always served. So are backups, unless the fault is a redirect.
func (s *Server) fault(name string) error {
	if s.cfg.Fault == nil {
		return nil
	}
	err := s.cfg.Fault()
	switch {
	case err == nil, strings.HasPrefix(name, "/grpc."),
		strings.HasPrefix(name, "/"+pb.Peer_ServiceDesc.ServiceName+"/"):
		return nil
	case name == pb.Snapshots_SaveSnapshot_FullMethodName && !errors.Is(err, model.ErrNotLeader):
		return nil
	}
	return fmt.Errorf("%w: master %s: %w", model.ErrUnavailable, s.cfg.Listener.Addr(), err)
}

// untilFault runs a blocking query and interrupts it if a fault begins. The change that it waits for
// would never reach this replica.
func (s *Server) untilFault(ctx context.Context, name string, query func(context.Context) (any, error)) (any, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // exits with the query
		defer cancel()
		ticker := time.NewTicker(faultPollInterval)
		defer ticker.Stop()
		for s.fault(name) == nil {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
		}
	}()
	resp, err := query(ctx)
	if fault := s.fault(name); fault != nil {
		return nil, fault
	}
	return resp, err
}
