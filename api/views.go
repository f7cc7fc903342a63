package api

import (
	"cmp"

	"github.com/hearthd/hearth/model"
)

// Views are the only data source for CLI output and the HTTP API. JSON names are snake_case and
// include the unit. A field is never removed or retyped within a schema version.

// ViewVersion is the schema version of every view.
const ViewVersion = 1

// Staleness identifies the master that served a view and how current its state is.
type Staleness struct {
	Master        model.MasterID `json:"master"`
	Leader        model.MasterID `json:"leader"` // "" = none known
	LeaderAddr    string         `json:"leader_addr"`
	AppliedIndex  uint64         `json:"applied_index"`
	Term          uint64         `json:"term"`
	LagMs         int64          `json:"lag_ms"`            // since the last contact with the leader; 0 on the leader
	LeaderlessFor int64          `json:"leaderless_for_ms"` // 0 = there is a leader
	// CatchingUp is set until a master that was down has applied the log entries that it missed.
	CatchingUp bool `json:"catching_up,omitempty"`
}

// ClusterView is the output of `hearth status`.
type ClusterView struct {
	Version   int          `json:"version"`
	Cluster   string       `json:"cluster"`
	Epoch     uint64       `json:"epoch"`
	Staleness Staleness    `json:"staleness"`
	StateHash string       `json:"state_hash"`
	Masters   []MasterView `json:"masters"`
	Workers   []WorkerView `json:"workers"`
	// Jobs has a bounded selection of the active jobs, in submission order; see attention.Shortlist.
	Jobs []JobView `json:"jobs"`
	// ActiveJobs counts all active jobs, and CrashingJobs those with JobView.Crashing. EndedJobs counts the recently
	// terminated jobs, whose full records are retained.
	ActiveJobs   int         `json:"active_jobs"`
	CrashingJobs int         `json:"crashing_jobs"`
	EndedJobs    int         `json:"ended_jobs"`
	Alarms       []AlarmView `json:"alarms"` // active alarms on the responding master
	Access       Access      `json:"access"` // authentication mode of the responding master, if reported
	// FeatureLevel is the level in use, and MaxFeatureLevel the highest that the responding master
	// supports.
	FeatureLevel    uint32 `json:"feature_level"`
	MaxFeatureLevel uint32 `json:"max_feature_level"`
}

// Access is the authentication that a master requires from clients.
type Access string

// Authentication modes.
const (
	AccessOpen        Access = "OPEN"
	AccessToken       Access = "TOKEN" // token without TLS
	AccessCertificate Access = "CERTIFICATE"
	AccessTLSToken    Access = "TOKEN_OVER_TLS"
)

// AccessOf returns the mode for the given TLS and token settings.
func AccessOf(tls, tokens bool) Access {
	switch {
	case tls && tokens:
		return AccessTLSToken
	case tls:
		return AccessCertificate
	case tokens:
		return AccessToken
	}
	return AccessOpen
}

// Text describes the mode for users. It returns "" for an unknown value.
func (a Access) Text() string {
	switch a {
	case AccessOpen:
		return "authentication is disabled; all clients have operator access"
	case AccessToken:
		return "token required; TLS is disabled"
	case AccessCertificate:
		return "client certificate required; all certificate holders have operator access"
	case AccessTLSToken:
		return "TLS and token required"
	}
	return ""
}

// AlarmView is an ongoing condition that needs operator attention.
type AlarmView struct {
	Kind    AlarmKind `json:"kind"`
	Subject string    `json:"subject"` // ID of the affected object
	Since   string    `json:"since"`
	Text    string    `json:"text"`
}

// SubjectWorkers is the AlarmView.Subject of an alarm that sums up several workers.
const SubjectWorkers = "workers"

// SharedAccountAdvice explains AlarmSharedAccount.
const SharedAccountAdvice = "all users' jobs run under one Unix account, " +
	"so a job can kill other jobs and read their files and credentials. " +
	"Unless worker.run_as is set, a job can also read the worker's keys. " +
	"To separate users, run the worker as root with TLS and without worker.shared_account"

// AlarmKind is the type of an alarm.
type AlarmKind string

// Kinds of alarm.
const (
	// AlarmStoreStalled is raised by a standby whose disk is unresponsive.
	AlarmStoreStalled AlarmKind = "STORE_STALLED"
	// AlarmDiskFull is raised by every master while one of them is out of service with a full disk.
	AlarmDiskFull AlarmKind = "DISK_FULL"
	// AlarmMasterStuck is raised by the leader when a voter's log stops advancing.
	AlarmMasterStuck AlarmKind = "MASTER_STUCK"
	// AlarmStatesDiffer is raised by the leader when state hashes diverge and no majority agrees.
	AlarmStatesDiffer AlarmKind = "STATES_DIFFER"
	// AlarmNameUnresolved is raised by a master that cannot resolve a member's advertised hostname.
	AlarmNameUnresolved AlarmKind = "NAME_UNRESOLVED"
	// AlarmSharedAccount is raised by every master that requires tokens while a worker runs all
	// users' work under one Unix account.
	AlarmSharedAccount AlarmKind = "SHARED_ACCOUNT"
	// AlarmSecretsKey is raised by a master whose key file is unusable, lacks the key of a secret,
	// or starts with another key than a peer's.
	AlarmSecretsKey AlarmKind = "SECRETS_KEY"
	// AlarmLogArchive is raised by a master whose store of archived logs is full, slow or absent.
	AlarmLogArchive AlarmKind = "LOG_ARCHIVE"
	// AlarmWorkerUnhealthy means that a worker fails its own checks, or work that succeeds elsewhere.
	AlarmWorkerUnhealthy AlarmKind = "WORKER_UNHEALTHY"
	// AlarmWebhook is raised while notifications to a webhook cannot be delivered.
	AlarmWebhook AlarmKind = "WEBHOOK"
)

// MasterView is one master.
type MasterView struct {
	ID        model.MasterID   `json:"id"`
	Name      string           `json:"name"` // --name or the host name
	Role      model.MasterRole `json:"role"`
	Voter     bool             `json:"voter"`
	Alive     bool             `json:"alive"` // by gossip
	Healthy   bool             `json:"healthy"`
	GRPCAddr  string           `json:"grpc_addr"`
	RaftAddr  string           `json:"raft_addr"`
	SerfAddr  string           `json:"serf_addr"`
	HTTPAddr  string           `json:"http_addr"`
	SparkAddr string           `json:"spark_addr"` // empty if the Spark RPC port is closed
	LastIndex uint64           `json:"last_index"` // 0 = unknown
	Version   string           `json:"build_version"`
}

// WorkerView is one worker.
type WorkerView struct {
	ID                 model.WorkerID      `json:"id"`
	Name               string              `json:"name"` // --name or the host name
	State              model.WorkerState   `json:"state"`
	Active             bool                `json:"active"`
	Reason             string              `json:"reason"`
	Hostname           string              `json:"hostname"`
	GRPCAddr           string              `json:"grpc_addr"`
	SerfAddr           string              `json:"serf_addr"`
	HTTPAddr           string              `json:"http_addr"`
	Incarnation        uint64              `json:"incarnation"`
	Cores              int                 `json:"cores"`
	CoresAllocated     int                 `json:"cores_allocated"`
	MemoryMiB          int64               `json:"memory_mib"`
	MemoryAllocatedMiB int64               `json:"memory_allocated_mib"`
	Resources          map[string][]string `json:"resources"`
	ResourcesAllocated map[string][]string `json:"resources_allocated"`
	Labels             map[string]string   `json:"labels"`
	Executors          int                 `json:"executors"`
	RegisteredWall     string              `json:"registered_at"`
	Version            string              `json:"build_version"`
	// RestartLeft is the remaining grace period of a RESTARTING worker, and 0 in other states.
	RestartLeft int64 `json:"restart_left_ms"`
	// Drain is absent while the worker is in service.
	Drain *DrainView `json:"drain,omitempty"`
	// CoresFree and MemoryFreeMiB are the schedulable capacity. They are 0 unless the worker is
	// ALIVE.
	CoresFree     int   `json:"cores_free"`
	MemoryFreeMiB int64 `json:"memory_free_mib"`
	// Host totals, and memory withheld from the offer. Zero means unknown.
	CoresTotal      int   `json:"cores_total"`
	MemoryTotalMiB  int64 `json:"memory_total_mib"`
	MemorySystemMiB int64 `json:"memory_system_mib"`
	// Used sums the worker's executors and drivers. HostUsed counts all processes on its host, and all files on
	// the volumes that hold scratch directories. DiskTotalMiB is the size of those volumes, or 0 if unknown.
	Used         UsedView `json:"used"`
	HostUsed     UsedView `json:"host_used"`
	DiskTotalMiB int64    `json:"disk_total_mib"`
}

// DrainView describes a worker's drain.
type DrainView struct {
	Reason string `json:"reason"`
	By     string `json:"by"`
	Since  string `json:"since"`
	// DeadlineLeft is the time until remaining processes are killed, or -1 if there is no deadline.
	DeadlineLeft int64 `json:"deadline_left_ms"`
	IdleOnly     bool  `json:"idle_only"`
}

// JobView is one job; see JobRequest. A row of a list has no Executors.
type JobView struct {
	Version       int            `json:"version"`
	ID            model.JobID    `json:"id"`
	Name          string         `json:"name"`
	User          string         `json:"user"`
	Kind          model.Kind     `json:"kind"`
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
	// HistoryURL is the page on Spark's History Server. It is set once the application is terminal, if it
	// wrote an event log and the cluster has the setting history_server_url.
	HistoryURL string `json:"history_url"`
	// Allocated and Used sum the processes that are active now.
	Allocated AmountView `json:"allocated"`
	Used      UsedView   `json:"used"`
	// ClusterDriver is set if the job is a cluster-mode driver.
	// Its Used, CoreMs, MemoryMiBMs and Footprint count only the driver's own process.
	ClusterDriver *DriverView `json:"cluster_driver,omitempty"`
	// AppName is the name of that driver's latest application, if it differs from Name.
	AppName string `json:"app_name,omitempty"`
	// Crashing is set for a supervised driver or a service that keeps failing; see model.Job.Crashing.
	Crashing bool `json:"crashing"`
	// Replaces and Replacing are as in model.Job.
	Replaces  []model.JobID `json:"replaces,omitempty"`
	Replacing bool          `json:"replacing,omitempty"`
	// Stopping counts the processes that were told to stop and may still run. A terminal job can have some.
	Stopping int `json:"stopping"`
	// Rerunnable is set for a terminal job whose submission is on record.
	Rerunnable bool `json:"rerunnable"`
	// Scheduled is set if the job's owner has a schedule with its name.
	Scheduled bool `json:"scheduled"`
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

// StatePreempted is the ExecutorView.ShownState of a process that was preempted.
const StatePreempted = "PREEMPTED"

// ShownState returns the word that the CLI's tables and the web UI have for a process's state. A process that Hearth
// has killed or preempted often exits with an error, and its State is then FAILED, although nothing has gone wrong.
func (e ExecutorView) ShownState() string {
	switch {
	case e.Terminal && e.Cause == model.CausePreempted:
		return StatePreempted
	case e.Terminal && e.Cause == model.CauseKill:
		return string(model.ExecutorKilled)
	}
	return string(e.State)
}

// GossipMemberView is one row of `hearth operator gossip members`.
type GossipMemberView struct {
	ID       string `json:"id"`
	Role     string `json:"role"`
	Status   string `json:"status"`
	SerfAddr string `json:"serf_addr"`
	GRPCAddr string `json:"grpc_addr"`
}

// OverheadView lists the parts of a Spark process's allocated memory that are not heap.
type OverheadView struct {
	BaseMiB    int64 `json:"base_mib"` // Spark's memoryOverhead
	OffHeapMiB int64 `json:"off_heap_mib"`
	PySparkMiB int64 `json:"pyspark_mib"`
}

// Explain is model.Overhead.Explain.
func (o OverheadView) Explain(totalMiB int64) string { return model.Overhead(o).Explain(totalMiB) }
