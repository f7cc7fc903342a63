package wire

import (
	"time"

	"github.com/hearthd/hearth/model"
)

// StatsInterval is how often a worker that runs processes sends WorkerStats. An idle worker sends them every
// IdleStatsInterval. Every worker also sends them soon after its session has opened. StatsPause overrides all three.
const (
	StatsInterval     = 5 * time.Second
	IdleStatsInterval = 30 * time.Second
)

// WorkerStats is one sample of a worker. It replaces the previous one. It is neither acknowledged nor
// written to the Raft log, so it may be lost.
type WorkerStats struct {
	// Host counts all processes on the host, also those that Hearth has not started. Its DiskMiB is the used
	// space of the volumes that hold scratch directories, and DiskTotalMiB is their size.
	Host         model.Used
	DiskTotalMiB int64
	// Processes has one entry for each running executor or driver.
	Processes []ProcessStats
	// Streams has one entry for each running driver that has streaming queries.
	Streams []DriverStreams
	// Fault says why a value is model.Unmeasured. It is empty if the value is only not known yet.
	Fault string
}

// DriverStreams holds at most model.MaxDriverStreams streaming queries of one driver, the most alarming first.
type DriverStreams struct {
	Ref     model.ExecutorRef
	Streams []model.Stream
}

// StatsPause is the response to WorkerStats in a large cluster. The worker keeps measuring, but sends no sample for
// that long, even on a new session. Then it sends its latest.
type StatsPause struct {
	Ms int64
}

// ProcessStats is one sample of an executor or driver with all its descendants, such as Python workers.
type ProcessStats struct {
	Ref  model.ExecutorRef
	Used model.Used
	// CPUMs and UsedMemoryMiBMs are sums since the process started, or model.Unmeasured.
	CPUMs           int64
	UsedMemoryMiBMs int64
}

// UnmeasuredProcess returns a ProcessStats in which every value is model.Unmeasured.
func UnmeasuredProcess() ProcessStats {
	return ProcessStats{Used: model.UnmeasuredUse(), CPUMs: model.Unmeasured, UsedMemoryMiBMs: model.Unmeasured}
}

// SamplesPage is part of the samples that a master has, in the order of the workers' IDs.
type SamplesPage struct {
	Samples []WorkerSample
	Next    string // requests the next page; empty on the last
}

// WorkerSample is the latest sample of one worker.
type WorkerSample struct {
	Worker model.WorkerID
	AgeMs  int64 // since the leader received it
	Stats  WorkerStats
}

// SeriesPage is part of the series behind a master's charts.
type SeriesPage struct {
	Data []byte // package masterd/stats defines the encoding
	Next string // requests the next page; empty on the last
}
