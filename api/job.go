package api

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// JobView is one job; see JobRequest. A row of a list has neither Attempts nor Executors. Scripts may rely only on
// the fields that the message Job in proto/api/v1 describes.
type JobView struct {
	Version       int            `json:"version"`
	ID            model.JobID    `json:"id"`
	Name          string         `json:"name"`
	User          string         `json:"user"`
	Kind          model.Kind     `json:"kind"` // see KindOf
	DeployMode    DeployMode     `json:"deploy_mode"`
	State         model.JobState `json:"state"`
	Active        bool           `json:"active"`
	Terminal      bool           `json:"terminal"`
	Reason        string         `json:"reason"`
	ExitCode      int            `json:"exit_code"` // -1 while active, or if unknown
	Cores         int            `json:"cores"`     // granted
	CoresMax      int            `json:"cores_max"` // 0 = no limit
	MemoryMiB     int64          `json:"executor_memory_mib"`
	Overhead      OverheadView   `json:"executor_memory_overhead"`
	ExecutorCores int            `json:"executor_cores"` // 0 = unset
	Live          int            `json:"live_executors"`
	Running       int            `json:"running_executors"`
	Target        int            `json:"target_executors"` // -1 = unlimited
	Completed     int            `json:"completed"`
	Completions   int            `json:"completions"`
	Failures      int            `json:"failures"`
	SubmittedAt   string         `json:"submitted_at"`
	StartedAt     string         `json:"started_at"`
	EndedAt       string         `json:"ended_at"`
	// ElapsedMs is the time from the first placement to the termination. It is 0 if the job is active or never started.
	ElapsedMs int64 `json:"elapsed_ms"`
	// ElasticExecutors is set if ExecutorCores and MemoryMiB are maxima. A Target above 0 then includes the executors
	// that make up for smaller ones.
	ElasticExecutors bool `json:"elastic_executors,omitempty"`
	// Wait is absent unless the job waits.
	Wait *WaitView `json:"wait,omitempty"`
	JobSpecView
	// Batch is absent unless the job is a batch job.
	Batch *BatchView `json:"batch,omitempty"`
	// EndedExecutors counts all terminated executors by cause, including evicted ones. It is not in a list.
	EndedExecutors map[model.Cause]int `json:"ended_executors,omitempty"`
	Executors      []ExecutorView      `json:"executors,omitempty"`
	ChangeIndex    uint64              `json:"change_index"`
	// Evicted is set if only the HistoryRecord is left. The view then has at most the last executor.
	Evicted bool `json:"evicted"`
	// CoreMs and MemoryMiBMs are as in HistoryRecord. They are set once the job is terminal.
	CoreMs      int64         `json:"core_ms"`
	MemoryMiBMs int64         `json:"memory_mib_ms"`
	Footprint   FootprintView `json:"footprint"`
	// PeakUsedMiB is the most memory that all processes of a terminal job have used together, or 0 if that is not
	// known. It is not in a list.
	PeakUsedMiB int64 `json:"peak_used_memory_mib,omitempty"`
	// HistoryURL is the page on Spark's History Server. It is set once the application is terminal, if it
	// wrote an event log and the cluster has the setting history_server_url.
	HistoryURL string `json:"history_url"`
	// Allocated and Used sum the processes that are active now.
	Allocated AmountView `json:"allocated"`
	Used      UsedView   `json:"used"`
	// Crashing is set for a supervised driver or a service that keeps failing; see model.Job.Crashing.
	Crashing bool `json:"crashing"`
	// Replaces and Replacing are as in model.Job.
	Replaces  []model.JobID `json:"replaces,omitempty"`
	Replacing bool          `json:"replacing,omitempty"`
	// Restarts is how often a batch job has run a command again after its process was lost, drained or preempted.
	Restarts int `json:"restarts"`
	// Stopping counts the processes that were told to stop and may still run. A terminal job can have some.
	Stopping int `json:"stopping"`
	// Rerunnable is set for a terminal job whose submission is on record.
	Rerunnable bool `json:"rerunnable"`
	// Scheduled is set if the job's owner has a schedule with its name.
	Scheduled bool `json:"scheduled"`

	// The following fields are for jobs in cluster mode.

	// Driver is nil unless the job is in cluster mode.
	Driver    *DriverProcess `json:"driver,omitempty"`
	Supervise bool           `json:"supervise"`
	// Attempt is the number of the driver's latest launch, or 0 before the first.
	Attempt  int            `json:"attempt"`
	Attempts []ExecutorView `json:"attempts,omitempty"`
	// EvictedAttempts counts the attempts whose records are gone. Attempt does not tell, because a restore skips
	// a million numbers. It is not in a list.
	EvictedAttempts int `json:"evicted_attempts,omitempty"`
	// BackoffLeftMs is the rest of the delay before the next attempt.
	BackoffLeftMs int64 `json:"backoff_left_ms,omitempty"`
	// Killing and Errored are as in model.Job.
	Killing bool `json:"killing,omitempty"`
	Errored bool `json:"errored,omitempty"`
	// Apps are the driver's applications, oldest first. A list has at most MaxListedApps.
	Apps []model.JobID `json:"apps,omitempty"`
	// AppName is the name of the latest application, if it differs from Name.
	AppName string `json:"app_name,omitempty"`
	// Streams are the streaming queries of the running driver, the most alarming first. A list has only the first
	// one that has stalled.
	Streams []model.Stream `json:"streams,omitempty"`
}

// DriverProcess is the size, the command and the worker of a cluster-mode job's driver.
type DriverProcess struct {
	Worker     model.WorkerID `json:"worker"` // of the latest attempt
	WorkerName string         `json:"worker_name"`
	Cores      int            `json:"cores"`
	MemoryMiB  int64          `json:"memory_mib"`
	Overhead   OverheadView   `json:"memory_overhead"`
	Resources  Counts         `json:"resources"`
	Command    []string       `json:"command,omitempty"` // not in a list
	MainClass  string         `json:"main_class"`        // see MainClass
	CoreMs     int64          `json:"core_ms"`           // the driver's part of JobView.CoreMs
}

// DeployMode says where a job's driver runs. It is empty for a job without a driver.
type DeployMode string

// Deploy modes.
const (
	DeployClient  DeployMode = "client"  // where the user has started it
	DeployCluster DeployMode = "cluster" // on a worker
)

// KindOf returns what a job runs, and where its driver runs. Users never see model.KindDriver: a job in cluster mode
// is a Spark job, a service if it is another command that is supervised, and otherwise a batch job.
func KindOf(s *model.JobSpec) (model.Kind, DeployMode) {
	switch {
	case s.SparkSubmit:
		return model.KindSpark, DeployCluster
	case s.Supervise:
		return model.KindService, DeployCluster
	case s.IsDriver():
		return model.KindBatch, DeployCluster
	case s.MergedInto() != "":
		return s.Kind, DeployCluster
	case s.Kind.HasDriver():
		return s.Kind, DeployClient
	}
	return s.Kind, ""
}

// Processes returns the attempts of the job's driver, and then its executors.
func (v JobView) Processes() []ExecutorView { return slices.Concat(v.Attempts, v.Executors) }

// DescribeRestarts explains Restarts to the job's owner.
func (v JobView) DescribeRestarts() string {
	return "a command ran again " + model.Plural(v.Restarts, "time") +
		" after its process was lost, drained or preempted; --retries 0 prevents that"
}

// StateCrashing is the JobView.ShownState of a job that keeps failing.
const StateCrashing = "CRASHING"

// ShownState returns the word that the CLI's tables and the web UI have for a job's state. A job that keeps failing
// is StateCrashing, whether it runs or waits for its restart at this moment.
func (v JobView) ShownState() string {
	if v.Crashing {
		return StateCrashing
	}
	return string(v.State)
}

// ExecutorView is one executor.
type ExecutorView struct {
	// Job is the ID that the logs of the process are found under. In cluster mode, it is the driver's for an attempt
	// and an application's for an executor.
	Job        model.JobID         `json:"job"`
	ID         model.ExecutorID    `json:"executor"`
	Profile    int                 `json:"profile"`
	Worker     model.WorkerID      `json:"worker"`
	WorkerName string              `json:"worker_name"` // empty if the worker is no longer known
	State      model.ExecutorState `json:"state"`
	Active     bool                `json:"active"`
	Terminal   bool                `json:"terminal"`
	Cause      model.Cause         `json:"cause"`
	Reason     string              `json:"reason"`
	ExitCode   int                 `json:"exit_code"`
	Signal     int                 `json:"signal"`
	PID        int                 `json:"pid"`
	Cores      int                 `json:"cores"`
	MemoryMiB  int64               `json:"memory_mib"`
	Resources  map[string][]string `json:"resources"`
	PlacedAt   string              `json:"placed_at"`
	EndedAt    string              `json:"ended_at"`
	// StdoutPath and StderrPath are web UI paths, valid on any master. They are empty until the
	// executor is launched.
	StdoutPath string `json:"stdout_path"`
	StderrPath string `json:"stderr_path"`
	// JobIndex is the executor's HEARTH_JOB_INDEX. It is valid only if JobView.Batch is set.
	JobIndex int `json:"job_index"`
	// CPUMs and MaxRSSMiB are what the process and its children used, once it has exited.
	CPUMs     int64 `json:"cpu_ms"`
	MaxRSSMiB int64 `json:"max_rss_mib"`
	// Used is what they use now. It is empty once the process has exited.
	Used UsedView `json:"used"`
}

// ShownWorker returns the name of the process's worker, or its ID if the worker is no longer known.
func (e ExecutorView) ShownWorker() string { return cmp.Or(e.WorkerName, string(e.Worker)) }

// CauseReleased replaces model.CauseKill in the view of an executor that its driver has given back, or that has ended
// with its successful job. Once such an executor has stopped, it is EXITED and has no exit code.
const CauseReleased model.Cause = "released"

// Results of ExecutorView.ShownState that are not states of the record.
const (
	StatePreempted = "PREEMPTED"
	StateReleased  = "RELEASED"
)

// ShownState returns the word that the CLI's tables and the web UI have for a process's state. A process that Hearth
// has killed or preempted often exits with an error, and its State is then FAILED, although nothing has gone wrong.
func (e ExecutorView) ShownState() string {
	switch {
	case e.Cause == CauseReleased:
		return StateReleased
	case e.Terminal && e.Cause == model.CausePreempted:
		return StatePreempted
	case e.Terminal && e.Cause == model.CauseKill:
		return string(model.ExecutorKilled)
	}
	return string(e.State)
}

// ProcessView holds the ProcessSpec options that any viewer may see. It is an allowlist: the command,
// environment and files can contain secrets.
type ProcessView struct {
	Disconnect   string            `json:"disconnect"`               // keep or singleton
	Require      map[string]string `json:"require,omitempty"`        // labels of workers; not in a list
	MaxRuntimeMs int64             `json:"max_runtime_ms"`           // by the cluster's clock; 0 = no limit
	KillGraceMs  int64             `json:"kill_grace_ms"`            // 0 = the setting kill_grace
	RetryDelayMs int64             `json:"retry_delay_ms,omitempty"` // 0 = the default
	Replace      bool              `json:"replace,omitempty"`
	Notify       string            `json:"notify,omitempty"` // name of a webhook
	// Retries is how often the job runs again after a failure: for a batch job, each index or the whole gang. It is
	// absent for a service or a supervised driver without a limit, and for another job that was submitted without
	// --retries and is not run again after a failure. It is 0 for a job that is model.JobSpec.AtMostOnce.
	Retries *int `json:"retries,omitempty"`
	// ScheduledTime is the due time, if a schedule has started the job.
	ScheduledTime string `json:"scheduled_time,omitempty"`
}

// ProcessViewOf is like SpecViewOf.
func ProcessViewOf(s *model.JobSpec) ProcessView {
	v := ProcessView{
		Disconnect: string(s.Disconnect.Effective()), Require: nonNil(s.Require),
		MaxRuntimeMs: s.MaxRuntimeMs, KillGraceMs: s.KillGraceMs,
		Replace: s.Replace, Notify: s.Notify, ScheduledTime: s.ScheduledTime, RetryDelayMs: s.RetryDelayMs,
	}
	switch {
	case s.Retries > 0, s.AtMostOnce, s.Completions > 1: // the default of an array is not 0
		v.Retries = new(s.Retries)
	case s.MaxFailures > 0:
		v.Retries = new(s.MaxFailures - 1)
	}
	return v
}

func nonNil(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// JobSpecView holds the JobSpec options that JobView shows to any viewer.
type JobSpecView struct {
	ProcessView
	Queue string `json:"queue"`
	// MinExecutors is the gang size, or 0 for none.
	MinExecutors int               `json:"min_executors"`
	Prefer       map[string]string `json:"prefer,omitempty"` // not in a list
	// Parent is the cluster-mode job whose driver has submitted this job or application, if any.
	Parent model.JobID `json:"parent,omitempty"`
	// DriverAddr is the host:port of the driver, if there is one.
	DriverAddr string `json:"driver_addr"`
	// UIURL is where to open a Spark driver's web UI, if it has one. With TLS or required tokens, that is
	// never an address that the driver has chosen.
	UIURL string `json:"ui_url"`
	// Sizing says in one line what Hearth has chosen for a Spark application's executors, if anything. It is
	// not in a list.
	Sizing string `json:"sizing,omitempty"`
}

// SpecViewOf returns the public options of s with defaults applied. Its maps are never nil and may be
// shared with s.
func SpecViewOf(s *model.JobSpec) JobSpecView {
	v := JobSpecView{
		ProcessView: ProcessViewOf(s), Queue: s.QueueName(), MinExecutors: s.MinExecutors,
		Prefer: nonNil(s.Prefer), Parent: s.Driver, DriverAddr: s.DriverAddr,
	}
	if s.Spark != nil {
		v.UIURL, v.Sizing = s.Spark.UIURL, s.Spark.Sizing
	}
	return v
}

// BatchView describes the indexes of a job. JobView counts the successful ones.
type BatchView struct {
	Gang          bool  `json:"gang"` // the indexes fail and restart together
	Failed        int   `json:"failed"`
	FailedIndexes []int `json:"failed_indexes,omitempty"` // sorted, at most MaxFailedIndexes; not in a list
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
