package masterd

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/web"
)

// metrics has a registry per master, because tests run several masters in one process.
type metrics struct {
	reg      *prometheus.Registry
	board    *web.SnapshotCache
	rpc      *web.RPC
	activity *web.Activity
}

func newMetrics(version string, validity func() (from, until time.Time), view func() *fsm.View) *metrics {
	reg := web.NewRegistry("master", version)
	queues := func() []string { return view().Settings().QueueNames() }
	x := &metrics{reg: reg, rpc: web.NewRPC(reg), activity: web.NewActivity(reg, queues)}
	if validity == nil {
		validity = func() (from, until time.Time) { return time.Time{}, time.Time{} }
	}
	web.RegisterCertificate(reg, validity)
	return x
}

func (x *metrics) handler() http.Handler { return web.MetricsHandler(x.reg) }

// raft returns the hooks that record Raft activity.
func (x *metrics) raft() raftnode.Observer {
	return raftnode.Observer{
		Committed: x.activity.Committed,
		Snapshot:  x.activity.Snapshot,
		TookOver:  x.activity.TookOver,
	}
}
