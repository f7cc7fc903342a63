package masterd

import (
	"github.com/hearthd/hearth/masterd/archive"
	"github.com/hearthd/hearth/masterd/exporter"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

func (m *Master) wireArchive() (err error) {
	m.archive, err = archive.NewService(archive.Deps{
		Config: m.cfg.Archive, DataDir: m.cfg.DataDir, ID: m.ID(), View: m.fsm.View, Servers: m.node.Servers,
		CatchUp: m.access.CatchUp, Leading: m.leader.Leading, Log: m.log.Named("archive"),
		Peer: func(id model.MasterID) (rpc.ObjectStore, error) {
			conn, err := m.fileConns.Get(m.directory.GRPCAddr(id))
			if err != nil {
				return nil, err
			}
			return rpc.ArchiveClient(conn), nil
		},
	})
	if err != nil {
		return err
	}
	m.monitor.CheckArchive = m.archive.Problem
	exporter.RegisterArchive(m.metrics.reg, m.archive.Bytes, m.archive.Missing)
	return nil
}
