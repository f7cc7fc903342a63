package api

import (
	"path"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// DriverView is one driver in cluster mode; a list leaves out its Attempts.
type DriverView struct {
	Version    int               `json:"version"`
	ID         model.JobID       `json:"id"`
	Name       string            `json:"name"`
	User       string            `json:"user"`
	Queue      string            `json:"queue"`
	State      driverstate.State `json:"state"`
	Active     bool              `json:"active"`
	Terminal   bool              `json:"terminal"`
	Reason     string            `json:"reason"`
	ExitCode   int               `json:"exit_code"` // -1 while active, or if unknown
	Attempt    int               `json:"attempt"`   // latest attempt; 0 = never launched
	Worker     model.WorkerID    `json:"worker"`    // of the last attempt
	WorkerName string            `json:"worker_name"`
	Cores      int               `json:"cores"`
	MemoryMiB  int64             `json:"memory_mib"`
	Overhead   OverheadView      `json:"memory_overhead"`
	Resources  Counts            `json:"resources"`
	Supervise  bool              `json:"supervise"`
	ProcessView
	Failures int `json:"failures"` // failed attempts, without lost or displaced ones
	// BackoffLeftMs is the remaining relaunch delay, or 0 for none.
	BackoffLeftMs int64 `json:"backoff_left_ms"`
	// QueuePosition is the 1-based position in the driver queue, or 0 if not queued.
	QueuePosition int            `json:"queue_position"`
	Command       []string       `json:"command,omitempty"` // not in a list
	MainClass     string         `json:"main_class"`        // see MainClass
	SubmittedAt   string         `json:"submitted_at"`
	StartedAt     string         `json:"started_at"`
	EndedAt       string         `json:"ended_at"`
	Attempts      []ExecutorView `json:"attempts,omitempty"`
	Apps          []model.JobID  `json:"apps"` // of its job, oldest first; in a list, at most MaxListedApps
	ChangeIndex   uint64         `json:"change_index"`
	// Evicted, CoreMs and MemoryMiBMs are as in JobView.
	Evicted     bool          `json:"evicted"`
	CoreMs      int64         `json:"core_ms"`
	MemoryMiBMs int64         `json:"memory_mib_ms"`
	Footprint   FootprintView `json:"footprint"`
	// HistoryURL is set once terminal. It is that of the driver's last application with an event log.
	HistoryURL string `json:"history_url"`
	// EvictedAttempts counts the attempts whose records are gone. Attempt does not tell, because a restore skips
	// a million numbers. It is not in a list.
	EvictedAttempts int `json:"evicted_attempts,omitempty"`
	// Used is that of the running attempt, without the executors.
	Used UsedView `json:"used"`
}

// Counts holds numbers of named resources, such as GPUs.
type Counts map[string]int

// MaxListedApps is how many of its latest applications a cluster-mode job names in a list. A supervised driver
// can have thousands. The view of a single job has all that are on record.
const MaxListedApps = 10

// MainClass returns the --class of a spark-submit command, or else its script or jar. For other
// commands it returns the program.
func MainClass(argv []string) string {
	if len(argv) == 0 {
		return ""
	}
	if path.Base(argv[0]) != "spark-submit" {
		return argv[0]
	}
	for i := 1; i < len(argv); i++ {
		option, value, joined := strings.Cut(argv[i], "=")
		switch {
		case !strings.HasPrefix(option, "-"):
			return path.Base(argv[i])
		case option == "--verbose", option == "-v", option == "--supervise", option == "--load-spark-defaults":
			continue // these take no value
		case !joined && i+1 < len(argv):
			i++
			value = argv[i]
		}
		if option == "--class" {
			return value
		}
	}
	return argv[0]
}
