package exporter

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hearthd/hearth/metrics"
)

// Activity records a master's Raft and scheduler events.
type Activity struct {
	commitSeconds   prometheus.Histogram
	commands        *prometheus.CounterVec
	passSeconds     prometheus.Histogram
	placements      *prometheus.CounterVec
	preemptions     *queueCounter
	snapshotSeconds prometheus.Histogram
	snapshots       *prometheus.CounterVec
	snapshotBytes   prometheus.Gauge
	leaderChanges   prometheus.Counter
	elections       prometheus.Counter
	takeovers       *prometheus.CounterVec
}

// NewActivity registers the metrics with reg and initializes every series to zero. queues returns the
// names of the current queues.
func NewActivity(reg *prometheus.Registry, queues func() []string) *Activity {
	counter := func(name, help string, label string, values ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
		for _, v := range values {
			c.WithLabelValues(v)
		}
		reg.MustRegister(c)
		return c
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
		reg.MustRegister(h)
		return h
	}
	slowBuckets := []float64{.001, .005, .01, .05, .1, .5, 1, 5, 30}
	a := &Activity{
		commitSeconds: histogram("hearth_commit_seconds",
			"Time from proposing a Raft entry until it is applied locally.", metrics.FastBuckets()),
		commands: counter("hearth_commands_total",
			"Commands proposed by this master, by outcome: ok or failed.",
			"outcome", outcomeOK, outcomeFailed),
		passSeconds: histogram("hearth_scheduler_pass_seconds",
			"Duration of a scheduler pass, excluding the commit.", metrics.FastBuckets()),
		placements: counter("hearth_scheduler_placements_total",
			"Placements committed by this master, by FSM result: accepted or refused.",
			"outcome", outcomeAccepted, outcomeRefused),
		preemptions: newQueueCounter("hearth_preemptions_total",
			"Executors preempted by this master, by the queue of the victim.", queues),
		snapshotSeconds: histogram("hearth_snapshot_seconds", "Time to write a snapshot.", slowBuckets),
		snapshots: counter("hearth_snapshots_total", "Snapshot attempts by outcome: ok or failed.",
			"outcome", outcomeOK, outcomeFailed),
		takeovers: counter("hearth_failover_takeovers_total",
			"Fast failovers started by this master, by evidence: "+
				"refused (connection refused) or silent (leader unresponsive).",
			"evidence", "refused", "silent"),
		snapshotBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "hearth_snapshot_bytes", Help: "Size of the last snapshot this process wrote; 0 before the first.",
		}),
		leaderChanges: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hearth_leader_changes_total",
			Help: "Leader changes observed by this master, including loss of the leader.",
		}),
		elections: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hearth_elections_won_total", Help: "Elections this master has won.",
		}),
	}
	reg.MustRegister(a.preemptions, a.snapshotBytes, a.leaderChanges, a.elections)
	return a
}

// Values of the label "outcome".
const (
	outcomeOK       = "ok"
	outcomeFailed   = "failed"
	outcomeAccepted = "accepted"
	outcomeRefused  = "refused"
)

// Committed records the result of proposing an entry.
func (a *Activity) Committed(commands int, took time.Duration, err error) {
	if err != nil {
		a.commands.WithLabelValues(outcomeFailed).Add(float64(commands))
		return
	}
	a.commands.WithLabelValues(outcomeOK).Add(float64(commands))
	a.commitSeconds.Observe(took.Seconds())
}

// Snapshot records a snapshot attempt.
func (a *Activity) Snapshot(bytes int64, took time.Duration, err error) {
	if err != nil {
		a.snapshots.WithLabelValues(outcomeFailed).Inc()
		return
	}
	a.snapshots.WithLabelValues(outcomeOK).Inc()
	a.snapshotSeconds.Observe(took.Seconds())
	a.snapshotBytes.Set(float64(bytes))
}

// TookOver records an election started by fast failover.
func (a *Activity) TookOver(silent bool) {
	if silent {
		a.takeovers.WithLabelValues("silent").Inc()
		return
	}
	a.takeovers.WithLabelValues("refused").Inc()
}

// Planned records a scheduler pass.
func (a *Activity) Planned(took time.Duration) { a.passSeconds.Observe(took.Seconds()) }

// Placed records how many placements the FSM accepted and rejected.
func (a *Activity) Placed(accepted, refused int) {
	a.placements.WithLabelValues(outcomeAccepted).Add(float64(accepted))
	a.placements.WithLabelValues(outcomeRefused).Add(float64(refused))
}

// Preempted records the preemption of an executor in a queue.
func (a *Activity) Preempted(queue string) { a.preemptions.inc(queue) }

// LeaderChanged records a leader change. own is set if this master was elected.
func (a *Activity) LeaderChanged(own bool) {
	a.leaderChanges.Inc()
	if own {
		a.elections.Inc()
	}
}
