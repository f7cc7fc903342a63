package endpoint

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/health"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/masterd/stats"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// Views combines the replicated state with local Raft and gossip status for display. It is safe
// for concurrent use.
type Views struct {
	ID             model.MasterID
	Node           Node
	View           func() *fsm.View
	Leader         Leader
	Gossip         membership.MemberLister
	GRPCAddr       func(model.MasterID) string
	Alarms         *health.Alarms
	Unready        func() string // why this master is not ready, or ""
	TLS            bool          // clients connect over TLS
	TokensRequired bool
	ProxyURL       string                // of the web UI, if it proxies the UIs of Spark drivers
	Audit          func(model.AuditLine) // queues an audit event
	Connected      func(voter model.MasterID) bool
	Yield          func(*fsm.View) *preempt.Yield // see explain.Options; may be nil
	Stats          *stats.Store
	Wall           func() time.Time
	HasUpload      func(model.Upload) bool // on this master
	CheckCutOff    func(api.Reader) error  // see acl.Policy.CheckCutOff

	listedSchedules atomic.Value // a scheduleCache, which is never modified
	obstacles       atomic.Pointer[obstacleCache]
	directories     directoryResults
	order           orderCache
	lastExplainer   atomic.Pointer[idleExplainer]

	quorumMu sync.Mutex
	quorum   api.Quorum
	quorumAt time.Time

	readsMu sync.Mutex
	reads   map[model.AuditLine]bool // what auditRead has recorded since readsAt
	readsAt time.Time

	// HistoryProxyURL is the address of the web UI, if this master starts History Servers.
	HistoryProxyURL string
}

// tick reads the cluster clock. That of v stands still between log entries.
func (vs *Views) tick(v *fsm.View) int64 { return max(v.Tick(), vs.Node.ClusterTick()) }

// staleness describes which replica v comes from and how far it lags.
func (vs *Views) staleness(v *fsm.View) api.Staleness {
	id, _ := vs.Node.Leader()
	s := api.Staleness{
		Master:       vs.ID,
		Leader:       id,
		AppliedIndex: v.Index(),
		Term:         vs.Node.Term(),
	}
	if id == "" {
		s.LeaderlessFor = max(1, vs.Leader.SinceLeaderSeen().Milliseconds())
		return s
	}
	s.LeaderAddr = vs.GRPCAddr(id)
	if id != vs.ID {
		s.LagMs, s.CatchingUp = time.Since(vs.Node.LastContact()).Milliseconds(), vs.Node.CatchingUp()
	}
	return s
}

// Cluster returns the view shown by `hearth status`.
func (vs *Views) Cluster(who api.Reader) (api.ClusterView, error) {
	v := vs.View()
	status, err := vs.clusterViewAt(v)
	if err != nil {
		return api.ClusterView{}, err
	}
	vs.addJobs(v, who, &status)
	return status, nil
}

// clusterViewAt leaves the jobs to the caller.
func (vs *Views) clusterViewAt(v *fsm.View) (api.ClusterView, error) {
	masters, err := vs.masterViews(v)
	if err != nil {
		return api.ClusterView{}, err
	}
	cluster := v.Cluster()
	cv := api.ClusterView{
		Version:   api.ViewVersion,
		Cluster:   cluster.ID,
		Epoch:     cluster.Epoch,
		Staleness: vs.staleness(v),
		StateHash: v.HashString(),
		Masters:   masters,
		Workers:   vs.workerViews(v),
		Alarms:    vs.Alarms.List(),
		Access:    api.AccessOf(vs.TLS, vs.TokensRequired),

		FeatureLevel:    v.FeatureLevel(),
		MaxFeatureLevel: fsm.MaxFeatureLevel,
	}
	return cv, nil
}
