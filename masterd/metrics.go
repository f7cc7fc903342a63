package masterd

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/exporter"
	"github.com/hearthd/hearth/metrics"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/web"
)

// masterMetrics has a registry per master, because tests run several masters in one process.
type masterMetrics struct {
	reg      *prometheus.Registry
	board    *web.SnapshotCache
	rpc      *metrics.RPC
	activity *exporter.Activity
}

func newMetrics(version string, validity func() (from, until time.Time), view func() *fsm.View) *masterMetrics {
	reg := metrics.NewRegistry("master", version)
	queues := func() []string { return view().Settings().QueueNames() }
	x := &masterMetrics{reg: reg, rpc: metrics.NewRPC(reg), activity: exporter.NewActivity(reg, queues)}
	if validity == nil {
		validity = func() (from, until time.Time) { return time.Time{}, time.Time{} }
	}
	metrics.RegisterCertificate(reg, validity)
	return x
}

func (x *masterMetrics) handler() http.Handler { return metrics.Handler(x.reg) }

// raft returns the hooks that record Raft activity.
func (x *masterMetrics) raft() raftnode.Observer {
	return raftnode.Observer{
		Committed: x.activity.Committed,
		Snapshot:  x.activity.Snapshot,
		TookOver:  x.activity.TookOver,
	}
}
