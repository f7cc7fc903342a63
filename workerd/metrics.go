//go:build linux

package workerd

import (
	"context"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/metrics"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// scrapeTimeout bounds how long a scrape waits for the agent.
const scrapeTimeout = 2 * time.Second

// Values of the "outcome" label.
const (
	launchStarted = "started"
	launchFailed  = "failed"
	launchOutage  = "outage"

	exitClean  = "clean"
	exitFailed = "failed"
	exitSignal = "signal"
)

// workerMetrics holds the worker's Prometheus registry. A nil *workerMetrics discards observations.
type workerMetrics struct {
	reg      *prometheus.Registry
	rpc      *metrics.RPC
	launches *prometheus.CounterVec
	seconds  prometheus.Histogram
	exits    *prometheus.CounterVec
	sessions prometheus.Counter
	crashes  prometheus.Counter
	removed  prometheus.Counter
	freed    prometheus.Counter
	work     *prometheus.GaugeVec
}

func newMetrics(build string, validity func() (from, until time.Time)) *workerMetrics {
	reg := metrics.NewRegistry("worker", build)
	m := &workerMetrics{
		reg: reg, rpc: metrics.NewRPC(reg),
		launches: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "hearth_worker_launches_total",
			Help: "Executor launches by outcome: started, failed (application error) or outage (worker error).",
		}, []string{"outcome"}),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "hearth_worker_launch_seconds", Help: "Time to prepare and start an executor process.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, 1, 5},
		}),
		exits: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "hearth_worker_exits_total",
			Help: "Executor process exits by outcome: clean (code 0), failed (non-zero code) or signal.",
		}, []string{"outcome"}),
		sessions: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hearth_worker_sessions_total",
			Help: "Sessions opened with a leader.",
		}),
		crashes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hearth_worker_supervisor_crashes_total",
			Help: "Crashes of the process supervisor.",
		}),
		removed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hearth_worker_work_removed_total",
			Help: "Directories of finished applications removed.",
		}),
		freed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hearth_worker_work_freed_bytes_total",
			Help: "Disk space freed by pruning the work directory; 0 without a budget.",
		}),
		work: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "hearth_worker_work_bytes",
			Help: "Disk usage of live and ended applications at the last cleanup; 0 without a budget.",
		}, []string{"of"}),
	}
	// Create each series now, so that it is exported as 0 before its first event.
	for _, outcome := range []string{launchStarted, launchFailed, launchOutage} {
		m.launches.WithLabelValues(outcome)
	}
	for _, outcome := range []string{exitClean, exitFailed, exitSignal} {
		m.exits.WithLabelValues(outcome)
	}
	m.cleaned(workdir.PruneStats{})
	reg.MustRegister(m.launches, m.seconds, m.exits, m.sessions, m.crashes, m.removed, m.freed, m.work)
	if validity == nil {
		validity = func() (from, until time.Time) { return time.Time{}, time.Time{} }
	}
	metrics.RegisterCertificate(reg, validity)
	return m
}

func (m *workerMetrics) launched(took time.Duration) {
	if m != nil {
		m.launches.WithLabelValues(launchStarted).Inc()
		m.seconds.Observe(took.Seconds())
	}
}

func (m *workerMetrics) launchFailed(outage bool) {
	switch {
	case m == nil:
	case outage:
		m.launches.WithLabelValues(launchOutage).Inc()
	default:
		m.launches.WithLabelValues(launchFailed).Inc()
	}
}

func (m *workerMetrics) exited(exit supervisor.Exit) {
	switch {
	case m == nil:
	case exit.Signal != 0:
		m.exits.WithLabelValues(exitSignal).Inc()
	case exit.Code != 0:
		m.exits.WithLabelValues(exitFailed).Inc()
	default:
		m.exits.WithLabelValues(exitClean).Inc()
	}
}

func (m *workerMetrics) welcomed() {
	if m != nil {
		m.sessions.Inc()
	}
}

func (m *workerMetrics) cleaned(stats workdir.PruneStats) {
	if m != nil {
		m.removed.Add(float64(stats.Removed))
		m.freed.Add(float64(max(stats.Freed, 0)))
		m.work.WithLabelValues("live").Set(float64(max(stats.Live, 0)))
		m.work.WithLabelValues("ended").Set(float64(max(stats.Ended, 0)))
	}
}

func (m *workerMetrics) supervisorDied() {
	if m != nil {
		m.crashes.Inc()
	}
}

// agentStats is a snapshot of the agent for one scrape.
type agentStats struct {
	executors         map[model.ExecutorState]int
	session, stopping bool
	cores             int
	memoryMiB         int64
	term              uint64
	journalBytes      int64
	journalRecords    int
	reports           int
	supervisor        bool
	restarting        bool
	fault             bool
	sample            *wire.WorkerStats            // nil before the first
	owners            map[model.ExecutorRef]string // of the running processes
}

// stats reads the values of the worker's gauges on the event loop.
func (a *agent) stats(ctx context.Context) (f agentStats, err error) {
	err = a.do(ctx, func() {
		journalBytes, journalRecords := a.journal.Size()
		f = agentStats{
			executors:      make(map[model.ExecutorState]int),
			session:        a.up != nil,
			stopping:       a.stop.begun,
			restarting:     a.restart.inProgress(),
			cores:          a.offer.Cores,
			memoryMiB:      a.offer.MemoryMiB,
			term:           a.fence.Term(),
			journalBytes:   journalBytes,
			journalRecords: journalRecords,
			reports:        a.reports.Len(),
			supervisor:     a.supervisor.get() != nil,
			fault:          a.offer.Fault != "",
			sample:         a.lastStats,
			owners:         a.table.Owners(),
		}
		for _, r := range a.table.Inventory() {
			f.executors[r.State]++
		}
	})
	return f, err
}

// agentGauges is a collector that queries the agent on each scrape.
type agentGauges struct {
	log   hclog.Logger
	agent *agent

	executors, session, stopping, restarting, fault          *prometheus.Desc
	cores, memory, term, bytes, records, reports, supervisor *prometheus.Desc

	process, host usedGauges
	hostDisk      *prometheus.Desc
}

// watch registers the gauges that are read from a on each scrape.
func (m *workerMetrics) watch(log hclog.Logger, a *agent) {
	single := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	m.reg.MustRegister(&agentGauges{
		log: log, agent: a,
		executors: prometheus.NewDesc("hearth_worker_executors",
			"Executors by state, including finished ones that the leader has not acknowledged.",
			[]string{"state"}, nil),
		session:    single("hearth_worker_session", "1 while a session with the leader is open."),
		stopping:   single("hearth_worker_stopping", "1 while the worker is stopping."),
		restarting: single("hearth_worker_restarting", "1 while a planned restart is in progress."),
		fault: single("hearth_worker_fault",
			"1 while the worker accepts no launches because its disk, health command or test process has failed."),
		cores:      single("hearth_worker_cores", "Cores offered."),
		memory:     single("hearth_worker_memory_bytes", "Memory offered."),
		term:       single("hearth_worker_fence_term", "Highest leader term that the worker has accepted."),
		bytes:      single("hearth_worker_journal_bytes", "Size of the journal."),
		records:    single("hearth_worker_journal_records", "Records in the journal."),
		reports:    single("hearth_worker_reports_pending", "Reports that the leader has not acknowledged."),
		supervisor: single("hearth_worker_supervisor_connected", "1 while the process supervisor is connected."),
		hostDisk:   single("hearth_worker_host_disk_bytes", "Size of the volumes with scratch directories."),
		process:    newProcessGauges(),
		host:       newHostGauges(),
	})
}

// Describe implements prometheus.Collector.
func (g *agentGauges) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		g.executors, g.session, g.stopping, g.restarting,
		g.cores, g.memory, g.term, g.bytes, g.records, g.reports, g.supervisor, g.fault,
		g.process.cores, g.process.memory, g.process.disk, g.host.cores, g.host.memory, g.host.disk, g.hostDisk,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g *agentGauges) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	f, err := g.agent.stats(ctx)
	if err != nil {
		g.log.Debug("failed to collect agent metrics", "err", err)
		ch <- prometheus.NewInvalidMetric(g.executors, err)
		return
	}
	for _, state := range model.ExecutorStates() {
		count := float64(f.executors[state])
		ch <- prometheus.MustNewConstMetric(g.executors, prometheus.GaugeValue, count, string(state))
	}
	g.collectUsed(ch, f)
	flag := func(b bool) float64 {
		if b {
			return 1
		}
		return 0
	}
	for desc, value := range map[*prometheus.Desc]float64{
		g.session:    flag(f.session),
		g.stopping:   flag(f.stopping),
		g.restarting: flag(f.restarting),
		g.cores:      float64(f.cores),
		g.memory:     float64(f.memoryMiB) * (1 << 20),
		g.term:       float64(f.term),
		g.bytes:      float64(f.journalBytes),
		g.records:    float64(f.journalRecords),
		g.reports:    float64(f.reports),
		g.supervisor: flag(f.supervisor),
		g.fault:      flag(f.fault),
	} {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
	}
}

func (m *workerMetrics) handler() http.Handler { return metrics.Handler(m.reg) }
