package masterd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/hearthd/hearth/raftnode"
)

// Serve is like [Master.Run], but restarts the master in-process if Raft gets stuck. The new master
// uses the same data directory and addresses, and is passed to replaced before it runs. Serve
// returns an error if the restart fails.
func Serve(ctx context.Context, m *Master, replaced func(*Master)) error {
	for {
		err := m.Run(ctx)
		if !errors.Is(err, raftnode.ErrStuck) || ctx.Err() != nil || m.closed != nil {
			return err
		}
		m.log.Error("restarting master in-process", "reason", err)
		again, cfgErr := m.restartConfig()
		if cfgErr != nil {
			return errors.Join(err, cfgErr)
		}
		m, cfgErr = New(again, m.deps)
		if cfgErr != nil {
			return errors.Join(err, fmt.Errorf("restart the master: %w", cfgErr))
		}
		replaced(m)
	}
}

// restartConfig returns the configuration with ephemeral ports replaced by the ports in use.
func (m *Master) restartConfig() (Config, error) {
	cfg := m.cfg
	cfg.Spark.RPC = cfg.Spark.RPC.pinned(m.sparkLis)
	cfg.Spark.REST = cfg.Spark.REST.pinned(m.restLis)
	cfg.Spark.Connect.Port = cfg.Spark.Connect.Port.pinned(m.connectLis)
	cfg.SparkProxy = cfg.SparkProxy.pinned(m.uiLis)
	var errs []error
	for _, p := range []struct {
		addr string
		port *int
	}{
		{m.grpcLis.Addr().String(), &cfg.GRPCPort},
		{m.raftLis.Addr().String(), &cfg.RaftPort},
		{m.httpLis.Addr().String(), &cfg.HTTPPort},
		{m.SerfAddr(), &cfg.SerfPort},
	} {
		_, text, err := net.SplitHostPort(p.addr)
		if err == nil {
			*p.port, err = strconv.Atoi(text)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("read a port: %w", err))
		}
	}
	return cfg, errors.Join(errs...)
}
