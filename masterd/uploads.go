package masterd

import (
	"cmp"
	"path/filepath"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/masterd/exporter"
	"github.com/hearthd/hearth/masterd/peer"
	"github.com/hearthd/hearth/masterd/uploads"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// uploadsDir is the default directory of uploaded files, in the data directory.
const uploadsDir = "uploads"

// fileConnIdleTimeout also stops gRPC from redialing a master that has left.
const fileConnIdleTimeout = 30 * time.Second

func (m *Master) openUploads() (err error) {
	cfg := m.cfg.Uploads
	if cfg.Dir != "" { // report a wrong setting now, not at the first upload
		if err := datadir.Prepare(cfg.Dir); err != nil {
			return err
		}
	}
	dir := cmp.Or(cfg.Dir, filepath.Join(m.cfg.DataDir, uploadsDir))
	m.files, err = uploads.OpenStore(dir, cfg.UserQuotaMiB<<20, m.log.Named("uploads"))
	if err != nil {
		return err
	}
	m.files.Shared = m.cfg.TokensRequired
	dial := m.deps.masterDialConfig()
	dial.IdleTimeout = fileConnIdleTimeout
	m.fileConns = peer.NewPool(dial, m.log)
	return nil
}

func (m *Master) wireUploads() {
	m.uploads = uploads.NewService(uploads.Deps{
		ID: m.ID(), Store: m.files, Retention: m.cfg.Uploads.Retention, View: m.fsm.View, Servers: m.node.Servers,
		CatchUp: m.access.CatchUp, Unready: m.monitor.Unready, Log: m.log.Named("uploads"),
		Peer: func(id model.MasterID) (rpc.UploadService, error) {
			conn, err := m.fileConns.Get(m.directory.GRPCAddr(id))
			if err != nil {
				return nil, err
			}
			return rpc.UploadClient(conn), nil
		},
	})
	exporter.RegisterUploads(m.metrics.reg, m.files.Bytes, m.uploads.Missing)
}
