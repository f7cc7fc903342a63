package exporter

import (
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/web"
)

// Node is a master's local, unreplicated status. Leader-only fields are zero on standbys.
type Node struct {
	RaftState     string // follower, candidate, leader, shutdown
	Leading       bool   // leader loops are running
	Ready         bool   // result of /readyz
	Term          uint64
	LastIndex     uint64
	CommitIndex   uint64
	AppliedIndex  uint64
	SnapshotIndex uint64
	// LastContact is the time in seconds since the last contact with the leader; 0 on the leader.
	LastContact float64

	QueuedCommands, QueuedBytes    int
	WorkerSessions, DriverSessions int
	// Gossip counts members by role and status.
	Gossip map[GossipKey]int
}

// GossipKey groups gossip members.
type GossipKey struct{ Role, Status string }

// Known label values. All are exported, even at zero, so that the set of series is stable.
//
//nolint:gochecknoglobals // constants
var (
	raftStates     = []string{"follower", "candidate", "leader", "shutdown"}
	gossipRoles    = []string{"master", "worker"}
	gossipStatuses = []string{"alive", "leaving", "left", "failed"}
	alarmKinds     = []api.AlarmKind{
		api.AlarmStoreStalled, api.AlarmDiskFull, api.AlarmMasterStuck, api.AlarmStatesDiffer, api.AlarmNameUnresolved,
		api.AlarmTimeZones,
		api.AlarmSecretsKey, api.AlarmLogArchive, api.AlarmSharedAccount, api.AlarmWorkerUnhealthy, api.AlarmWebhook,
	}
	causes = []model.Cause{
		model.CauseClean, model.CauseApp, model.CauseStart, model.CauseInfra, model.CauseKill, model.CausePreempted,
		api.CauseReleased,
	}
)

// scrape is the state of the cluster from which the gauges of one scrape are computed.
type scrape struct {
	*web.Snapshot
	exportedJobs []*model.NamedJob // the named jobs that have series
}

// gauge is a metric family computed at scrape time.
type gauge struct {
	desc *prometheus.Desc
	emit func(s *scrape, n Node, set func(value float64, labels ...string))
}

// collector computes gauges from the shared snapshot on each scrape. It stores no values, so it
// cannot grow or report stale data from an earlier term.
type collector struct {
	log    hclog.Logger
	cache  *web.SnapshotCache
	node   func() Node
	gauges []gauge
}

// RegisterCluster exports the gauges of a master.
func RegisterCluster(reg *prometheus.Registry, cache *web.SnapshotCache, node func() Node, log hclog.Logger) {
	gauges := slices.Concat(
		nodeGauges(), clusterGauges(), sharingGauges(), usedGauges(), namedJobGauges(), streamGauges(),
	)
	reg.MustRegister(&collector{log: log, cache: cache, node: node, gauges: gauges})
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, g := range c.gauges {
		ch <- g.desc
	}
}

// Collect implements prometheus.Collector. If there is no snapshot, the whole scrape fails.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	snap, err := c.cache.Snapshot()
	if err != nil {
		c.log.Debug("failed to collect cluster metrics", "err", err)
		ch <- prometheus.NewInvalidMetric(c.gauges[0].desc, err)
		return
	}
	s, n := &scrape{Snapshot: snap, exportedJobs: selectExportedJobs(snap.NamedJobs)}, c.node()
	for _, g := range c.gauges {
		g.emit(s, n, func(value float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, value, labels...)
		})
	}
}

func family(
	name, help string, labels []string, emit func(s *scrape, n Node, set func(value float64, labels ...string)),
) gauge {
	return gauge{desc: prometheus.NewDesc(name, help, labels, nil), emit: emit}
}

// single is a family without labels.
func single(name, help string, value func(s *scrape, n Node) float64) gauge {
	return family(name, help, nil, func(s *scrape, n Node, set func(float64, ...string)) { set(value(s, n)) })
}

func bit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// nodeGauges describe the local process.
func nodeGauges() []gauge {
	return []gauge{
		family("hearth_raft_state", "1 for this master's current Raft state, 0 for the others.", []string{"state"},
			func(_ *scrape, n Node, set func(float64, ...string)) {
				for _, state := range raftStates {
					set(bit(n.RaftState == state), state)
				}
			}),
		single("hearth_master_leading", "1 if this master is the leader and ready to serve.",
			func(_ *scrape, n Node) float64 { return bit(n.Leading) }),
		single("hearth_master_ready", "1 if /readyz succeeds.",
			func(_ *scrape, n Node) float64 { return bit(n.Ready) }),
		single("hearth_raft_term", "Current Raft term.", func(_ *scrape, n Node) float64 { return float64(n.Term) }),
		single("hearth_raft_last_index", "Last index in the local Raft log.",
			func(_ *scrape, n Node) float64 { return float64(n.LastIndex) }),
		single("hearth_raft_commit_index", "Highest index known to be committed.",
			func(_ *scrape, n Node) float64 { return float64(n.CommitIndex) }),
		single("hearth_raft_applied_index", "Index of the last command entry applied locally.",
			func(_ *scrape, n Node) float64 { return float64(n.AppliedIndex) }),
		single("hearth_raft_snapshot_index", "Index of the latest snapshot; 0 if there is none.",
			func(_ *scrape, n Node) float64 { return float64(n.SnapshotIndex) }),
		single("hearth_raft_last_contact_seconds", "Time since the last contact with the leader; 0 on the leader.",
			func(_ *scrape, n Node) float64 { return n.LastContact }),
		single("hearth_propose_queue_commands", "Commands waiting to be proposed; 0 on standbys.",
			func(_ *scrape, n Node) float64 { return float64(n.QueuedCommands) }),
		single("hearth_propose_queue_bytes", "Size of the commands waiting to be proposed.",
			func(_ *scrape, n Node) float64 { return float64(n.QueuedBytes) }),
		family("hearth_sessions", "Open worker and driver sessions; 0 on standbys.", []string{"kind"},
			func(_ *scrape, n Node, set func(float64, ...string)) {
				set(float64(n.WorkerSessions), "worker")
				set(float64(n.DriverSessions), "driver")
			}),
		family("hearth_gossip_members", "Gossip members known to this master.", []string{"role", "status"},
			func(_ *scrape, n Node, set func(float64, ...string)) {
				for _, role := range gossipRoles {
					for _, status := range gossipStatuses {
						set(float64(n.Gossip[GossipKey{role, status}]), role, status)
					}
				}
			}),
	}
}

// clusterGauges describe the cluster according to the local replica.
func clusterGauges() []gauge {
	return append(masterGauges(), []gauge{
		family("hearth_alarms", "Active alarms on this master.", []string{"kind"},
			func(s *scrape, _ Node, set func(float64, ...string)) {
				count := make(map[api.AlarmKind]int)
				for _, a := range s.Cluster.Alarms {
					count[a.Kind]++
				}
				for _, kind := range alarmKinds {
					set(float64(count[kind]), string(kind))
				}
			}),
		family("hearth_workers", "Workers by state.", []string{"state"},
			func(s *scrape, _ Node, set func(float64, ...string)) {
				each(set, model.WorkerStates(), s.Totals().Workers)
			}),
		family("hearth_apps", "Applications by state, including retained terminated ones.", []string{"state"},
			func(s *scrape, _ Node, set func(float64, ...string)) { each(set, model.JobStates(), s.Totals().Apps) }),
		family("hearth_drivers", "Cluster-mode drivers by state, including retained terminated ones.",
			[]string{"state"},
			func(s *scrape, _ Node, set func(float64, ...string)) {
				each(set, driverstate.All(), s.Totals().Drivers)
			}),
		single("hearth_drivers_waiting", "Cluster-mode drivers waiting for a launch or relaunch.",
			func(s *scrape, _ Node) float64 { return float64(s.Totals().Waiting) }),
		family("hearth_executors", "Non-terminal executors by state.", []string{"state"},
			func(s *scrape, _ Node, set func(float64, ...string)) {
				for _, state := range model.ExecutorStates() {
					if !state.Terminal() {
						set(float64(s.Executors[state]), string(state))
					}
				}
			}),
		family("hearth_executors_ended", "Retained terminated executors by cause.", []string{"cause"},
			func(s *scrape, _ Node, set func(float64, ...string)) { each(set, causes, s.Causes) }),
		single("hearth_cores", "Cores offered by workers that are not DEAD or LEFT.",
			func(s *scrape, _ Node) float64 { return float64(s.Totals().Cores) }),
		single("hearth_cores_allocated", "Cores allocated to executors and drivers.",
			func(s *scrape, _ Node) float64 { return float64(s.Totals().CoresAllocated) }),
		single("hearth_cores_overbooked", "Allocated cores that exceed the offer of their worker, summed over workers.",
			func(s *scrape, _ Node) float64 { return float64(s.Totals().CoresOverbooked) }),
		single("hearth_memory_bytes", "Memory offered by workers that are not DEAD or LEFT.",
			func(s *scrape, _ Node) float64 { return float64(s.Totals().Memory) * (1 << 20) }),
		single("hearth_memory_allocated_bytes", "Memory allocated to executors and drivers.",
			func(s *scrape, _ Node) float64 { return float64(s.Totals().MemoryAllocated) * (1 << 20) }),
	}...)
}

// masterGauges describe each master. Master IDs are the only IDs used as label values, because
// there are few of them.
func masterGauges() []gauge {
	masters := func(name, help string, value func(m api.MasterView) float64) gauge {
		return family(name, help, []string{"master"}, func(s *scrape, _ Node, set func(float64, ...string)) {
			for _, m := range s.Cluster.Masters {
				set(value(m), string(m.ID))
			}
		})
	}
	return []gauge{
		single("hearth_leader_known", "1 if this master knows a leader.",
			func(s *scrape, _ Node) float64 { return bit(s.Cluster.Staleness.Leader != "") }),
		masters("hearth_peer_alive", "1 if gossip reports the peer as alive.",
			func(m api.MasterView) float64 { return bit(m.Alive) }),
		masters("hearth_peer_healthy", "1 if this master considers the peer healthy and caught up.",
			func(m api.MasterView) float64 { return bit(m.Healthy) }),
		masters("hearth_peer_voter", "1 if the peer is a voter.",
			func(m api.MasterView) float64 { return bit(m.Voter) }),
		masters("hearth_peer_last_index",
			"Last Raft index of the peer; 0 if unknown. Only the leader tracks other masters.",
			func(m api.MasterView) float64 { return float64(m.LastIndex) }),
	}
}

// each exports a count for each of the values.
func each[K ~string](set func(float64, ...string), values []K, count map[K]int) {
	for _, v := range values {
		set(float64(count[v]), string(v))
	}
}

// RegisterUploads exports the size of a master's uploaded files, and how many needed files it lacks.
func RegisterUploads(reg prometheus.Registerer, bytes, missing func() int64) {
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_upload_bytes", Help: "Size of the uploaded files on this master.",
		},
			func() float64 { return float64(bytes()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_uploads_missing",
			Help: "Uploaded files of active work that this master lacks; -1 if unknown.",
		},
			func() float64 { return float64(missing()) }),
	)
}

// RegisterArchive exports the size of the log archive, and how many of its objects this master lacks.
func RegisterArchive(reg prometheus.Registerer, bytes, missing func() int64) {
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_archive_bytes", Help: "Size of the archived logs at this master's last sweep.",
		},
			func() float64 { return float64(bytes()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_archive_missing",
			Help: "Objects of the log archive that this master lacks; -1 if unknown.",
		},
			func() float64 { return float64(missing()) }),
	)
}
